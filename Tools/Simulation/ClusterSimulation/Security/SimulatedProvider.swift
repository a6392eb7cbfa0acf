import Authentication

/// The identity provider of a run; a token is its user and groups with dots between, and never expires.
struct SimulatedProvider: TokenValidator {
    static let groups = ["staff", "temps"]

    static func token(of user: String, in groups: [String]) -> [UInt8] {
        Array(([user] + groups).joined(separator: ".").utf8)
    }

    func validate(_ token: [UInt8]) -> TokenVerdict {
        let names = String(decoding: token, as: UTF8.self).split(separator: ".").map(String.init)
        guard let user = names.first else { return .invalid(reason: "the token is empty") }
        return .valid(TokenClaims(subject: user, groups: Array(names.dropFirst()), expiresAt: .max))
    }
}
