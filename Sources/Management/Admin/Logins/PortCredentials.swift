import Bytes

/// What a request offers as its login, before the node has checked it.
enum PortCredentials {
    case adminToken
    case password(user: [UInt8], password: [UInt8])
    case token([UInt8])
    case ticket([UInt8])
    /// The request has no Authorization header, so its certificate decides if it has one.
    case none
    /// The reason is for the audit log.
    case invalid(mechanism: String, reason: String)

    init(header: String?, adminToken: AdminToken?) {
        let parts = AuthorizationHeader(header)
        switch parts.scheme {
        case _ where header == nil: self = .none
        case "bearer":
            self = adminToken?.admits(header) == true ? .adminToken : .token(parts.credentials)
        case "negotiate":
            self =
                Base64.standard.decode(parts.credentials).map(Self.ticket)
                ?? .invalid(mechanism: "Negotiate", reason: "not Base64")
        case "basic":
            guard let pair = Base64.standard.decode(parts.credentials),
                let colon = pair.firstIndex(of: UInt8(ascii: ":"))
            else {
                self = .invalid(mechanism: "Basic", reason: "not Base64 of name:password")
                return
            }
            self = .password(user: Array(pair[..<colon]), password: Array(pair[(colon + 1)...]))
        // The reason omits the scheme, because a header without a scheme begins with the secret.
        default: self = .invalid(mechanism: "HTTP", reason: "unsupported scheme")
        }
    }
}
