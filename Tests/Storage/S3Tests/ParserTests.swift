import Bytes
import Platform
import Simulator
import TestSupport
import Testing

@testable import HTTP
@testable import S3

enum Samples {
    static let assumedRole = """
        <AssumeRoleWithWebIdentityResponse xmlns="https://sts.amazonaws.com/doc/2011-06-15/">
        <AssumeRoleWithWebIdentityResult><Credentials><SessionToken>token</SessionToken>
        <SecretAccessKey>secret</SecretAccessKey><Expiration>2999-10-24T23:00:23Z</Expiration>
        <AccessKeyId>ASIAKEY</AccessKeyId></Credentials></AssumeRoleWithWebIdentityResult>
        </AssumeRoleWithWebIdentityResponse>
        """
    static let containerRole = #"""
        {"AccessKeyId": "ASIAKEY", "SecretAccessKey": "a\/b\u0041", "Token": "token",
         "Expiration": "2999-10-24T23:00:23.5+01:00", "More": [1.5e3, {"a": null}]}
        """#
    static let config = """
        [default]
        region = eu-north-1
        [profile  backup] ; nightly
        region=us-west-2
        aws_access_key_id = OVERRIDDEN
        s3 =
          region = nested
        [profile pod]
        role_arn = arn:pod
        web_identity_token_file = /t
        endpoint_url = http://127.0.0.1:7
        [profile chained]
        role_arn = arn:other
        source_profile = default
        """
    static let credentials =
        "\u{feff}[default]\r\naws_access_key_id=A\r\naws_secret_access_key=a\r\n# old\r\n"
        + "[backup]\r\n  AWS_ACCESS_KEY_ID = BACKUP\r\n  aws_secret_access_key = b=/+#\r\n"
}

struct `Parsers of the S3 module` {
    @Test(
        arguments: [
            ("2013-05-24T00:00:00Z", 0), ("2013-05-24T00:00:07.123456Z", 7),
            ("2013-05-24T01:30:00+01:30", 0), ("2013-05-23T23:00:00-01:00", 0),
            ("2013-05-24T00:00:00UTC", 0), ("2013-13-24T00:00:00Z", nil), ("2013-05-24", nil),
            ("2013-05-24T00:00:00+1", nil), ("２013-05-24T00:00:00Z", nil),
        ] as [(String, Int64?)]
    )
    func `times are read with their zone`(text: String, seconds: Int64?) {
        expectEqual(Timestamp.parse(text), seconds.map { 1_369_353_600_000 + $0 * 1000 })
    }

    @Test(
        arguments: [
            ("S3://b/p/q/", "s3://b/p/q"), ("s3://b", "s3://b"), ("s3://", nil), ("s3:///p", nil),
            ("s3://b//p", nil), ("s3://b/../p", nil), ("s3://key:secret@b/p", nil),
            ("s3://b/p?x", nil),
            ("file:///a//b%20c/./", "file:///a/b%20c"), ("file:///a b", "file:///a%20b"),
            ("file://a/b", nil), ("file:///", nil), ("file:///a%00", nil), ("/a", nil),
        ] as [(String, String?)]
    )
    func `a store's URL has one spelling`(text: String, expected: String?) {
        expectEqual(ObjectStoreURL(text)?.description, expected)
    }

    @Test(arguments: [
        "h:9000", "ftp://h", "http://", "http://u:p@h", "http://h:0", "http://h:65536",
        "http://h?x",
        "http://h/a b", "http://h#x", "http://[::1", "http://[h]", "http://h\r\nx: y",
    ])
    func `an endpoint is a plain URL`(text: String) { expectNil(HTTPURL(text)) }

    @Test func `the URL of a key set may have an at sign in its path, and not before its host`() {
        let keys = "https://provider/jwk/robot@project.example?for=a@b"
        expectEqual(HTTPURL(keys, allowsQuery: true)?.text, keys)
        expectNil(HTTPURL("https://user@provider/keys", allowsQuery: true))
    }

    @Test func `XML with entities, or beyond the limits, is refused`() {
        func nested(_ depth: Int) -> ByteSlice {
            ByteSlice(
                String(repeating: "<a>", count: depth) + String(repeating: "</a>", count: depth)
            )
        }
        #expect(XMLElement.parse(nested(XMLElement.maxDepth)) != nil)
        expectNil(XMLElement.parse(nested(XMLElement.maxDepth + 1)))
        expectNil(XMLElement.parse(ByteSlice(#"<!DOCTYPE a [<!ENTITY b "c">]><a>&b;</a>"#)))
    }

    private func buffer(_ lines: [String], pieces: [Int], limit: Int) -> ResponseBuffer {
        var buffer = ResponseBuffer(limit: limit)
        for line in lines { _ = ByteSlice(line + "\r\n").withUnsafeBytes { buffer.addHeader($0) } }
        for (index, count) in pieces.enumerated() {
            _ = [UInt8](repeating: UInt8(index), count: count).withUnsafeBytes {
                buffer.addBody($0)
            }
        }
        return buffer
    }

    @Test func `a response is gathered within its limit`() {
        let lines = ["HTTP/1.1 100 Continue", "Old: 1", "", "HTTP/1.1 200 OK", "ETag:  a:b ", ""]
        let response = buffer(lines, pieces: [1, 2, 9], limit: 0).response
        expectEqual(response?.headers, ["etag": "a:b"])
        expectEqual(response?.body?.array, [0, 1, 1] + [UInt8](repeating: 2, count: 9))
        expectTrue(!buffer(lines, pieces: [70_000, 30_000], limit: 100_000).isTooLarge)
        expectTrue(buffer(lines, pieces: [70_000, 30_001], limit: 100_000).isTooLarge)
        expectTrue(buffer(["HTTP/1.1 500 X"], pieces: [70_000], limit: 100_000).isTooLarge)
        expectTrue(
            buffer(["HTTP/1.1 200", "Content-Length: \(Int.max)"], pieces: [1], limit: 9).isTooLarge
        )
    }

    private static func mutated(_ text: String, _ generator: inout SeededGenerator) -> [UInt8] {
        var bytes = Array(text.utf8)
        let special = Array("<>&%/\\\"[]:=-+.09 \n\0".utf8) + [0xcc, 0x81, 0xff]
        for _ in 0...generator.below(3) where !bytes.isEmpty {
            let at = generator.below(bytes.count)
            let end = min(bytes.count, at + generator.below(12))
            switch generator.below(4) {
            case 0: bytes[at] = special[generator.below(special.count)]
            case 1: bytes.insert(contentsOf: "\u{301}".utf8, at: at)
            case 2: bytes.removeSubrange(at..<end)
            default: bytes.insert(contentsOf: bytes[at..<end], at: generator.below(bytes.count))
            }
        }
        return bytes
    }

    @Test func `mutated settings are refused, or mean what they print`() {
        var generator = SeededGenerator(seed: 1)
        func next(_ text: String) -> String {
            String(decoding: Self.mutated(text, &generator), as: UTF8.self)
        }
        let location = ProfileLocation(name: "backup", credentialsFile: "c", configFile: nil)
        for _ in 0..<500 {
            for url in ["s3://bucket/a/b", "file:///a%20b/c"].compactMap({
                ObjectStoreURL(next($0))
            }) {
                expectEqual(ObjectStoreURL("\(url)"), url)
            }
            if let url = HTTPURL(next("https://[::1]:9000/a%20b?c=d"), allowsQuery: true) {
                expectEqual(HTTPURL(url.text, allowsQuery: true), url)
            }
            #expect(abs(Timestamp.parse(next("2013-05-24T01:30:00.5+01:30")) ?? 0) < 1 << 48)
            let secrets = Profile(location) { _ in next(Samples.credentials) }?.credentials?.secrets
            #expect(secrets?.allSatisfy(\.value.isHeaderValue) != false)
        }
    }

    @Test func `mutated responses give errors, or results within the request`() throws {
        var generator = SeededGenerator(seed: 2)
        let world = S3World()
        let store = try world.store(environment: [:]) {
            ($0.credentialService, $0.credentialEndpoint) = (
                .container, HTTPURL("http://127.0.0.1:1")
            )
        }
        world.respond = { request in
            func next(_ text: String) -> ByteSlice { ByteSlice(Self.mutated(text, &generator)) }
            if request.url.port == 1 {
                return HTTPResponse(status: 200, body: next(Samples.containerRole))
            }
            if generator.chance(1, in: 4) {
                let error = HTTPResponse.error(403, "InvalidToken").body?.text ?? ""
                return HTTPResponse(
                    status: 403,
                    body: generator.chance(1, in: 2) ? next(error) : ByteSlice(error)
                )
            }
            guard request.url.query.isEmpty else {
                return HTTPResponse(status: 200, body: next(`The S3 store`.listing))
            }
            return .reply(206, "234", ["content-range": next("bytes 2-4/9").text])
        }
        let successes = try world.run {
            var successes = 0
            for _ in 0..<1_000 {
                await world.platform.loops[0].sleep(nanoseconds: .seconds(1))
                if let page = try? await store.list(prefix: "data/", after: nil) {
                    expectTrue(page.entries.allSatisfy { $0.key.utf8.starts(with: "data/".utf8) })
                    successes += 1
                }
                if let bytes = try? await store.get("k", .range(2..<5)) {
                    expectEqual(bytes.count, 3)
                }
            }
            return successes
        }
        #expect((1..<1_000).contains(successes))
    }
}
