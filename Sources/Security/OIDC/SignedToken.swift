import Bytes
import JSONParsing
import Platform

/// Why a token is refused, for the log, and so without any text of the token.
enum TokenError: Error, Equatable, CustomStringConvertible {
    case tooLarge
    case malformed(String)
    case algorithm
    case criticalExtension
    case unknownKey
    case wrongKeyType
    case signature
    case issuer
    case audience
    case expired
    case notYetValid
    case subject
    case groups(String)

    var description: String {
        switch self {
        case .tooLarge:
            "the token has more than \(SignedToken.maxBytes) bytes, or its header more than "
                + "\(SignedToken.maxHeaderBytes)"
        case .malformed(let part): "the token is not a signed JWT: \(part) cannot be read"
        case .algorithm:
            "the token's algorithm is not one of "
                + SignatureAlgorithm.allCases.map(\.rawValue).joined(separator: ", ")
        case .criticalExtension: "the token's header has crit, and no extension is supported"
        case .unknownKey: "the token is signed with none of the provider's usable keys"
        case .wrongKeyType: "the token's key is not for its algorithm"
        case .signature: "the token's signature is wrong"
        case .issuer: "the token's issuer is not sasl.oauthbearer.expected.issuer"
        case .audience: "the token's audience has none of sasl.oauthbearer.expected.audience"
        case .expired: "the token has expired"
        case .notYetValid: "the token is not valid yet; check the clocks"
        case .subject:
            "the token's claim of sasl.oauthbearer.sub.claim.name is not a string of 1 to "
                + "\(ClaimRules.maxSubjectBytes) bytes"
        case .groups(let fault): "the token's claim of sasl.oauthbearer.groups.claim.name \(fault)"
        }
    }
}

/// A JWS in compact form whose signature is not checked yet (RFC 7515).
///
/// Keys that its header carries or points to (`jwk`, `jku`, `x5c`, `x5u`) are never used.
struct SignedToken: Sendable {
    static let maxBytes = 64 << 10
    static let maxHeaderBytes = 8 << 10

    let bytes: [UInt8]
    let algorithm: SignatureAlgorithm
    let keyID: String?
    let payload: [UInt8]
    let signature: [UInt8]
    /// The header and the payload, as they were signed.
    let signed: ArraySlice<UInt8>

    init(_ bytes: [UInt8]) throws(TokenError) {
        guard bytes.count <= Self.maxBytes else { throw .tooLarge }
        let parts = bytes.split(
            separator: UInt8(ascii: "."),
            maxSplits: 3,
            omittingEmptySubsequences: false
        )
        guard parts.count == 3 else { throw .malformed("its three parts") }
        guard parts[0].count <= Self.maxHeaderBytes else { throw .tooLarge }
        guard let header = Base64.url.decode(Array(parts[0])).flatMap(JSONReader.joseObject) else {
            throw .malformed("its header")
        }
        guard let algorithm = header["alg"]?.stringValue.flatMap(SignatureAlgorithm.init) else {
            throw .algorithm
        }
        guard header["crit"] == nil else { throw .criticalExtension }
        keyID = header["kid"]?.stringValue
        guard keyID != nil || header["kid"] == nil else { throw .malformed("its key id") }
        guard let payload = Base64.url.decode(Array(parts[1])), !payload.isEmpty else {
            throw .malformed("its claims")
        }
        guard let signature = Base64.url.decode(Array(parts[2])) else {
            throw .malformed("its signature")
        }
        self.bytes = bytes
        self.algorithm = algorithm
        self.payload = payload
        self.signature = signature
        signed = bytes[..<parts[1].endIndex]
    }
}
