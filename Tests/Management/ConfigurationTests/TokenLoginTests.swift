import Bytes
import HTTP
import Platform
import S3
import Security
import Synchronization
import TestSupport
import Testing

@testable import Configuration

/// Nothing here sends a request.
struct TokenLoginTests {
    private final class Provider: Clock {
        let state = Mutex((seconds: Int64(0), requests: 0, isDown: false))

        var monotonicNanoseconds: Int64 { state.withLock { $0.seconds } * 1_000_000_000 }
        var wallMilliseconds: Int64 { 0 }

        /// Of tokens that last 100 seconds and are named by their number.
        func tokens() -> RenewedTokens {
            RenewedTokens(clock: self) { () async throws(TokenError) in
                let (number, isDown) = self.state.withLock {
                    $0.requests += 1
                    return ($0.requests, $0.isDown)
                }
                if isDown { throw TokenError("down") }
                return (BearerToken("\(number)"), 100_000)
            }
        }

        func token(
            of source: RenewedTokens,
            at seconds: Int64,
            isDown: Bool = false
        ) async -> String? {
            state.withLock { $0 = (seconds, $0.requests, isDown) }
            return try? await source.token().value.text
        }
    }

    private let endpoint = ["sasl.oauthbearer.token.endpoint.url": "https://login.invalid/token"]

    private func properties(_ given: [String: String], jaas: String = "") throws -> TokenProperties
    {
        let module = try JaasParser.module(in: "Module required \(jaas);")
        return TokenProperties(given, module, mechanism: "OAUTHBEARER", usesTLS: true)
    }

    private func grant(
        _ given: [String: String] = [:],
        jaas: String = #"clientId="id" clientSecret="s:1""#
    ) throws -> ClientCredentialsGrant {
        let found = try properties(endpoint.merging(given) { $1 }, jaas: jaas).grant()
        return try unwrap(found)
    }

    @Test func `a token is renewed before it ends, and outlasts a failure of its provider`() async {
        let provider = Provider()
        let source = provider.tokens()
        var seen: [String?] = []
        for (seconds, isDown) in [
            (0, false), (79, false), (80, false), (160, true), (180, true), (180, false),
            (181, false),
        ] {
            seen.append(await provider.token(of: source, at: Int64(seconds), isDown: isDown))
        }
        expectEqual(seen, ["1", "1", "2", "2", nil, nil, "5"])
        source.discardToken()
        await expectEqual(provider.token(of: source, at: 182), "6")
    }

    @Test func `the properties of Kafka, of its JAAS module and of librdkafka ask alike`() throws {
        let prefix = "sasl.oauthbearer."
        let grants = try [
            grant(
                [
                    prefix + "client.credentials.client.id": "id",
                    prefix + "client.credentials.client.secret": "s:1",
                    prefix + "scope": "a b",
                ],
                jaas: #"extension_logicalCluster="lkc-1""#
            ),
            grant(
                jaas:
                    #"clientId="id" clientSecret="s:1" scope="a b" extension_logicalCluster="lkc-1""#
            ),
            grant(
                [
                    prefix + "client.id": "id", prefix + "client.secret": "s:1",
                    prefix + "scope": "a b",
                    prefix + "extensions": "logicalCluster=lkc-1",
                ],
                jaas: ""
            ),
        ]
        for grant in grants {
            expectEqual(grant.request.headers["authorization"], "Basic aWQ6czox")
            expectEqual(grant.request.body, ByteSlice("grant_type=client_credentials&scope=a%20b"))
            expectEqual(grant.extensions, ["logicalCluster": "lkc-1"])
        }
        let encoded = try grant([prefix + "header.urlencode": "true"])
        expectEqual(encoded.request.headers["authorization"], "Basic aWQ6cyUzQTE=")
    }

    @Test(arguments: [
        ("sasl.oauthbearer.token.endpoint.url", "http://login.invalid/token"),
        ("sasl.oauthbearer.token.endpoint.url", "file:///token"),
        ("sasl.oauthbearer.extensions", "auth=other"), ("sasl.oauthbearer.extensions", "a=b\u{1}c"),
    ])
    func `a bad property is refused`(key: String, value: String) {
        #expect(throws: ConfigurationError.self) { try grant([key: value]) }
    }

