import Bytes
import HTTP
import Platform
import Simulator
import TestSupport
import Testing

@testable import S3

struct `Renewal of credentials` {
    /// Issues credentials KEY-1, KEY-2 and so on.
    final class Issuer: CredentialLoader, @unchecked Sendable {
        let loop: EventLoop
        var lifetimeSeconds: Int64? = 3600
        var isDown = false
        var loads = 0

        init(_ loop: EventLoop) { self.loop = loop }

        func load() async throws(CredentialError) -> Credentials {
            loads += 1
            await loop.sleep(nanoseconds: .milliseconds(100))
            guard !isDown,
                var credentials = Credentials(id: "KEY-\(loads)", secret: "s", token: nil)
            else { throw CredentialError(isTransient: true, detail: "down") }
            credentials.expiration = lifetimeSeconds.map { loop.clock.wallMilliseconds + $0 * 1000 }
            return credentials
        }
    }

    let world = S3World()
    let issuer: Issuer
    let cache: CredentialCache

    init() {
        issuer = Issuer(world.platform.loops[0])
        cache = CredentialCache(issuer, loop: issuer.loop)
    }

    private func key(afterSeconds seconds: Int64 = 0) throws -> String? {
        try world.run {
            await issuer.loop.sleep(nanoseconds: .seconds(seconds))
            return try? await cache.current().accessKeyID.value
        }
    }

    @Test(arguments: [(3600, 2700), (600, 300), (nil, 60)] as [(Int64?, Int64)])
    func `they are renewed early, and no request waits for that`(
        lifetime: Int64?,
        renewal: Int64
    ) throws {
        issuer.lifetimeSeconds = lifetime
        try expectEqual(key(), "KEY-1")
        try expectEqual(key(afterSeconds: renewal - 3), "KEY-1")
        try expectEqual(key(afterSeconds: 1), "KEY-1")
        expectEqual(issuer.loads, 1)
        try expectEqual(key(afterSeconds: 3), "KEY-1")
        try expectEqual(key(afterSeconds: 1), "KEY-2")
        expectEqual(issuer.loads, 2)
    }

    @Test func `requests that wait share one load`() throws {
        let keys = try world.run {
            let tasks = (0..<20).map { _ in
                Task(executorPreference: issuer.loop) {
                    try await cache.current().accessKeyID.value
                }
            }
            var keys: Set<String> = []
            for task in tasks { keys.insert(try await task.value) }
            return keys
        }
        expectEqual(keys, ["KEY-1"])
        expectEqual(issuer.loads, 1)
    }

    @Test func `old ones serve while the service is down, until they expire`() throws {
        try expectEqual(key(), "KEY-1")
        issuer.isDown = true
        try expectEqual(key(afterSeconds: 3500), "KEY-1")
        for _ in 0..<8 { try expectEqual(key(afterSeconds: 1), "KEY-1") }
        expectEqual(issuer.loads, 2)
        try expectNil(key(afterSeconds: 100))
        try expectNil(key())
        expectEqual(issuer.loads, 3)
        issuer.isDown = false
        try expectEqual(key(afterSeconds: 2), "KEY-4")
    }

    @Test func `those that seem expired by this clock are used, without a load per request`() throws
    {
        issuer.lifetimeSeconds = -500
        for _ in 0..<5 { try expectEqual(key(afterSeconds: 1), "KEY-1") }
        try expectEqual(key(afterSeconds: 10), "KEY-2")
    }

    @Test func `the store's refusal gets new ones, from a token that was rotated`() throws {
        try world.platform.files.replaceAtomically("/token", with: ByteSlice("first+token\n"))
        let store = try world.store(environment: [:]) {
            $0.webIdentityTokenFile = "/token"
            $0.roleARN = "arn:aws:iam::1:role/r"
            $0.stsEndpoint = HTTPURL("http://127.0.0.1:9001")
        }
        world.respond = { request in
            if request.url.port == 9001 {
                let key = request.body.text.hasSuffix("=first%2Btoken") ? "OLD" : "NEW"
                return .reply(200, Samples.assumedRole.replacing("ASIAKEY", with: key))
            }
            let isNew = request.headers["authorization"]?.contains("=NEW/") == true
            return isNew ? .reply(200, "x") : .error(400, "ExpiredToken")
        }
        let error = #expect(throws: ObjectStoreError.self) {
            try world.run { try await store.get("k", .whole(limit: 1)) }
        }
        expectEqual(error?.reason, .unavailable)
        try world.platform.files.replaceAtomically("/token", with: ByteSlice("second"))
        let body = try world.run {
            await issuer.loop.sleep(for: CredentialCache.failureBackoff)
            return try await store.get("k", .whole(limit: 1))
        }
        expectEqual(body.text, "x")
        expectEqual(world.requests.map(\.url.port), [9001, 9000, 9001, 9000])
    }
}

/// Settings are only resolved here; the default addresses are compared as text.
struct `Resolution of S3 settings` {
    static let identity = ["AWS_WEB_IDENTITY_TOKEN_FILE": "/t", "AWS_ROLE_ARN": "arn:r"]
    static let home = ["HOME": "/h"]
    static let files = [
        "/h/.aws/config": Samples.config, "/h/.aws/credentials": Samples.credentials,
    ]

