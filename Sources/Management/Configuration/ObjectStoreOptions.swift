import HTTP
import Platform
import S3

/// The `object.store.*` settings.
package struct ObjectStoreOptions: Sendable {
    package var url: ObjectStoreURL?
    package var s3 = S3Options()
    package var requestTimeoutMilliseconds: Milliseconds = 30_000
    package var uploadBytes = 16 << 20
    package var uploadIntervalMilliseconds: Milliseconds = 60_000
    package var cacheBytes: Int?
    package var recoveryIntervalMilliseconds: Milliseconds = 300_000
    package var recoveryPoints = 12
    package var silenceMilliseconds: Milliseconds = 86_400_000
    package var replicationMinBytes = 150 << 10
    package var replicationSweepMilliseconds: Milliseconds = 60_000
    package var replicationTimeoutMilliseconds: Milliseconds = 1_000
    package var replicationURL: ObjectStoreURL?
    var encryptionKeyFile: String?
}

extension ServerSettings {
    static let objectStore = SettingGroup(
        heading: "Object store",
        settings: [
            Setting(
                "object.store.url",
                optional: \.objectStore.url,
                .described("URL", ObjectStoreURL.expected, ObjectStoreURL.init),
                "Where tiered records and recovery points are kept; the same on every node. A directory is made if it does not exist, a bucket is not."
            ),
            Setting(
                "object.store.endpoint",
                optional: \.objectStore.s3.endpoint,
                .endpoint,
                "Address of the S3 server; else AWS_ENDPOINT_URL_S3, AWS_ENDPOINT_URL, the profile's services or endpoint_url, or AWS in the region."
            ),
            Setting(
                "object.store.region",
                optional: \.objectStore.s3.region,
                .text("NAME", "a region such as eu-west-1", where: S3Options.isRegion),
                "Region of the bucket; else AWS_REGION, AWS_DEFAULT_REGION, the profile's region, or us-east-1."
            ),
            Setting(
                "object.store.path.style",
                optional: \.objectStore.s3.usesPathStyle,
                .flag,
                "Name the bucket in the path instead of the host; else true with an endpoint, and for a bucket whose name has dots."
            ),
            Setting(
                "object.store.ca.file",
                optional: \.objectStore.s3.authorityFile,
                .path("FILE", "a file"),
                "PEM certificates to trust for https, in place of the system's; else AWS_CA_BUNDLE or the profile's ca_bundle."
            ),
            Setting(
                "object.store.checksum.header",
                \.objectStore.s3.sendsChecksum,
                .flag,
                "Send each upload's CRC-32C. Turn it off for a store that refuses the header; uploads are verified either way."
            ),
            Setting(
                "object.store.sse.algorithm",
                optional: \.objectStore.s3.encryption,
                .choice(S3Options.encryptionAlgorithms),
                "Server-side encryption that each upload asks for; else aws:kms with a KMS key, or the bucket's default."
            ),
            Setting(
                "object.store.sse.kms.key.id",
                optional: \.objectStore.s3.kmsKeyID,
                .text("KEY", "a key's id, alias or ARN") { $0.isAlphanumeric(or: ":/._-") },
                "KMS key of that encryption; else the store's default key."
            ),
            Setting(
                "object.store.request.timeout.ms",
                \.objectStore.requestTimeoutMilliseconds,
                .duration(.milliseconds, 100...3_600_000),
                "Time after which a request fails and is retried. One to S3 gets a second more per 64KiB while it makes progress."
            ),
        ]
    )

