import KafkaClient
import Platform
import Security
import Simulator
import TestSupport
import Testing

@testable import chronik

struct ConnectionOptionsTests {
    private static let file = """
        [default]
        brokers = "home:1"
        sasl-user = "me"
        sasl-password = "secret"
        [prod]
        brokers = ["a:1", "b:2"]
        """

    private func options(
        _ given: [String: String] = [:],
        environment: [String: String] = [:],
        file: String = file
    ) throws -> ConnectionOptions {
        try ConnectionOptions(
            options: given,
            environment: environment,
            profiles: Profiles(file, path: "profiles.toml"),
            platform: SimulatedPlatform(Simulation(seed: 1), host: "client")
        )
    }

    @Test func `an option overrides a chosen profile, which overrides a variable`() throws {
        let variable = ["CHRONIK_BROKERS": "v:1"]
        let found = try [
            options(file: ""), options(), options(environment: variable),
            options(environment: ["CHRONIK_PROFILE": "prod", "CHRONIK_BROKERS": ""]),
            options(["--profile": "prod"], environment: variable),
            options(["--profile": "prod", "--brokers": "o:1"], environment: variable),
        ].map { try $0.brokers().map(\.host) }
        expectEqual(found, [["127.0.0.1"], ["home"], ["v"], ["a", "b"], ["a", "b"], ["o"]])
    }

    @Test func `the default profile's password goes to no other cluster`() throws {
        try expectEqual(options().login()?.mechanism, .scramSHA256)
        try expectNil(options(["--brokers": "o:1"]).login())
        try expectNil(options(["--profile": "prod"]).login())
    }

    @Test func `a broker needs no port, and a mechanism no capitals`() throws {
        let brokers = try options(["--brokers": "localhost,[::1],b:1"]).brokers()
        expectEqual(brokers.map(\.description), ["localhost:9092", "[::1]:9092", "b:1"])
        try expectEqual(
            options(["--sasl-mechanism": "scram-sha-512"]).login()?.mechanism,
            .scramSHA512
        )
    }

    @Test func `mistakes are named with their place`() {
        func message(_ body: () throws -> Any?) -> String? {
            #expect(throws: CommandError.self) { try body() }?.message
        }
        expectEqual(message { try options(["--profile": "x"]) }, "profiles.toml has no profile x")
        expectEqual(
            message { try options(file: "[a]\nbroker = 'x'") }?
                .hasPrefix("profiles.toml:2: unknown key broker"),
            true
        )
        expectEqual(
            message { try options(environment: ["CHRONIK_BROKERS": "host:x"]).brokers() }?
                .hasPrefix("CHRONIK_BROKERS is 'host:x'"),
            true
        )
        expectEqual(
            message { try options(["--sasl-user": "u"], file: "").login() },
            "SASL needs the password of u"
        )
        expectEqual(
            message { try options(environment: ["CHRONIK_SASL_PASSWORD": "p"], file: "").login() },
            "SASL needs a user"
        )
    }
}
