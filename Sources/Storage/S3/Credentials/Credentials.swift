import HTTP

/// A text that interpolation and reflection do not show.
package struct Secret: Sendable, Equatable, CustomStringConvertible, CustomReflectable {
    package static let placeholder = "[hidden]"

    let value: String

    /// `nil` unless it is printable ASCII, so that it cannot end a header.
    package init?(_ value: String) {
        guard value.isHeaderValue else { return nil }
        self.value = value
    }

    package var description: String { Self.placeholder }
    package var customMirror: Mirror { Mirror(self, children: []) }
}

struct Credentials: Sendable, Equatable {
    let accessKeyID: Secret
    let secretAccessKey: Secret
    var sessionToken: Secret?
    /// In milliseconds since 1970.
    var expiration: Int64?

    var secrets: [Secret] { [accessKeyID, secretAccessKey, sessionToken].compactMap { $0 } }
}

extension Credentials {
    /// `nil` if a key is missing, or any part is malformed.
    init?(id: String?, secret: String?, token: String?, expiration: String? = nil) {
        guard let id = id.flatMap(Secret.init), let secret = secret.flatMap(Secret.init) else {
            return nil
        }
        self.init(accessKeyID: id, secretAccessKey: secret)
        if let token, !token.isEmpty {
            guard let token = Secret(token) else { return nil }
            sessionToken = token
        }
        if let expiration {
            guard let time = Timestamp.parse(expiration) else { return nil }
            self.expiration = time
        }
    }
}

/// A role, and the service that lets another identity assume it.
struct AssumedRole: Sendable, Equatable {
    let arn: String
    let session: String?
    let externalID: String?
    let endpoint: HTTPURL
    let region: String
}

/// Where credentials come from; there is no fallback to another source.
enum CredentialSource: Sendable, Equatable, CustomStringConvertible {
    enum ContainerToken: Sendable, Equatable {
        case value(Secret)
        case file(String)
    }

    case fixed(Credentials, origin: String)
    case profile(ProfileLocation)
    case webIdentity(tokenFile: String, role: String, session: String, endpoint: HTTPURL)
    case container(HTTPURL, ContainerToken?)
    case instance(HTTPURL)
    indirect case role(AssumedRole, caller: CredentialSource)

    var tokenFile: String? {
        switch self {
        case .webIdentity(let file, _, _, _), .container(_, .file(let file)): file
        case .role(_, let caller): caller.tokenFile
        case .fixed, .profile, .container, .instance: nil
        }
    }

    var description: String {
        switch self {
        case .fixed(_, let origin): origin
        case .profile(let location): "the profile \(location.name)"
        case .webIdentity(_, let role, _, let endpoint): "the role \(role) at \(endpoint)"
        case .container(let url, _): "the container's service at \(url)"
        case .instance(let url): "the instance's service at \(url)"
        case .role(let role, let caller):
            "the role \(role.arn) at \(role.endpoint), assumed with \(caller)"
        }
    }
}
