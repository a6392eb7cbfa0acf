import Platform
import Security
import ServerDefaults
import TestSupport
import Testing

@testable import Configuration

struct `Settings as people write them` {
    private let node = "cluster --node-id 1 --listen-addr node1:9092 --node-addr node1:5001"

    @Test func `a list is the same repeated, as an array and with commas`() throws {
        let ways = [
            try Parsed(node + " --seed-nodes 2@b:1 --seed-nodes 3@c:1"),
            try Parsed(node + " --peers 2@b:1 --set peers=2@b:1,3@c:1"),
            try Parsed(node, toml: "peers = [\n'2@b:1',\n' 3@c:1',\n]"),
            try Parsed(node, environment: ["CHRONIK_PEERS": "\"2@b:1 , 3 @ c:1,\"\r"]),
            // Another layer replaces a list.
            try Parsed(node + " --peers 2@b:1,3@c:1", toml: "peers = ['4@d:1']"),
        ]
        for parsed in ways {
            expectEqual(
                parsed.cluster?.peers.map { "\($0.id)@\($0.raftAddress)" },
                ["2@b:1", "3@c:1"]
            )
        }
    }

    @Test func `an array is one value only when it has one`() throws {
        try expectEqual(Parsed(toml: "log.dirs = ['/a']").server.dataDirectory, "/a")
        expectEqual(
            Parsed.refusal { try Parsed(toml: "log.dirs = ['/a', '/b', '/c']") },
            "c.toml:1: log.dirs is an array; " + ConfigurationLayers.oneDirectory
        )
        expectEqual(
            Parsed.refusal { try Parsed(toml: "node.id = [1, 2]") },
            "c.toml:1: node.id is an array; expected one value"
        )
    }

    @Test(arguments: [
        "/home/me/d", "/home/me/d\r", " /home/me/d ", "\"/home/me/d\"", "'/home/me/d'\r", "~/d",
        "\"~/d\"", "$HOME/d", "${HOME}/d", "/home/me/d\u{a0}",
    ])
    func `a path is what was meant`(_ text: String) throws {
        let parsed = try Parsed(environment: ["HOME": "/home/me", "CHRONIK_DATA_DIR": text])
        expectTrue(parsed.server.dataDirectory == "/home/me/d")
        expectTrue(parsed.warnings.isEmpty)
    }

    @Test func `every path is expanded, that of the file too`() throws {
        let parsed = try Parsed(
            environment: ["HOME": "/h", "CHRONIK_CONFIG": "~/c.toml\r"],
            files: ["/h/c.toml": "admin.token.file = '~/t'", "/h/t": "0123456789abcdef"]
        )
        expectEqual(parsed.server.adminTokenFile, "/h/t")
    }

    @Test(arguments: ["~/d", "~other/d", "$DATA/d", "/srv/${NAME}", "/a\nb"])
    func `a path that cannot be expanded is refused in one line`(_ text: String) {
        let message = Parsed.refusal { try Parsed(environment: ["CHRONIK_DATA_DIR": text]) }
        expectContains(message, "; expected a path")
        expectTrue(!message.contains("\n"))
    }

    @Test(arguments: ["~/d", "/d\r", "\"/d\"", "$DATA"])
    func `a directory that release 0.1.0 made under the literal name stays in use`(
        _ text: String
    )
        throws
    {
        let parsed = try Parsed(
            environment: ["HOME": "/h", "CHRONIK_DATA_DIR": text],
            files: [text + "/meta.properties": "version=1"]
        )
        expectEqual(parsed.server.dataDirectory, text)
        expectEqual(parsed.warnings.count, 1)
    }

    @Test func `addresses are trimmed, and refused with anything else in them`() throws {
        let parsed = try Parsed(toml: "advertised.addr = ' localhost:9092\t'")
        expectEqual(parsed.server.advertisedAddress, SocketAddress(host: "localhost", port: 9092))
        for text in ["local host:1", "a,b:1", "\"a:1", "http://a:1", "me@a:1", "[]:1"] {
            #expect(Parsed.refusal { try Parsed(toml: "advertised.addr = '\(text)'") } != "")
        }
    }

    @Test func `an advertised port of 0 is the port that is listened on`() throws {
        let fixed = try Parsed("standalone --listen-addr :7 --advertised-addr broker1:0").server
        expectEqual(fixed.advertisedAddress, SocketAddress(host: "broker1", port: 7))
        let free = try Parsed("standalone --listen-addr :0 --advertised-addr broker1:0").server
        var bound = free.listeners[0]
        bound.address.port = 4711
        expectEqual("\(bound.advertisedAddress)", "broker1:4711")
    }

