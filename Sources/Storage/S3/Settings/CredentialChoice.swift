import HTTP

/// Chooses the source of credentials: the one that a setting names, else the environment, else the
/// profile.
///
/// The credential service of a container or an instance is used only if a setting or a profile
/// selects it, or as the caller's last resort.
struct CredentialChoice {
    private static let containerHost = "169.254.170.2"
    /// Where ECS and EKS serve credentials without TLS.
    private static let containerHosts = [containerHost, "169.254.170.23", "[fd00:ec2::23]"]
    private static let instanceHost = "169.254.169.254"
    private static let containerVariables = [
        "AWS_CONTAINER_CREDENTIALS_RELATIVE_URI", "AWS_CONTAINER_CREDENTIALS_FULL_URI",
    ]

    /// What is used if nothing else has credentials.
    enum LastResort {
        case none
        /// The container's role, if a variable has its address.
        case container
    }

    /// The names that errors use for the user of the credentials and for its settings.
    struct Wording {
        let subject: String
        /// The prefix of the settings `credentials.service` and `credentials.endpoint`.
        let prefix: String
        let alternatives: String

        static let objectStore = Wording(
            subject: "the object store",
            prefix: "object.store",
            alternatives:
                "set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, object.store.access.key.id and "
                + "object.store.secret.access.key, object.store.profile, a web identity, or "
                + "object.store.credentials.service for the role of a container or an instance"
        )
    }

    private let options: S3Options
    private let aws: AWSEnvironment
    private let wording: Wording

    init(_ options: S3Options, _ aws: AWSEnvironment, wording: Wording = .objectStore) {
        self.wording = wording
        self.options = options
        self.aws = aws
    }

    func source(lastResort: LastResort = .none) throws(S3SetupError) -> CredentialSource {
        let hasKeys =
            (options.accessKeyID ?? options.secretAccessKey ?? options.sessionToken) != nil
        let hasRole = (options.roleARN ?? options.webIdentityTokenFile) != nil
        let named = [
            (hasKeys, "access keys"), (hasRole, "a web identity"),
            (options.profile != nil, "a profile"),
            (options.credentialService != .none, "a credential service"),
        ].filter(\.0).map(\.1)
        guard named.count <= 1 else {
            throw S3SetupError(
                "the \(wording.prefix) settings name \(named.joined(separator: " and ")); keep one"
            )
        }
        switch options.credentialService {
        case .container: return try container()
        case .instance: return try instance()
        case .none where options.credentialEndpoint != nil:
            throw S3SetupError(
                "\(wording.prefix).credentials.endpoint needs \(wording.prefix).credentials.service"
            )
        case .none: break
        }
        if hasKeys { return try keysOfSettings() }
        if hasRole { return try webIdentity() }
        if options.profile != nil { return try profile() }
        if (aws["AWS_ACCESS_KEY_ID"] ?? aws["AWS_SECRET_ACCESS_KEY"]) != nil {
            return try keysOfEnvironment()
        }
        if aws["AWS_WEB_IDENTITY_TOKEN_FILE"] != nil { return try webIdentity() }
        if aws["AWS_PROFILE"] != nil || aws.profile?.namesCredentials == true {
            return try profile()
        }
        if lastResort == .container, Self.containerVariables.contains(where: { aws[$0] != nil }) {
            return try container()
        }
        if aws.profile != nil { return try profile() }
        throw S3SetupError(
            "there are no credentials for \(wording.subject); \(wording.alternatives)"
        )
    }

    private func keysOfSettings() throws(S3SetupError) -> CredentialSource {
        guard let id = options.accessKeyID, let secret = options.secretAccessKey else {
            throw S3SetupError(
                "set both object.store.access.key.id and object.store.secret.access.key"
            )
        }
        return .fixed(
            Credentials(
                accessKeyID: id,
                secretAccessKey: secret,
                sessionToken: options.sessionToken
            ),
            origin: "object.store.access.key.id"
        )
    }

    private func keysOfEnvironment() throws(S3SetupError) -> CredentialSource {
        let credentials = Credentials(
            id: aws["AWS_ACCESS_KEY_ID"],
            secret: aws["AWS_SECRET_ACCESS_KEY"],
            token: aws["AWS_SESSION_TOKEN"]
        )
        guard let credentials else {
            throw S3SetupError(
                "set both AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY; they and AWS_SESSION_TOKEN "
                    + "must be printable ASCII"
            )
        }
        return .fixed(credentials, origin: "AWS_ACCESS_KEY_ID")
    }

    private func profile() throws(S3SetupError) -> CredentialSource {
        try profile(aws.profileLocation.name, sourceOf: [])
    }

