import Authentication
import Bytes
import Security

/// The credentials that the admin server accepts besides its token.
package enum AdminUsers: Sendable, Equatable {
    /// Clients do not authenticate on this node. Without a token every request is served.
    case none
    /// HTTP Basic with the stored users. Without a token, requests without credentials are served
    /// too.
    case optional
    /// HTTP Basic with the stored users.
    case required
}

/// Reads and classifies the credentials of a request, without asking the node.
struct AdminAuthentication: Sendable {
    enum Credentials: Equatable {
        case token
        case password(user: [UInt8], password: [UInt8])
        case anonymous
        case missing
        /// The reason is for the audit log.
        case invalid(mechanism: String, reason: String)
    }

    /// The principal of the token's holder in the audit log; no ACL applies to it.
    static let tokenPrincipal = Principal("Token:admin") ?? .anonymous
    /// The listener name is in lower case, so it differs from that of every Kafka listener.
    static let listener = "admin"

    let token: AdminToken?
    let users: AdminUsers

    var admitsAnonymous: Bool { token == nil && users != .required }

    func credentials(in header: String?) -> Credentials {
        // A proxy may add a header that a node without any authentication has no use for.
        if token == nil && users == .none { return .anonymous }
        guard let header else { return admitsAnonymous ? .anonymous : .missing }
        if token?.admits(header) == true { return .token }
        let parts = AuthorizationHeader(header)
        switch parts.scheme {
        case "bearer":
            let reason = token == nil ? "the node has no token" : "wrong token"
            return .invalid(mechanism: "Bearer", reason: reason)
        case "basic" where users != .none:
            guard let pair = Base64.standard.decode(parts.credentials),
                let colon = pair.firstIndex(of: UInt8(ascii: ":"))
            else { return .invalid(mechanism: "Basic", reason: "not Base64 of name:password") }
            return .password(user: Array(pair[..<colon]), password: Array(pair[(colon + 1)...]))
        // The reason omits the scheme, because a header without a scheme begins with the secret.
        default: return .invalid(mechanism: "HTTP", reason: "unsupported scheme")
        }
    }

    /// The 401 response, which is the same for missing and wrong credentials, and for known and
    /// unknown users.
    var challenge: AdminResponse {
        let bearer = "the header 'Authorization: Bearer TOKEN'"
        guard users != .none else {
            return .error(401, "this needs \(bearer)").adding("WWW-Authenticate", "Bearer")
        }
        let basic = "a user's name and password (HTTP Basic)"
        let response = AdminResponse.error(
            401,
            "this needs " + (token == nil ? basic : "\(basic), or \(bearer)")
        ).adding("WWW-Authenticate", "Basic realm=\"chronik\", charset=\"UTF-8\"")
        return token == nil ? response : response.adding("WWW-Authenticate", "Bearer")
    }
}
