import Bytes
import HTTP
import Platform
import Simulator
import TestSupport
import Testing

@testable import S3

/// Requests reach only the world's script.
struct `Roles of profiles and containers` {
    static let config = """
        [default]
        region = eu-west-1
        [profile user]
        aws_access_key_id = USER
        aws_secret_access_key = user-key
        [profile first]
        role_arn = arn:first
        source_profile = user
        [profile second]
        role_arn = arn:second
        source_profile = first
        external_id = x
        role_session_name = link
        [profile own]
        role_arn = arn:own
        source_profile = own
        aws_access_key_id = OWN
        aws_secret_access_key = own-key
        """
    static let variables = [
        "AWS_CONFIG_FILE": "/config", "AWS_ENDPOINT_URL_STS": "http://127.0.0.1:1",
        "AWS_CONTAINER_CREDENTIALS_FULL_URI": "http://127.0.0.1:2",
        "AWS_EC2_METADATA_SERVICE_ENDPOINT": "http://127.0.0.1:3",
    ]

    let world = S3World()

    /// The source of a profile with these lines, or its error.
    private func source(_ lines: String) -> String {
        do {
            let settings = try S3Settings.make(
                environment: Self.variables.merging(S3World.keys) { $1 },
                files: ["/config": "\(Self.config)\n[profile it]\n\(lines)"]
            ) { $0.profile = "it" }
            return "\(settings.credentials)"
        } catch {
            return "error: \(error)"
        }
    }

    /// The URL in MSK's token.
    private func token(_ change: (inout MSKOptions) -> Void = { _ in }) throws -> String {
        try world.platform.files.replaceAtomically("/config", with: ByteSlice(Self.config))
        var options = MSKOptions()
        options.region = "eu-west-1"
        change(&options)
        let signer = try MSKSigner(
            options,
            environment: Self.variables,
            http: world,
            worker: world.platform.makeWorker(name: "files"),
            on: world.platform
        )
        let text = try world.run { try await signer.token().text }
        return String(decoding: try unwrap(Base64.url.decode(Array(text.utf8))), as: UTF8.self)
    }

    @Test func `each role of a chain is assumed with the one before it`() throws {
        world.respond = { [world] _ in
            let text = Samples.assumedRole.replacing("WithWebIdentity", with: "")
            return .reply(200, text.replacing("ASIAKEY", with: "ROLE\(world.requests.count)"))
        }
        let url = try token {
            $0.profile = "second"
            $0.role = MSKOptions.Role(arn: "arn:last", session: nil, externalID: nil, region: nil)
        }
        expectContains(url, "X-Amz-Credential=ROLE3%2F")
        let callers = world.requests.map { $0.headers["authorization"]?.prefix { $0 != "/" } }
        expectEqual(callers.map { $0?.split(separator: "=").last }, ["USER", "ROLE1", "ROLE2"])
        expectEqual(
            world.requests[1].body.text,
            "Action=AssumeRole&ExternalId=x&RoleArn=arn%3Asecond&RoleSessionName=link"
                + "&Version=2011-06-15"
        )
    }

    @Test(arguments: [
        ("source_profile = own", "the profile own"),
        (
            "source_profile = it\naws_access_key_id = A\naws_secret_access_key = a",
            "the profile it"
        ),
        ("credential_source = Environment", "AWS_ACCESS_KEY_ID"),
        ("credential_source = EcsContainer", "the container's service at http://127.0.0.1:2"),
        ("credential_source = Ec2InstanceMetadata", "the instance's service at http://127.0.0.1:3"),
    ])
    func `a profile says who assumes its role`(lines: String, caller: String) {
        expectEqual(
            source("role_arn = arn:it\n" + lines),
            "the role arn:it at http://127.0.0.1:1, assumed with \(caller)"
        )
    }

    @Test(arguments: [
        ("source_profile = user", "add role_arn"),
        ("role_arn = r\nsource_profile = it", "leads back"),
        ("role_arn = r\nsource_profile = typo", "no readable file has the profile typo"),
        ("role_arn = r\nsource_profile = default", "the profile default has no valid"),
        ("role_arn = r\nsource_profile = user\ncredential_source = Environment", "keep one"),
        ("role_arn = r\nsource_profile = user\nmfa_serial = 1", "mfa_serial"),
        ("role_arn = r\ncredential_source = Lambda", "EcsContainer"),
        ("credential_process = /bin/keys", "use a profile with keys"),
    ])
    func `a mistaken profile is refused with its remedy`(lines: String, remedy: String) {
        let found = source(lines)
        expectTrue(found.hasPrefix("error"), "\(found)")
        expectTrue(found.contains(remedy), "\(found)")
    }

    @Test func `without other credentials MSK takes the container's role`() throws {
        world.respond = { _ in .reply(200, Samples.containerRole) }
        expectTrue(try token().contains("X-Amz-Credential=ASIAKEY%2F"))
        expectTrue(try token { $0.profile = "user" }.contains("X-Amz-Credential=USER%2F"))
        #expect(throws: S3SetupError.self) { try token { $0.profile = "default" } }
        #expect(throws: S3SetupError.self) {
            try token { $0.credentialService = S3Options.CredentialService.none }
        }
        expectEqual(world.requests.map(\.url.text), ["http://127.0.0.1:2"])
    }
}