    /// `chain` has the profiles whose `source_profile` led here.
    private func profile(
        _ name: String,
        sourceOf chain: [String]
    ) throws(S3SetupError) -> CredentialSource {
        var location = aws.profileLocation
        location.name = name
        guard let profile = aws.profiles[name] else {
            let files = [location.credentialsFile, location.configFile].compactMap { $0 }
            throw S3SetupError(
                "no readable file has the profile \(name)"
                    + (files.isEmpty ? "" : " (tried \(files.joined(separator: " and ")))")
                    + "; add it, or set AWS_SHARED_CREDENTIALS_FILE"
            )
        }
        if let key = profile.unsupportedKey {
            throw S3SetupError(
                "the profile \(name) has \(key), which is not supported; use a profile with keys, "
                    + "or with a role that needs no other login"
            )
        }
        // As in AWS's command, a source's keys win over its role, so a profile can be its own source.
        let lendsKeys =
            !chain.isEmpty && profile.credentials != nil
            && profile["web_identity_token_file"] == nil
        if !lendsKeys, profile["role_arn"] != nil || !profile.callers.isEmpty {
            guard !chain.contains(name) else {
                throw S3SetupError(
                    "source_profile leads back to the profile \(name); name a profile with keys"
                )
            }
            return try role(of: profile, named: name, chain: chain + [name])
        }
        guard profile.credentials != nil else {
            throw S3SetupError(
                "the profile \(name) has no valid aws_access_key_id and "
                    + "aws_secret_access_key; add them, or \(wording.alternatives)"
            )
        }
        return .profile(location)
    }

    private func role(
        of profile: Profile,
        named name: String,
        chain: [String]
    ) throws(S3SetupError) -> CredentialSource {
        let (callers, session) = (profile.callers, profile["role_session_name"])
        let has = "the profile \(name) has \(callers.joined(separator: " and "))"
        guard callers.count <= 1 else { throw S3SetupError("\(has); keep one") }
        guard let arn = profile["role_arn"] else { throw S3SetupError("\(has); add role_arn") }
        if let file = profile["web_identity_token_file"] {
            return try webIdentity(file: file, role: arn, session: session)
        }
        let role = AssumedRole(
            arn: arn,
            session: session,
            externalID: profile["external_id"],
            endpoint: try stsEndpoint(),
            region: aws.region
        )
        if let source = profile["source_profile"] {
            return .role(role, caller: try self.profile(source, sourceOf: chain))
        }
        switch profile["credential_source"]?.lowercased() {
        case "environment": return .role(role, caller: try keysOfEnvironment())
        case "ecscontainer": return .role(role, caller: try container())
        case "ec2instancemetadata": return .role(role, caller: try instance())
        default:
            throw S3SetupError(
                "the role of the profile \(name) needs source_profile, web_identity_token_file, or "
                    + "a credential_source of Environment, EcsContainer or Ec2InstanceMetadata"
            )
        }
    }

    private func webIdentity() throws(S3SetupError) -> CredentialSource {
        guard let file = options.webIdentityTokenFile ?? aws["AWS_WEB_IDENTITY_TOKEN_FILE"],
            let role = options.roleARN ?? aws["AWS_ROLE_ARN"]
        else {
            throw S3SetupError(
                "a web identity needs both object.store.web.identity.token.file (or "
                    + "AWS_WEB_IDENTITY_TOKEN_FILE) and object.store.role.arn (or AWS_ROLE_ARN)"
            )
        }
        return try webIdentity(file: file, role: role, session: aws["AWS_ROLE_SESSION_NAME"])
    }

    private func webIdentity(
        file: String,
        role: String,
        session: String?
    ) throws(S3SetupError) -> CredentialSource {
        .webIdentity(
            tokenFile: file,
            role: role,
            session: session ?? "chronik",
            endpoint: try stsEndpoint()
        )
    }

    private func stsEndpoint() throws(S3SetupError) -> HTTPURL {
        if let given = options.stsEndpoint { return given }
        return try aws.endpoint(of: "sts") ?? aws.defaultEndpoint(of: "sts")
    }

    private func container() throws(S3SetupError) -> CredentialSource {
        let url = try containerURL()
        if let file = aws["AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE"] {
            return .container(url, .file(file))
        }
        guard let text = aws["AWS_CONTAINER_AUTHORIZATION_TOKEN"] else {
            return .container(url, nil)
        }
        guard let token = Secret(text) else {
            throw S3SetupError("AWS_CONTAINER_AUTHORIZATION_TOKEN must be printable ASCII")
        }
        return .container(url, .value(token))
    }

    private func containerURL() throws(S3SetupError) -> HTTPURL {
        var url = options.credentialEndpoint
        if url == nil, let path = aws["AWS_CONTAINER_CREDENTIALS_RELATIVE_URI"] {
            url = HTTPURL("http://" + Self.containerHost + path, allowsQuery: true)
            guard url != nil, path.hasPrefix("/") else {
                throw S3SetupError(
                    "AWS_CONTAINER_CREDENTIALS_RELATIVE_URI must be a path that begins with /"
                )
            }
        }
        if url == nil { url = try aws.url("AWS_CONTAINER_CREDENTIALS_FULL_URI", allowsQuery: true) }
        guard let url else {
            throw S3SetupError(
                "the container has no role: neither "
                    + "\(Self.containerVariables.joined(separator: " nor ")) is set; give it one, or "
                    + (options.credentialService == .container
                        ? "set \(wording.prefix).credentials.endpoint"
                        : "change the profile's credential_source")
            )
        }
        guard url.isSecure || url.isLoopback || Self.containerHosts.contains(url.host) else {
            throw S3SetupError(
                "the container's credentials would cross the network unencrypted from \(url); "
                    + "use https, or a loopback address"
            )
        }
        return url
    }

    private func instance() throws(S3SetupError) -> CredentialSource {
        if let url = options.credentialEndpoint { return .instance(url) }
        let url = try aws.url("AWS_EC2_METADATA_SERVICE_ENDPOINT")
        return .instance(url ?? HTTPURL(isSecure: false, host: Self.instanceHost))
    }
}
