import Bytes
import HTTP
import Platform
import TestSupport
import Testing

@testable import S3

struct `Stores that differ from AWS` {
    let world = S3World()
    static let put = `The S3 store`.put
    static let md5 = ["etag": "\"25F9E794323B453885F5181F1B624D0B\""]

    var methods: [HTTPRequest.Method] { world.requests.map(\.method) }

    @Test func `the body is signed unless the last upload's checksum was confirmed`() throws {
        let store = try world.store()
        let crc = ["etag": "1", "x-amz-checksum-crc32c": "4waSgw=="]
        for headers in [Self.md5, crc, Self.md5, Self.md5] {
            world.respond = { _ in .reply(200, "", headers) }
            try world.run { try await Self.put(store) }
        }
        let hashes = world.requests.map { $0.headers["x-amz-content-sha256"]?.prefix(8) }
        expectEqual(hashes, ["15e2b0d3", "15e2b0d3", "UNSIGNED", "15e2b0d3"])
    }

    @Test(arguments: ["123456789", "123456788", "12345", "1234567890", nil])
    func `an upload without evidence is read back, and removed if it differs`(held: String?) throws
    {
        let read: HTTPResponse = held.map { .reply(200, $0) } ?? .error(404, "NoSuchKey")
        world.respond = { $0.method == .get ? read : .reply(200, "", ["etag": "1"]) }
        let store = try world.store()
        if held == "123456789" {
            try world.run { try await Self.put(store) }
            expectEqual(methods, [.put, .get])
        } else {
            let error = #expect(throws: ObjectStoreError.self) {
                try world.run { try await Self.put(store) }
            }
            expectEqual(error?.reason, .unavailable)
            expectEqual(methods, [.put, .get, .delete])
        }
    }

    @Test func `an unverified upload is neither hashed nor read back`() throws {
        world.respond = { _ in .reply(200, "", ["etag": "1"]) }
        let store = try world.store()
        try world.run { try await store.put("a", ByteSlice("b"), checksum: 0, .unverified) }
        expectEqual(world.requests.map { $0.headers["x-amz-content-sha256"] }, ["UNSIGNED-PAYLOAD"])
    }

    @Test(arguments: ["a", "b"])
    func `a large upload is read back to its last byte`(last: String) throws {
        let head = String(repeating: "a", count: 4 << 20)
        world.respond = { _ in .reply(200, head + last, ["etag": "1"]) }
        let store = try world.store()
        let isStored = try? world.run {
            try await store.put("data/1", ByteSlice(head + "a"), checksum: 0, .ifAbsent)
            return true
        }
        expectEqual((isStored == true), (last == "a"))
        let ranges = world.requests.compactMap { $0.headers["range"] }
        expectEqual(ranges, ["bytes=0-4194303", "bytes=4194304-4194304"])
    }

    @Test func `encryption that was asked for must be confirmed`() throws {
        let store = try world.store { ($0.kmsKeyID, $0.sendsChecksum) = ("alias/logs", false) }
        world.respond = { _ in .reply(200, "", Self.md5) }
        #expect(throws: ObjectStoreError.self) { try world.run { try await Self.put(store) } }
        let sent = world.requests[0].headers
        expectEqual(sent["x-amz-server-side-encryption"], "aws:kms")
        expectEqual(sent["x-amz-server-side-encryption-aws-kms-key-id"], "alias/logs")
        expectNil(sent["x-amz-checksum-crc32c"])
        world.respond = { _ in .reply(200, "", Self.md5.merging(sent) { $1 }) }
        try world.run { try await Self.put(store) }
        #expect(throws: S3SetupError.self) {
            try world.store { ($0.kmsKeyID, $0.encryption) = ("alias/logs", "AES256") }
        }
    }

    @Test(arguments: [(400, "NotImplemented"), (501, ""), (405, "MethodNotAllowed")])
    func `without DeleteObjects each key is deleted by itself`(status: Int, code: String) throws {
        world.respond = {
            switch $0.url.path {
            case "/bucket": .error(status, code)
            case "/bucket/logs/3": .error(404, "NoSuchKey")
            case "/bucket/logs/20": .error(403, "AccessDenied")
            default: .reply(204)
            }
        }
        let store = try world.store()
        let failures = try world.run { try await store.delete((0..<40).map { "\($0)" }) }
        expectEqual(failures.map(\.location), ["s3://bucket/logs/20"])
        expectEqual(Set(world.requests.map(\.url.path)).count, 41)
    }

    @Test func `a store that refuses every deletion is not asked for each key`() throws {
        let error = try world.failure(given: .error(403, "AccessDenied")) {
            try await $0.delete((0..<1_000).map { "\($0)" })
        }
        expectEqual(error?.reason, .refused)
        expectEqual(methods.count, 17)
    }

    @Test func `the store of Google gets its own condition, and no checksum header`() throws {
        let store = try world.store { $0.endpoint = HTTPURL("https://storage.googleapis.com") }
        world.respond = { [world] request in
            let names = request.headers.keys
            let mixes = ["x-amz-", "x-goog-"].allSatisfy { prefix in
                names.contains { $0.hasPrefix(prefix) }
            }
            if mixes || names.contains("x-amz-checksum-crc32c") {
                return .error(400, "ExcessHeaderValues")
            }
            return world.requests.count > 1 && request.headers["x-goog-if-generation-match"] == "0"
                ? .error(412, "PreconditionFailed") : .reply(200, "", Self.md5)
        }
        try world.run { try await Self.put(store) }
        let error = #expect(throws: ObjectStoreError.self) {
            try world.run { try await Self.put(store) }
        }
        expectEqual(error?.reason, .alreadyExists)
        try world.run { try await store.put("a", ByteSlice("123456789"), checksum: 0, .always) }
        let algorithms = world.requests.map { $0.headers["authorization"]?.prefix { $0 != "-" } }
        expectEqual(algorithms, ["GOOG4", "GOOG4", "AWS4"])
    }

    /// The signature is that of `curl --aws-sigv4 goog:goog:auto:storage`.
    @Test func `a request is signed in the dialect of Google`() throws {
        let url = try unwrap(HTTPURL("https://storage.googleapis.com/bucket/key"))
        var request = HTTPRequest(.get, url)
        request.headers["x-goog-if-generation-match"] = "0"
        RequestSigner(region: "auto", service: "storage", dialect: .google).sign(
            &request,
            payloadHash: "e3b0c44298fc1c149afbf4c8996fb92427ae41e4649b934ca495991b7852b855",
            credentials: try unwrap(Credentials(id: "GOOG1EXAMPLE", secret: "secret", token: nil)),
            atMilliseconds: 1_369_353_600_000
        )
        expectEqual(
            request.headers["authorization"],
            "GOOG4-HMAC-SHA256 Credential=GOOG1EXAMPLE/20130524/auto/storage/goog4_request, "
                + "SignedHeaders=host;x-goog-date;x-goog-if-generation-match, "
                + "Signature=5cf021e1ec246b91dddbcc406e3ef5769e2142b1da26c66be0e5d7f85c4a9421"
        )
    }

    static let services = """
        endpoint_url = http://general
        services = own
        [services own]
        sqs =
          endpoint_url = http://queues
        s3 =
          endpoint_url = http://objects
        """

    func hosts(_ profile: String) throws -> String {
        let aws = try AWSEnvironment(["AWS_CONFIG_FILE": "config"], S3Options()) { _ in
            "[default]\n" + profile
        }
        return try ["s3", "sts"].map {
            try (aws.endpoint(of: $0) ?? aws.defaultEndpoint(of: $0)).host
        }
        .joined(separator: " ")
    }

    @Test(arguments: [
        (services, "objects general"),
        (
            "ignore_configured_endpoint_urls = TRUE\n\(services)",
            "s3.us-east-1.amazonaws.com sts.us-east-1.amazonaws.com"
        ),
        (
            "use_fips_endpoint = true\nuse_dualstack_endpoint = true",
            "s3-fips.dualstack.us-east-1.amazonaws.com sts-fips.us-east-1.api.aws"
        ),
        (
            "use_fips_endpoint = true\nregion = us-gov-west-1",
            "s3-fips.us-gov-west-1.amazonaws.com sts.us-gov-west-1.amazonaws.com"
        ),
        (
            "s3 =\n  use_dualstack_endpoint = true\nregion = eusc-de-east-1",
            "s3.dualstack.eusc-de-east-1.amazonaws.eu sts.eusc-de-east-1.amazonaws.eu"
        ),
    ])
    func `endpoints are those of AWS's tools`(profile: String, expected: String) throws {
        try expectEqual(hosts(profile), expected)
    }

    @Test func `a missing services section sends nothing to AWS`() {
        #expect(throws: S3SetupError.self) { try hosts("services = mistyped") }
    }
}
