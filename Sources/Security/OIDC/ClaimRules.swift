import Authentication
import Platform

/// The requirements for a token's claims (RFC 7519).
package struct ClaimRules: Sendable {
    /// The limit on a user's name in ACLs and quotas.
    static let maxSubjectBytes = 1_024
    /// The year 9999, which keeps all sums of milliseconds in range.
    private static let maxSeconds = 253_402_300_799.0

    let issuer: String
    /// The accepted audiences, of which a token must name one.
    let audiences: [String]
    let audienceClaim: String
    let subjectClaim: String
    let groupsClaim: GroupsClaim?
    let skewMilliseconds: Milliseconds

    package init(
        issuer: String,
        audiences: [String],
        audienceClaim: String = "aud",
        subjectClaim: String,
        groupsClaim: String? = nil,
        skewMilliseconds: Milliseconds
    ) {
        self.issuer = issuer
        self.audiences = audiences
        self.audienceClaim = audienceClaim
        self.subjectClaim = subjectClaim
        self.groupsClaim = groupsClaim.map(GroupsClaim.init)
        self.skewMilliseconds = skewMilliseconds
    }

    /// The sessions of the result end after `now`, which is in wall milliseconds.
    func check(_ claims: JSONValue, now: Int64) throws(TokenError) -> TokenClaims {
        guard claims["iss"]?.equals(issuer) == true else { throw .issuer }
        let named = claims[audienceClaim].map { $0.arrayValue ?? [$0] } ?? []
        guard named.contains(where: { audiences.contains(where: $0.equals) }) else {
            throw .audience
        }
        guard let expiry = try Self.time("exp", in: claims) else { throw .malformed("its exp") }
        guard now < expiry + skewMilliseconds.rawValue else { throw .expired }
        if let start = try Self.time("nbf", in: claims), now < start - skewMilliseconds.rawValue {
            throw .notYetValid
        }
        guard let subject = claims[subjectClaim]?.stringValue, !subject.allSatisfy(\.isWhitespace),
            subject.utf8.count <= Self.maxSubjectBytes
        else { throw .subject }
        // A token that is accepted only thanks to the skew still gets a session.
        let end = now < expiry ? expiry : expiry + skewMilliseconds.rawValue
        let groups = try groupsClaim?.groups(in: claims)
        return TokenClaims(subject: subject, groups: groups, expiresAt: end)
    }

    private static func time(_ name: String, in claims: JSONValue) throws(TokenError) -> Int64? {
        guard let claim = claims[name] else { return nil }
        guard case .number(let seconds) = claim else { throw .malformed("its \(name)") }
        return Int64(min(max(0, seconds), maxSeconds) * 1_000)
    }
}