    private static let strimzi = #"""
        oauth.token.endpoint.uri="https://login.invalid/token" oauth.client.id="id" \#
        oauth.client.secret="s:1"
        """#

    @Test func `the options of Strimzi ask as its library does`() throws {
        let more = #" oauth.scope="a" oauth.audience="kafka" oauth.sasl.extension.pool="p""#
        let grant = try unwrap(try properties([:], jaas: Self.strimzi + more).grant())
        expectEqual(grant.endpoint.text, "https://login.invalid/token")
        expectEqual(grant.request.headers["authorization"], "Basic aWQ6cyUzQTE=")
        expectEqual(
            grant.request.body,
            ByteSlice("audience=kafka&grant_type=client_credentials&scope=a")
        )
        expectEqual(grant.extensions, ["pool": "p"])
    }

    @Test(arguments: [
        (#"oauth.token.endpoint.uri="http://login.invalid""#, "https in oauth.token.endpoint.uri"),
        (#"oauth.refresh.token.location="/t""#, "remove oauth.refresh.token.location"),
        (#"oauth.password.grant.username="ada""#, "remove oauth.password.grant.username"),
        (#"oauth.client.credentials.grant.type="other""#, "remove oauth.client.credentials.grant"),
    ])
    func `an option of Strimzi that cannot be followed is refused`(option: String, remedy: String) {
        let error = #expect(throws: ConfigurationError.self) {
            try properties([:], jaas: Self.strimzi + " " + option).grant()
        }
        #expect(error?.message.contains(remedy) == true)
    }

    @Test func `the provider's authority is a PEM file`() throws {
        let store = #"oauth.ssl.truststore.location="/store""#
        let pem = try properties([:], jaas: store + #" oauth.ssl.truststore.type="PEM""#)
        try expectEqual(pem.authority().file, "/store")
        #expect(throws: ConfigurationError.self) { try properties([:], jaas: store).authority() }
        let remedied = try properties(["https.ca.location": "/ca"], jaas: store)
        try expectEqual(remedied.authority().file, "/ca")
        let kafka = ["sasl.oauthbearer.token.endpoint.url": "https://login.invalid"]
        try expectEqual(properties(kafka, jaas: store).authority().file, nil)
    }

    @Test func `a token's lifetime is the response's, else its own, else a minute`() throws {
        let jwt = "e30." + Base64.url.encode(Array(#"{"exp":1500}"#.utf8)) + ".c"
        let bodies = [
            #"{"access_token":"t","expires_in":300}"#, #"{"access_token":"t","expires_in":"200"}"#,
            #"{"access_token":"\#(jwt)"}"#, #"{"access_token":"t"}"#,
            #"{"access_token":"t","expires_in":-9223372036854775807}"#,
        ]
        let lifetimes = try bodies.map {
            try grant().token(
                in: HTTPResponse(status: 200, body: ByteSlice($0)),
                atMilliseconds: 1_000_000
            ).milliseconds
        }
        expectEqual(lifetimes, [300_000, 200_000, 500_000, 60_000, 0])
    }

    @Test func `a refusal names its code and no secret`() throws {
        let body = ByteSlice(#"{"error":"invalid_client","error_description":"s:1 is wrong"}"#)
        let asking = try grant()
        let error = #expect(throws: TokenError.self) {
            try asking.token(in: HTTPResponse(status: 401, body: body), atMilliseconds: 0)
        }
        let text = error?.description ?? ""
        expectContains(text, "HTTP 401 invalid_client")
        expectTrue(!text.contains("s:1"))
    }

    @Test func `the options of MSK's library are read, and name no service unless asked`() throws {
        let brokers = ["bootstrap.servers": "b-1.shop.abc.c2.kafka.eu-west-1.amazonaws.com:9098"]
        let options = try properties(brokers, jaas: #"awsProfileName="link" awsRoleArn="arn:r""#)
            .mskOptions()
        expectEqual(options.region, "eu-west-1")
        expectEqual(options.profile, "link")
        expectNil(options.credentialService)
        expectEqual(
            options.role,
            MSKOptions.Role(arn: "arn:r", session: nil, externalID: nil, region: nil)
        )
        #expect(throws: ConfigurationError.self) {
            try properties(brokers, jaas: #"awsRoleAccessKeyId="id""#).mskOptions()
        }
    }
}