    static let objectStoreCredentials = SettingGroup(
        heading: "Object store credentials",
        settings: [
            Setting(
                "object.store.access.key.id",
                optional: \.objectStore.s3.accessKeyID,
                .secret,
                "Access key id; AWS_ACCESS_KEY_ID is the alternative."
            ),
            Setting(
                "object.store.secret.access.key",
                optional: \.objectStore.s3.secretAccessKey,
                .secret,
                "Secret key of that id."
            ),
            Setting(
                "object.store.session.token",
                optional: \.objectStore.s3.sessionToken,
                .secret,
                "Session token, if those keys are temporary."
            ),
            Setting(
                "object.store.profile",
                optional: \.objectStore.s3.profile,
                .text("NAME", "a profile's name") { $0.isAlphanumeric(or: "-_.@+=,/:% ") },
                "Profile in the files of AWS's tools; else AWS_PROFILE, or default."
            ),
            Setting(
                "object.store.role.arn",
                optional: \.objectStore.s3.roleARN,
                .text("ARN", "a role's ARN") {
                    $0.hasPrefix("arn:") && $0.isAlphanumeric(or: ":/+=,.@_-")
                },
                "Role to assume with a web identity; else AWS_ROLE_ARN."
            ),
            Setting(
                "object.store.web.identity.token.file",
                optional: \.objectStore.s3.webIdentityTokenFile,
                .path("FILE", "a file"),
                "File with the web identity's token; else AWS_WEB_IDENTITY_TOKEN_FILE."
            ),
            Setting(
                "object.store.sts.endpoint",
                optional: \.objectStore.s3.stsEndpoint,
                .endpoint,
                "Address of the service that exchanges that token, or grants a profile's role; else AWS_ENDPOINT_URL_STS, AWS_ENDPOINT_URL, the profile's services or endpoint_url, or AWS in the region."
            ),
            Setting(
                "object.store.credentials.service",
                \.objectStore.s3.credentialService,
                .credentialService,
                "Get credentials from the service of the container (ECS, EKS Pod Identity) or of the instance (EC2). Neither is asked without this, or a profile's credential_source."
            ),
            Setting(
                "object.store.credentials.endpoint",
                optional: \.objectStore.s3.credentialEndpoint,
                .endpoint,
                "Address of that service; else the one that AWS gives it."
            ),
        ]
    )

    static let tiering = SettingGroup(
        heading: "Tiering and recovery points",
        settings: [
            Setting(
                "log.remote.storage.enable",
                \.remoteStorageEnabled,
                .flag,
                "Upload the topics that do not set remote.storage.enable."
            ),
            Setting(
                "log.local.retention.bytes",
                \.localRetentionBytes,
                ValueType<Int>.bytes(-1...Int.max).inheriting("the topic's retention.bytes"),
                "Size of a tiered partition on the local disk at which its oldest uploaded data goes."
            ),
            Setting(
                "log.local.retention.ms",
                \.localRetentionMilliseconds,
                ValueType<Int>.duration(.milliseconds, -1...Int.max)
                    .inheriting("the topic's retention.ms"),
                "Age at which uploaded data leaves the local disk."
            ),
            Setting(
                "replication.bucket.url",
                optional: \.objectStore.replicationURL,
                .described("URL", ObjectStoreURL.expected, ObjectStoreURL.init),
                "Where the objects of `replication.path=bucket` go, with the endpoint and credentials of the object store; else object.store.url. The same on every node."
            ),
            Setting(
                "replication.bucket.timeout.ms",
                \.objectStore.replicationTimeoutMilliseconds,
                .duration(.milliseconds, 100...10_000),
                "Time that a PUT or a GET of replication may take, with its retries, before the records are sent directly."
            ),
            Setting(
                "replication.bucket.min.bytes",
                \.objectStore.replicationMinBytes,
                .bytes(0...4 << 20),
                "Bytes in 250 ms below which a node sends records directly, also with `replication.path=bucket`, because requests to the store would cost more."
            ),
            Setting(
                "replication.bucket.sweep.ms",
                \.objectStore.replicationSweepMilliseconds,
                .duration(.milliseconds, 1_000...3_600_000),
                "Time between two listings of the objects of replication; an object in both is deleted."
            ),
            Setting(
                "object.store.upload.bytes",
                \.objectStore.uploadBytes,
                .bytes(64 << 10...256 << 20),
                "New bytes at which a partition uploads at once; also the size of objects that partitions share."
            ),
            Setting(
                "object.store.upload.interval.ms",
                \.objectStore.uploadIntervalMilliseconds,
                .duration(.milliseconds, 100...86_400_000),
                "Time between two uploads of what all other partitions have."
            ),
            Setting(
                "object.store.cache.bytes",
                optional: \.objectStore.cacheBytes,
                .bytes(1 << 20...1 << 40),
                "Memory for records read from the store; else an eighth of memory.bytes."
            ),
            Setting(
                "object.store.recovery.interval.ms",
                \.objectStore.recoveryIntervalMilliseconds,
                .duration(.milliseconds, 100...7 * 86_400_000),
                "Time between two recovery points."
            ),
            Setting(
                "object.store.recovery.points",
                \.objectStore.recoveryPoints,
                .count(1...1_000),
                "Recovery points that are kept, with the objects that they name."
            ),
            Setting(
                "object.store.takeover.silence.ms",
                \.objectStore.silenceMilliseconds,
                .duration(.milliseconds, 1_000...3_650 * 86_400_000),
                "Time without a sign of its predecessor after which a restored cluster takes the prefix over. For as long after its start, a node deletes only objects that recovery points account for."
            ),
            Setting(
                "object.store.encryption.key.file",
                optional: \.objectStore.encryptionKeyFile,
                .path("FILE", "a file"),
                "File with the key that encrypts the users in recovery points, as `openssl rand -hex 32` writes it; the same on every node. Without it they are left out."
            ),
        ]
    )
}

