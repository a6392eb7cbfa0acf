import Bytes
import Cryptography
import HTTP
import Platform

/// A client's properties for logging in to Amazon MSK with IAM.
package struct MSKOptions: Sendable, Equatable {
    package struct Role: Sendable, Equatable {
        let arn: String
        let session: String?
        let externalID: String?
        /// The region of STS.
        let region: String?

        package init(arn: String, session: String?, externalID: String?, region: String?) {
            self.arn = arn
            self.session = session
            self.externalID = externalID
            self.region = region
        }
    }

    /// `nil` for the region of the environment or the profile.
    package var region: String?
    package var profile: String?
    package var accessKeyID: Secret?
    package var secretAccessKey: Secret?
    package var sessionToken: Secret?
    /// `nil` for the container's role if nothing else has credentials, as in AWS's library.
    package var credentialService: S3Options.CredentialService?
    package var credentialEndpoint: HTTPURL?
    /// A role to assume with the credentials above.
    package var role: Role?

    package init() {}

    /// The region in a name such as `b-1.shop.abc123.c2.kafka.eu-west-1.amazonaws.com`.
    package static func region(ofBroker host: String) -> String? {
        let labels = host.lowercased().split(separator: ".")
        guard let domain = labels.lastIndex(of: "amazonaws"), domain >= 2,
            labels[domain - 2].hasPrefix("kafka")
        else { return nil }
        return String(labels[domain - 1])
    }
}

/// Makes the tokens that MSK takes with OAUTHBEARER: a signed URL of the action Connect, in Base64.
package struct MSKSigner: Sendable {
    private static let lifetimeSeconds: Int64 = 900
    private static let wording = CredentialChoice.Wording(
        subject: "MSK",
        prefix: "aws",
        alternatives:
            "set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, awsProfileName, a web identity, or "
            + "aws.credentials.service for the role of a container or an instance"
    )

    private let region: String
    private let loader: SourceLoader

    /// Reads AWS's files, and contacts nothing.
    package init(
        _ options: MSKOptions,
        environment: [String: String],
        http: any HTTPClient,
        worker: Worker,
        on platform: any HostPlatform
    ) throws(S3SetupError) {
        func read(_ path: String) -> String? {
            (try? platform.files.readAll(path, limit: 1 << 20)).map {
                String(decoding: $0.array, as: UTF8.self)
            }
        }
        var given = S3Options()
        (given.region, given.profile) = (options.region, options.profile)
        (given.accessKeyID, given.secretAccessKey) = (options.accessKeyID, options.secretAccessKey)
        given.sessionToken = options.sessionToken
        given.credentialService = options.credentialService ?? .none
        given.credentialEndpoint = options.credentialEndpoint
        let aws = try AWSEnvironment(environment, given, readFile: read)
        let named = [
            options.region, aws["AWS_REGION"], aws["AWS_DEFAULT_REGION"], aws.profile?["region"],
        ]
        guard named.contains(where: { $0 != nil }) else {
            throw S3SetupError("the brokers' names do not say their region; set aws.region")
        }
        region = aws.region
        var source = try CredentialChoice(given, aws, wording: Self.wording)
            .source(lastResort: options.credentialService == nil ? .container : .none)
        if let role = options.role {
            given.region = role.region ?? aws.region
            let sts = try AWSEnvironment(environment, given, readFile: read)
            let assumed = AssumedRole(
                arn: role.arn,
                session: role.session,
                externalID: role.externalID,
                endpoint: try sts.endpoint(of: "sts") ?? sts.defaultEndpoint(of: "sts"),
                region: sts.region
            )
            source = .role(assumed, caller: source)
        }
        loader = SourceLoader(
            source: source,
            http: http,
            files: platform.files,
            worker: worker,
            clock: platform.clock
        )
    }

    /// Creates a token, which expires no later than the credentials that signed it.
    package func token() async throws(S3SetupError) -> (text: String, milliseconds: Int64) {
        let credentials: Credentials
        do {
            credentials = try await loader.load()
        } catch {
            throw S3SetupError(error.detail)
        }
        let now = loader.clock.wallMilliseconds
        return (
            Self.token(region: region, credentials: credentials, atMilliseconds: now),
            min(Self.lifetimeSeconds * 1_000, credentials.expiration.map { $0 - now } ?? .max)
        )
    }

    static func token(region: String, credentials: Credentials, atMilliseconds now: Int64) -> String
    {
        var endpoint = HTTPURL(isSecure: true, host: "kafka.\(region).amazonaws.com")
        endpoint.path = "/"
        let url = RequestSigner(region: region, service: "kafka-cluster").presign(
            endpoint,
            parameters: ["Action": "kafka-cluster:Connect"],
            seconds: lifetimeSeconds,
            payloadHash: HashFunction.sha256.hash(ByteSlice()).hexadecimal,
            credentials: credentials,
            atMilliseconds: now
        )
        // AWS's libraries add their name after signing.
        return Base64.url.encode(Array((url.text + "&User-Agent=chronik").utf8))
    }
}
