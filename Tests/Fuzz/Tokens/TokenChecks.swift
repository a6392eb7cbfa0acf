import Authentication
import Bytes
import FuzzDriver
import HTTP
import JSONParsing
import KafkaWire
import Platform
import Security

@testable import OIDC

/// No input may trap, and none but the one signed token may pass for signed.
enum TokenChecks {
    private static let signed = Array(TokenSeeds.token.utf8)
    private static let keys = try? KeySet(Array(TokenSeeds.keys.utf8))
    private static let rules = ClaimRules(
        issuer: "issuer",
        audiences: ["kafka"],
        subjectClaim: "sub",
        skewMilliseconds: 30_000
    )

    static func token(_ bytes: [UInt8]) {
        let isAccepted = (try? keys?.claims(of: SignedToken(bytes))) != nil
        require(isAccepted == (bytes == signed), "a token is accepted: \(isAccepted)")
    }

    static func keySet(_ bytes: [UInt8]) {
        guard let set = try? KeySet(bytes) else { return }
        require(set.keys.count <= KeySet.maxKeys, "\(set.keys.count) keys")
        _ = try? set.claims(of: SignedToken(signed))
    }

    /// Mutations of Base64 seldom give JSON; these reach cjose with signatures of both lengths.
    static func header(_ bytes: [UInt8]) {
        for length in [64, 256] {
            let parts = [bytes, Array("{}".utf8), [UInt8](repeating: 1, count: length)]
            token(
                Array(parts.map { Array(Base64.url.encode($0).utf8) }.joined(separator: ".".utf8))
            )
        }
    }

    static func claims(_ bytes: [UInt8]) {
        let now: Int64 = 1_000_000
        guard let claims = JSONReader.joseObject(bytes),
            let login = try? rules.check(claims, now: now)
        else { return }
        require(login.expiresAt > now, "a session ends at \(login.expiresAt)")
        let length = login.principal.name.wireBytes.count
        require((1...ClaimRules.maxSubjectBytes).contains(length), "a subject of \(length) bytes")
    }

    /// Accepted groups can be forwarded and stored; the input's first line is the claim's name.
    static func groups(_ bytes: [UInt8]) {
        let lines = bytes.split(separator: UInt8(ascii: "\n"), maxSplits: 1)
        guard lines.count == 2, let claims = JSONReader.joseObject(Array(lines[1])),
            let groups = try? GroupsClaim(name: String(decoding: lines[0], as: UTF8.self)).groups(
                in: claims
            )
        else { return }
        require(groups.count <= ClientIdentity.maxGroups, "\(groups.count) groups")
        require(Set(groups.map { Array($0.utf8) }).count == groups.count, "a group is named twice")
        for name in groups.map(\.utf8) {
            require(
                (1...GroupsClaim.maxNameBytes).contains(name.count),
                "a group of \(name.count) bytes"
            )
            require(!name.contains { $0 < 0x20 }, "a group with a control character")
        }
    }

    /// No document makes the client of an https provider send a code or a secret in the clear.
    static func provider(_ bytes: [UInt8]) {
        guard let found = try? ProviderConfiguration(bytes, of: "https://issuer") else { return }
        for url in [found.authorization, found.token, found.keys] {
            require(url.text.hasPrefix("https://"), "the endpoint \(url.text)")
        }
    }
}