extension ServerConfiguration {
    /// Completes the settings of an `s3://` store from the environment and AWS's files.
    package func s3Settings(for location: S3Location) throws(ConfigurationError) -> S3Settings {
        let machine = Machine(
            environment: ProcessEnvironment.variables(),
            memoryLimit: nil,
            readFile: TextFile.read
        )
        return try s3Settings(for: location, on: machine)
    }

    func s3Settings(
        for location: S3Location,
        on machine: Machine
    ) throws(ConfigurationError) -> S3Settings {
        let settings: S3Settings
        do {
            settings = try S3Settings(
                location,
                objectStore.s3,
                timeoutMilliseconds: objectStore.requestTimeoutMilliseconds,
                environment: machine.environment
            ) { try? machine.readFile($0) }
        } catch {
            throw ConfigurationError("\(error)")
        }
        for path in settings.files {
            do {
                _ = try machine.readFile(path)
            } catch {
                throw ConfigurationError("the object store needs \(error.message)")
            }
        }
        return settings
    }

    var objectStoreContradictions: [String] {
        var found: [String] = []
        if remoteStorageEnabled, objectStore.url == nil {
            found.append("log.remote.storage.enable is true, which needs object.store.url")
        }
        if objectStore.replicationURL != nil, objectStore.url == nil {
            found.append("replication.bucket.url is set, which needs object.store.url")
        }
        if replicationPath == "bucket", objectStore.url == nil || rack == nil {
            found.append(
                "default.replication.path is bucket, which needs object.store.url and broker.rack"
                    + " on every node"
            )
        }
        return found
    }

    var objectStoreWarnings: [String] {
        let given = ServerSettings.all.filter {
            $0.key.hasPrefix("object.store.") && origins[$0.key] != nil
        }
        guard objectStore.url != nil else {
            let keys = given.map(\.key).joined(separator: ", ")
            return given.isEmpty ? [] : ["ignored without object.store.url: \(keys)"]
        }
        return given.filter { $0.isSecret && $0.key != "object.store.access.key.id" }.compactMap {
            guard case .option = origins[$0.key] else { return nil }
            return "\($0.key) is on the command line, which other users of the machine can read; "
                + "use the file or \($0.environmentName)"
        }
    }
}

extension ValueType where Value: CustomStringConvertible {
    /// A value that is written as its description.
    fileprivate static func described(
        _ placeholder: String,
        _ allowed: String,
        _ parse: @escaping @Sendable (String) -> Value?
    ) -> Self {
        Self(
            placeholder: placeholder,
            allowed: allowed,
            parse: parse,
            text: \.description
        )
    }
}

extension ValueType<Secret> {
    fileprivate static let secret = described("SECRET", "printable ASCII", Secret.init)
}

extension ValueType<HTTPURL> {
    fileprivate static let endpoint = described("URL", HTTPURL.expected) { HTTPURL($0) }
}

extension ValueType<String> {
    fileprivate static func text(
        _ placeholder: String,
        _ allowed: String,
        where isAllowed: @escaping @Sendable (String) -> Bool
    ) -> Self {
        described(placeholder, allowed) { isAllowed($0) ? $0 : nil }
    }
}

extension ValueType<S3Options.CredentialService> {
    fileprivate static let credentialService = Self(
        placeholder: "none|container|instance",
        allowed: "none, container or instance",
        parse: { Value(rawValue: $0.lowercased()) },
        text: \.rawValue
    )
}

extension ValueType<Int> {
    /// The same type with Kafka's -2, which stands for another setting's value.
    fileprivate func inheriting(_ other: String) -> Self {
        Self(
            placeholder: placeholder,
            allowed: "\(allowed), or -2 for \(other)",
            parse: { [parse] in $0 == "-2" ? -2 : parse($0) },
            text: { [text] in $0 == -2 ? "-2" : text($0) },
            plain: plain
        )
    }
}