    private func source(
        _ environments: [String: String]...,
        change: (inout S3Options) -> Void = { _ in }
    ) -> String {
        let environment = environments.reduce([:]) { $0.merging($1) { $1 } }
        do {
            return
                "\(try S3Settings.make(environment: environment, files: Self.files, change).credentials)"
        } catch {
            return "error: \(error)"
        }
    }

    @Test(arguments: [
        ("s3://logs/a/b/", "", "", "https://logs.s3.us-east-1.amazonaws.com"),
        ("s3://my.logs", "eu-west-1", "", "https://s3.eu-west-1.amazonaws.com/my.logs"),
        ("s3://logs", "cn-north-1", "", "https://logs.s3.cn-north-1.amazonaws.com.cn"),
        ("s3://logs", "", "HTTP://Store.example:80/s3/", "http://store.example/s3/logs"),
        ("s3://logs", "", "https://[::1]:9000", "https://[::1]:9000/logs"),
    ])
    func `the bucket's address`(
        url: String,
        region: String,
        endpoint: String,
        expected: String
    ) throws {
        let environment = S3World.keys.merging(["AWS_REGION": region, "AWS_ENDPOINT_URL": endpoint])
        { $1 }
        try expectEqual(S3Settings.make(url, environment: environment).bucketURL.text, expected)
    }

    @Test func `host style needs a host name`() throws {
        func address(_ endpoint: String) throws -> String {
            try S3Settings.make { ($0.endpoint, $0.usesPathStyle) = (HTTPURL(endpoint), false) }
                .bucketURL.text
        }
        try expectEqual(address("https://store.example:9000"), "https://bucket.store.example:9000")
        #expect(throws: S3SetupError.self) { try address("http://127.0.0.1:9000") }
    }

    @Test func `settings win over the environment, and that over the profile`() {
        expectEqual(source(Self.home, Self.identity, S3World.keys), "AWS_ACCESS_KEY_ID")
        expectEqual(
            source(Self.home, Self.identity),
            "the role arn:r at https://sts.eu-north-1.amazonaws.com"
        )
        expectEqual(source(Self.home), "the profile default")
        expectEqual(source(Self.home, S3World.keys) { $0.profile = "backup" }, "the profile backup")
        expectEqual(
            source(Self.home, ["AWS_PROFILE": "pod"]),
            "the role arn:pod at http://127.0.0.1:7"
        )
    }

    @Test func `a service is chosen only by its setting`() {
        let container = [
            "AWS_CONTAINER_CREDENTIALS_RELATIVE_URI": "/v2/id?x=1",
            "AWS_EC2_METADATA_SERVICE_ENDPOINT": "http://127.0.0.1:7",
        ]
        expectTrue(source(container).hasPrefix("error: there are no credentials"))
        expectEqual(
            source(container, S3World.keys) { $0.credentialService = .container },
            "the container's service at http://169.254.170.2/v2/id"
        )
        expectEqual(
            source { $0.credentialService = .instance },
            "the instance's service at http://169.254.169.254"
        )
        expectEqual(
            source(container) { $0.credentialService = .instance },
            "the instance's service at http://127.0.0.1:7"
        )
    }

    @Test(arguments: [
        ("FULL", "http://127.0.0.9:1/c", true), ("FULL", "https://roles.example/c", true),
        ("FULL", "http://[fd00:ec2::23]/v1", true), ("FULL", "http://roles.example/c", false),
        ("FULL", "http://127.0.0.1.example/c", false),
        ("FULL", "http://localhost@h.example", false),
        ("RELATIVE", ".example/c", false), ("RELATIVE", "@h.example/c", false),
    ])
    func `a container's token never crosses the network unencrypted`(
        kind: String,
        value: String,
        isAllowed: Bool
    ) {
        let found = source(["AWS_CONTAINER_CREDENTIALS_\(kind)_URI": value]) {
            $0.credentialService = .container
        }
        #expect(found.hasPrefix("error") != isAllowed, "\(found)")
    }

    @Test func `an incomplete or ambiguous source is an error, and no reason to use another`() {
        expectContains(source(Self.home, ["AWS_ACCESS_KEY_ID": "a"]), "set both")
        expectContains(source(Self.home, ["AWS_WEB_IDENTITY_TOKEN_FILE": "/t"]), "needs both")
        expectTrue(source(S3World.keys) { $0.accessKeyID = Secret("a") }.contains("set both"))
        expectContains(source(Self.home, ["AWS_PROFILE": "typo"]), "no readable file has")
        expectTrue(source { $0.credentialService = .container }.contains("has no role"))
        expectTrue(
            source { ($0.profile, $0.credentialService) = ("a", .instance) }.contains("keep one")
        )
        expectContains(source(S3World.keys, ["AWS_SESSION_TOKEN": "a\r\nb: c"]), "printable")
    }

    @Test func `a profile merges both files, without nested values`() throws {
        let location = ProfileLocation(
            name: "backup",
            credentialsFile: "/h/.aws/credentials",
            configFile: "/h/.aws/config"
        )
        let profile = try unwrap(Profile(location) { Self.files[$0] })
        expectEqual(profile.credentials, Credentials(id: "BACKUP", secret: "b=/+#", token: nil))
        expectEqual(profile["region"], "us-west-2")
    }

    @Test func `no description or dump of the settings has a secret`() throws {
        var text = "\(try S3Settings.make())"
        dump(try S3Settings.make(), to: &text)
        for secret in S3World.keys.values { #expect(!text.contains(secret)) }
    }
}
