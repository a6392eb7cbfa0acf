import HTTP
import Platform
import Simulator
import Testing

@testable import chronik

@Suite struct AdminEndpointTests {
    private func endpoint(
        _ options: [String: String],
        _ environment: [String: String] = [:]
    ) throws -> AdminEndpoint {
        try AdminEndpoint(
            ConnectionOptions(
                options: options,
                environment: environment,
                profiles: Profiles("", path: "profiles.toml"),
                platform: SimulatedPlatform(Simulation(seed: 1), host: "client")
            )
        )
    }

    @Test func `the admin port is on the first broker's host unless it is named`() throws {
        #expect(try endpoint([:]).url.text == "http://127.0.0.1:9644")
        #expect(try endpoint(["--brokers": "[::1]:9093,b:1"]).url.text == "http://[::1]:9644")
        #expect(try endpoint(["--brokers": "a:9092", "--tls": ""]).url.text == "https://a:9644")
        #expect(
            try endpoint(["--admin": "localhost:1", "--tls": ""]).url.text == "http://localhost:1"
        )
        #expect(try endpoint(["--admin": "https://a:2"]).url.text == "https://a:2")
        #expect(throws: CommandError.self) { try endpoint(["--admin": "ftp://a:2"]) }
    }

    @Test func `a password crosses the network unencrypted only if that is asked for`() throws {
        let login = ["CHRONIK_SASL_USER": "u", "CHRONIK_SASL_PASSWORD": "p"]
        #expect(throws: CommandError.self) { try endpoint(["--admin": "a:1"], login) }
        for address in ["http://a:1", "https://a:1", "127.0.0.1:1"] {
            #expect(try endpoint(["--admin": address], login).authorization == "Basic dTpw")
        }
    }

    @Test func `a token goes before a password, and cannot add a header`() throws {
        var login = ["CHRONIK_SASL_USER": "u", "CHRONIK_SASL_PASSWORD": "p"]
        login["CHRONIK_ADMIN_TOKEN"] = "secret"
        #expect(try endpoint([:], login).authorization == "Bearer secret")
        login["CHRONIK_ADMIN_TOKEN"] = "secret\r\nHost: other"
        #expect(throws: CommandError.self) { try endpoint([:], login) }
    }
}
