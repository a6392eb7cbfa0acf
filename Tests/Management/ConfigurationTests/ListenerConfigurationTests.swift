import Platform
import Security
import TestSupport
import Testing

@testable import Configuration

struct `Named listeners` {
    private func described(_ parsed: Parsed) -> [String] {
        parsed.server.listeners.map {
            "\($0.name) \($0.securityProtocol.rawValue) \($0.address) \($0.advertisedAddress)"
        }
    }

    // The case inside_and_outside_listeners.
    @Test func `listeners for containers and for the host advertise their own addresses`() throws {
        let parsed = try Parsed(
            "standalone --set listeners=INSIDE://127.0.0.1:1,outside://127.0.0.1:2 "
                + "--set advertised.listeners=OUTSIDE://localhost:0,INSIDE://kafka:3"
        )
        expectEqual(
            described(parsed),
            [
                "INSIDE PLAINTEXT 127.0.0.1:1 kafka:3", "OUTSIDE PLAINTEXT 127.0.0.1:2 localhost:2",
            ]
        )
        expectTrue(parsed.warnings.contains { $0.hasSuffix("use PLAINTEXT: INSIDE, OUTSIDE") })
        expectTrue(!parsed.server.authenticationIsOn)
        expectTrue(parsed.server.admitsAnonymousClients)
    }

    @Test func `a protocol comes from the map, or else from the name`() throws {
        let parsed = try Parsed(
            toml: """
                listeners = ["PLAINTEXT://localhost:1", "SASL_PLAINTEXT://localhost:2"]
                listener.security.protocol.map = "plaintext:sasl_plaintext"
                advertised.addr = "a:5"
                """
        )
        expectEqual(
            described(parsed),
            [
                "PLAINTEXT SASL_PLAINTEXT localhost:1 a:5",
                "SASL_PLAINTEXT SASL_PLAINTEXT localhost:2 localhost:2",
            ]
        )
        expectTrue(parsed.server.authenticationIsOn)
        expectTrue(!parsed.server.admitsAnonymousClients)
    }

    @Test func `a bare address in a stronger layer never drops a protocol`() throws {
        let command = "standalone --listen-addr 127.0.0.1:7"
        let moved = try Parsed(command, properties: "listeners=SASL_PLAINTEXT://:1,CONTROLLER://:2")
        expectEqual(described(moved), ["SASL_PLAINTEXT SASL_PLAINTEXT 127.0.0.1:7 127.0.0.1:7"])
        let message = Parsed.refusal {
            try Parsed(command, properties: "listeners=SASL_PLAINTEXT://:1,PLAINTEXT://:2")
        }
        expectContains(message, "replaces several listeners: SASL_PLAINTEXT, PLAINTEXT")
    }

    @Test(arguments: [
        ("listeners=CONTROLLER://:9093", "expected a listener for clients"),
        ("listeners=A://:1,a://:2", "each name once"), ("listeners=A://:1,:2", "NAME://HOST:PORT"),
        ("listeners=A.B://:1", "NAME://HOST:PORT"), ("listeners=A://:1,B://:1", "two ports"),
        ("listeners=" + (1...17).map { "L\($0)://:\($0)" }.joined(separator: ","), "up to 16"),
        ("listeners=SASL_PLAIN://:1", "protocol of listener SASL_PLAIN is unknown"),
        ("listeners=A://:1,SASL_PLAINTEXT://:2", "protocol of listener A is unknown"),
        (
            "listeners=A://:1,B://:2\nlistener.security.protocol.map=A:PLAINTEXT",
            "protocol of listener B is unknown"
        ),
        ("listeners=A://:1\nlistener.name.a.plain.sasl.jaas.config=x", "listener A is unknown"),
        ("listeners=A://:1\nlistener.security.protocol.maps=A:SASL_SSL", "listener A is unknown"),
        ("listener.security.protocol.map=A:TLS", "the protocols are PLAINTEXT, SSL"),
        ("advertised.listeners=SASL_SSL://a:1", "names SASL_SSL, and the listeners are PLAINTEXT"),
        ("listeners=A://:1,B://:2\nadvertised.listeners=a:1", "names no listener"),
        ("listeners=A://:1,B://:2\nadvertised.listeners=A://a:1,B://0.0.0.0:2", "no client can"),
        ("max.connections.per.ip=0", "no client could connect"),
        ("max.connections.per.ip.overrides=example.com:1", "a host name that resolves"),
        ("max.connections.per.ip.overrides=::1:1,[0::1]:2", "each IP address once"),
        ("max.connections.per.ip.overrides=10.0.0.1:-1", "IP:N"),
    ])
    func `what cannot be served as asked is refused`(_ text: String, _ reason: String) {
        let message = Parsed.refusal { try Parsed(properties: text) }
        #expect(message.contains(reason), "\(message)")
    }

    @Test func `the table of nodes gives its port to one listener, and its host to all`() throws {
        let parsed = try Parsed(
            "cluster --node-id 1 --listeners B://:7,A://:1,C://127.0.0.1:8",
            toml: """
                [[nodes]]
                id = 1
                kafka_addr = "0.0.0.0:1"
                advertised_kafka_addr = "node1:11"
                raft_addr = "node1:2"
                """
        )
        let advertised = parsed.server.listeners.map { "\($0.advertisedAddress)" }
        expectEqual(advertised, ["node1:7", "node1:11", "127.0.0.1:8"])
    }

    @Test func `what the check prints is a file that gives the same listeners and limits`() throws {
        let command =
            "standalone --listeners A://localhost:1,B://[::1]:2 --advertised-listeners B://b:3 "
            + "--max-connections-per-ip 3 --max-connections-per-ip-overrides ::ffff:10.0.0.1:0,0::1:9"
        let first = try Parsed(command)
        let printed = CheckedConfiguration.effective(first.server, [], scopes: [.server])
        let again = try Parsed(toml: printed)
        expectEqual(described(again), described(first))
        let options = again.server.listenerOptions
        expectEqual(options.maxConnectionsPerAddress, 3)
        expectEqual(
            options.addressLimits?.map { "\($0.host) \($0.connections)" },
            [
                "10.0.0.1 0", "::1 9",
            ]
        )
    }
}
