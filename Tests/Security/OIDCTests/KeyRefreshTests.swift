import Authentication
import Bytes
import HTTP
import Platform
import Simulator
import TestSupport
import Testing

@testable import OIDC

/// A validator on a simulated machine, whose requests reach a script and never a network.
private final class Provider: HTTPClient, @unchecked Sendable {
    // Unchecked: the simulation runs on one thread.
    let simulation = Simulation(seed: 1)
    let platform: SimulatedPlatform
    /// `nil` while it is down.
    var published: [UInt8]?
    var status = 200
    private(set) var fetches = 0
    private var validator: OIDCValidator?

    init(publishing keys: [UInt8]?) throws {
        Logger.configure(level: .error, format: .text)
        platform = SimulatedPlatform(simulation, host: "node")
        published = keys
        let source = KeySetEndpoint(try unwrap(HTTPURL("https://provider/keys")), http: self)
        validator = OIDCValidator(rules, keys: source, refreshMilliseconds: 3_600_000, on: platform)
    }

    func send(_ request: HTTPRequest) async throws(HTTPError) -> HTTPResponse {
        fetches += 1
        await platform.loops[0].sleep(nanoseconds: .milliseconds(200))
        guard let published else { throw HTTPError(isTransient: true, detail: "refused") }
        return HTTPResponse(status: status, body: ByteSlice(published))
    }

    func wait(seconds: Int64) { _ = simulation.run(for: .seconds(seconds)) }

    /// The kinds of the verdicts on a token that so many clients send at once.
    func verdicts(_ key: SigningKey, id: String, clients: Int = 1) throws -> Set<String> {
        let token = try key.sign(claims(), as: "ES256", header: #""kid":"\#(id)""#)
        let validator = try unwrap(validator)
        nonisolated(unsafe) var verdicts: [TokenVerdict] = []
        for _ in 0..<clients {
            Task(executorPreference: platform.loops[0]) { @Sendable in
                let verdict = await validator.validate(token)
                verdicts.append(verdict)
            }
        }
        try #require(simulation.run(for: .seconds(5)) { verdicts.count == clients })
        return Set(verdicts.map { String("\($0)".prefix { $0 != "(" }) })
    }
}

struct KeyRefreshTests {
    private let old = SigningKey.p256.published(#""kid":"old""#)
    private let new = SigningKey.otherP256.published(#""kid":"new""#)

    @Test func `clients that come during the first fetch share it`() throws {
        let provider = try Provider(publishing: keySet(old))
        try expectEqual(provider.verdicts(.p256, id: "old", clients: 20), ["valid"])
        expectEqual(provider.fetches, 1)
    }

    @Test func `a new key is fetched for its first token, and a withdrawn one on time`() throws {
        let provider = try Provider(publishing: keySet(old))
        provider.wait(seconds: 1)
        provider.published = keySet(old, new)
        try expectEqual(provider.verdicts(.otherP256, id: "new", clients: 5), ["valid"])
        provider.published = keySet(new)
        provider.wait(seconds: 3_590)
        try expectEqual(provider.verdicts(.p256, id: "old"), ["valid"])
        expectEqual(provider.fetches, 2)
        provider.wait(seconds: 20)
        expectEqual(provider.fetches, 3)
        try expectEqual(provider.verdicts(.p256, id: "old"), ["invalid"])
    }

    @Test func `unknown keys cause one fetch in ten seconds, and wrong signatures none`() throws {
        let provider = try Provider(publishing: keySet(old))
        provider.wait(seconds: 1)
        try expectEqual(provider.verdicts(.otherP256, id: "old"), ["invalid"])
        expectEqual(provider.fetches, 1)
        for second in 0..<25 {
            try expectEqual(
                provider.verdicts(.otherP256, id: "guess\(second)", clients: 3),
                ["invalid"]
            )
            provider.wait(seconds: 1)
        }
        expectEqual(provider.fetches, 1 + 3)
    }

    @Test(arguments: ["down", "error", "redirect", "garbage"])
    func `a provider that fails keeps its old keys in use`(_ failure: String) throws {
        let provider = try Provider(publishing: keySet(old))
        provider.wait(seconds: 1)
        provider.published = ["down": nil, "garbage": Array("<html>".utf8)][failure] ?? keySet(new)
        provider.status = ["error": 503, "redirect": 302][failure] ?? 200
        provider.wait(seconds: 4_200)
        #expect((10...20).contains(provider.fetches), "retries back off to one per minute")
        try expectEqual(provider.verdicts(.p256, id: "old"), ["valid"])
        try expectEqual(provider.verdicts(.otherP256, id: "new"), ["unavailable"])
    }

    @Test func `a provider that is down at the start is used once it is up`() throws {
        let provider = try Provider(publishing: nil)
        try expectEqual(provider.verdicts(.p256, id: "old"), ["unavailable"])
        provider.published = keySet(old)
        provider.wait(seconds: 3)
        let fetches = provider.fetches
        try expectEqual(provider.verdicts(.p256, id: "old"), ["valid"])
        expectEqual(provider.fetches, fetches)
    }

    @Test func `a whole fleet waits for the first fetch`() throws {
        let provider = try Provider(publishing: keySet(old))
        try expectEqual(provider.verdicts(.p256, id: "old", clients: 1_100), ["valid"])
    }
}
