import HTTP
import Platform
import Simulator
import TestSupport
import Testing

@testable import chronik

struct AdminEndpointTests {
    private func endpoint(
        _ options: [String: String],
        _ environment: [String: String] = [:]
    ) throws -> AdminEndpoint {
        try AdminEndpoint(
            options["--admin"] ?? "a:9644",
            ConnectionOptions(
                options: options,
                environment: environment,
                profiles: Profiles("", path: "profiles.toml"),
                platform: SimulatedPlatform(Simulation(seed: 1), host: "client")
            )
        )
    }

    @Test(arguments: [
        ("", "[::1]:9093", ["[::1]:9644"]), ("http://0.0.0.0:7", "a:1", ["a:7"]),
        ("https://[::]:443", "a:1", ["https://a:443"]),
        ("http://10.0.0.1:7", "a:1", ["a:7", "10.0.0.1:7"]),
        ("http://127.0.0.1:7", "127.0.0.1:1", ["127.0.0.1:7"]),
        ("http://127.0.0.1:7", "a:1", ["a:7"]),
    ])
    func `credentials go where the broker says, but not to another machine's loopback`(
        bound: String,
        broker: String,
        expected: [String]
    ) throws {
        let found = AdminEndpoint.addresses(
            of: HTTPURL(bound).map(TargetCluster.AdminPort.bound) ?? .unknown,
            at: try unwrap(SocketAddress(broker)),
            sendsCredentials: true
        )
        expectEqual(found, expected)
    }

    @Test func `clusters differ by their random ids, their names or their nodes`() {
        let own = ClusterFingerprint(name: "n", uuid: "u", addresses: ["[::1]:1", "b:1", ":0"])
        func isSame(_ name: String, _ uuid: String?, _ addresses: String...) -> Bool {
            own.difference(of: ClusterFingerprint(name: name, uuid: uuid, addresses: addresses))
                == nil
        }
        expectTrue(isSame("n", "u", "::1:1", "c:1"))
        expectTrue(isSame("n", nil, "b:1"))
        expectTrue(!isSame("n", "other", "b:1"))
        expectTrue(!isSame("other", nil, "b:1"))
        expectTrue(!isSame("n", nil, "c:1", ":0"))
        expectTrue(!isSame("n", "u", "c:1"))
    }

    @Test func `an address without a scheme follows the brokers' TLS`() throws {
        try expectEqual(endpoint(["--brokers": "a:9092", "--tls": ""]).url.text, "https://a:9644")
        try expectEqual(
            endpoint(["--admin": "localhost:1", "--tls": ""]).url.text,
            "http://localhost:1"
        )
        try expectEqual(endpoint(["--admin": "https://a:2"]).url.text, "https://a:2")
        #expect(throws: CommandError.self) { try endpoint(["--admin": "ftp://a:2"]) }
    }

    @Test func `a password crosses the network unencrypted only if that is asked for`() throws {
        let login = ["CHRONIK_SASL_USER": "u", "CHRONIK_SASL_PASSWORD": "p"]
        #expect(throws: CommandError.self) { try endpoint(["--admin": "a:1"], login) }
        for address in ["http://a:1", "https://a:1", "127.0.0.1:1"] {
            try expectEqual(endpoint(["--admin": address], login).authorization, "Basic dTpw")
        }
    }

    @Test func `a token goes before a password, and cannot add a header`() throws {
        var login = ["CHRONIK_SASL_USER": "u", "CHRONIK_SASL_PASSWORD": "p"]
        login["CHRONIK_ADMIN_TOKEN"] = "secret"
        try expectEqual(endpoint([:], login).authorization, "Bearer secret")
        login["CHRONIK_ADMIN_TOKEN"] = "secret\r\nHost: other"
        #expect(throws: CommandError.self) { try endpoint([:], login) }
    }
}