    @Test func `every alias is a variable and an option`() throws {
        let environment = [
            "CHRONIK_BROKER_ID": "2", "CHRONIK_NODE_ID": "2",
            "CHRONIK_ADVERTISED_LISTENERS": "plaintext://kafka:9092",
        ]
        let server = try Parsed("standalone --log-dirs /a", environment: environment).server
        expectEqual(server.nodeID, 2)
        expectEqual(server.dataDirectory, "/a")
        expectEqual(server.advertisedAddress, SocketAddress(host: "kafka", port: 9092))
        expectEqual(
            Parsed.refusal {
                try Parsed(environment: ["CHRONIK_BROKER_ID": "2", "CHRONIK_NODE_ID": "3"])
            },
            "CHRONIK_NODE_ID was already set by CHRONIK_BROKER_ID"
        )
    }

    @Test(arguments: ["", "\r", "\"\""])
    func `an empty variable is not set`(_ text: String) throws {
        let names = ServerSettings.all.map(\.environmentName) + ["CHRONIK_CONFIG", "KAFKA_NODE_ID"]
        let parsed = try Parsed(
            environment: Dictionary(uniqueKeysWithValues: names.map { ($0, text) })
        )
        expectTrue(parsed.server.origins.isEmpty)
        expectTrue(parsed.warnings.isEmpty)
    }

    @Test func `a duration need not be a whole number of the key's unit`() throws {
        let server = try Parsed(
            "standalone --log-roll-hours 500ms --offsets-retention-minutes 90s",
            toml: "[log.retention]\nhours = '90m'"
        ).server
        expectEqual(server.retentionMilliseconds, 5_400_000)
        expectEqual(server.segmentMilliseconds, 500)
        expectEqual(server.groups.offsetsRetention, 90_000)
        expectEqual(server.given["log.retention.ms"], "5400000")
        #expect(Parsed.refusal { try Parsed("standalone --log-roll-hours 0") } != "")
    }

    @Test func `letter case does not matter in values`() throws {
        let server = try Parsed(
            node
                + " --peers 2@b:1,3@c:1 --produce-proxy False --raft-transport gRPC --admin-addr None",
            toml: """
                log.level = "WARN"
                log.format = "JSON"
                auto.create.topics.enable = "False"
                log.message.timestamp.type = "logappendtime"
                """
        ).server
        expectTrue(server.logLevel == .warning)
        expectTrue(server.logFormat == .json)
        expectTrue(!server.broker.autoCreateTopics)
        expectEqual(server.timestampType, "LogAppendTime")
        expectEqual(server.adminAddress, AdminAddress.none)
        expectTrue(server.cluster.transport == .grpc)
        expectTrue(!server.cluster.producesAreProxied)
    }

    @Test(arguments: [
        ("gzip", [-1, 1, 9], [-2, 0, 10]), ("lz4", [1, 17], [0, 18]),
        ("zstd", [-131_072, 0, 22], [-131_073, 23]),
    ])
    func `compression levels have Kafka's ranges`(_ codec: String, _ good: [Int], _ bad: [Int]) {
        for level in good + bad {
            let command =
                "standalone --compression-type \(codec) --compression-\(codec)-level \(level)"
            expectEqual(
                Parsed.refusal { try Parsed(command) }.isEmpty,
                good.contains(level),
                "\(level)"
            )
        }
    }
}

struct `Settings that follow the machine` {
    @Test(arguments: [(64 << 30, 1024), (1 << 30, 256), (1_000_000_000, 238), (200 << 20, 64)])
    func `memory is a quarter of the cgroup's limit`(_ limit: Int, _ mebibytes: Int) throws {
        let parsed = try Parsed(memoryLimit: limit)
        expectTrue(parsed.server.broker.memoryBytes == mebibytes << 20)
        expectTrue(parsed.warnings.isEmpty)
    }

    @Test func `memory that is set stays, with a warning when it cannot fit`() throws {
        let parsed = try Parsed("standalone --memory-bytes 2Gi", memoryLimit: 1 << 30)
        expectEqual(parsed.server.broker.memoryBytes, 2 << 30)
        expectEqual(parsed.warnings.first?.hasPrefix("memory.bytes is 2GiB and the cgroup"), true)
    }

    @Test func `the admin server knows the node's names`() throws {
        let names = try Parsed(
            "standalone --advertised-addr kafka:1 --admin-allowed-hosts a --admin-allowed-hosts b,c"
        ).server.adminHostNames
        expectEqual(
            Set(names),
            ["127.0.0.1", "kafka", "a", "b", "c", ServerConfiguration.machineName()]
        )
    }
}
