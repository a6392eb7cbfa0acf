import Platform
import Security
import ServerDefaults
import TestSupport
import Testing

@testable import Configuration

/// Runs the parser with one file in reach, `chronik.toml`.
private func invoke(
    _ arguments: String...,
    environment: [String: String] = [:],
    file: String? = nil
) throws(ConfigurationError) -> CommandLineParser.Invocation {
    try CommandLineParser.parse(
        arguments: arguments,
        environment: environment,
        version: "1.2.3",
        readFile: { (path) throws(ConfigurationError) in
            guard path == "chronik.toml", let file else {
                throw ConfigurationError("\(path): No such file or directory")
            }
            return file
        }
    )
}

private func configuration(
    _ arguments: String...,
    environment: [String: String] = [:],
    file: String? = nil
) throws -> ServerConfiguration {
    let invocation = try CommandLineParser.parse(
        arguments: ["standalone"] + arguments,
        environment: environment,
        version: "1.2.3",
        readFile: { _ in file ?? "" }
    )
    guard case .standalone(let configuration, _) = invocation else {
        throw ConfigurationError("no configuration")
    }
    return configuration
}

/// The configuration errors, or none if the arguments were accepted.
private func errors(
    _ arguments: String...,
    environment: [String: String] = [:],
    file: String? = nil
) -> [String] {
    do {
        _ = try CommandLineParser.parse(
            arguments: arguments,
            environment: environment,
            version: "1.2.3",
            readFile: { _ in file ?? "" }
        )
        return []
    } catch {
        return error.errors
    }
}

struct `The command line` {
    @Test func `nothing given is the defaults`() throws {
        let given = try configuration()
        expectEqual("\(given.listenAddress)", "127.0.0.1:9092")
        #expect(given.origins.isEmpty)
        #expect(given.given.isEmpty)
    }

    @Test func `options take their value after a space or an equals sign`() throws {
        let given = try configuration(
            "--listen-addr",
            "0.0.0.0:1",
            "--data-dir=/var/lib/chronik",
            "--wal-profile",
            "ultra",
            "--advertised-addr",
            "kafka.example:9092",
            "--set",
            "num.partitions=4"
        )
        expectEqual("\(given.listenAddress)", "0.0.0.0:1")
        expectEqual(given.dataDirectory, "/var/lib/chronik")
        expectEqual(given.walProfile, "ultra")
        expectEqual(given.advertisedAddress?.host, "kafka.example")
        expectEqual(given.broker.defaultPartitions, 4)
    }

    @Test func `the strongest layer wins`() throws {
        let file = "num.partitions = 2\nnode.id = 2\nmax.connections = 2"
        let environment = ["CHRONIK_NODE_ID": "3", "CHRONIK_MAX_CONNECTIONS": "3", "HOME": "/"]
        let given = try configuration(
            "--config",
            "chronik.toml",
            "--max-connections",
            "4",
            environment: environment,
            file: file
        )
        expectEqual(given.broker.defaultPartitions, 2)
        expectEqual(given.nodeID, 3)
        expectEqual(given.broker.maxConnections, 4)
        expectEqual(given.origins["num.partitions"], .file("chronik.toml", line: 1))
        expectEqual(given.origins["node.id"], .environment("CHRONIK_NODE_ID"))
        expectEqual(given.origins["max.connections"], .option("--max-connections"))
    }

    @Test func `the last of equal options wins`() throws {
        try expectEqual(configuration("--node-id", "1", "--set", "node.id=2").nodeID, 2)
        try expectEqual(configuration("--set", "node.id=2", "--node-id", "1").nodeID, 1)
    }

    @Test func `the environment names the file, an option another`() throws {
        let environment = ["CHRONIK_CONFIG": "chronik.toml"]
        guard
            case .standalone(let given, _) = try invoke(
                "standalone",
                environment: environment,
                file: "node.id = 7"
            )
        else { throw ConfigurationError("no configuration") }
        expectEqual(given.nodeID, 7)
        let error = #expect(throws: ConfigurationError.self) {
            _ = try invoke(
                "standalone",
                "--config",
                "other.toml",
                environment: environment,
                file: "node.id = 7"
            )
        }
        expectEqual(error?.message, "other.toml: No such file or directory")
    }

    @Test func `a flag alone means true, and takes a boolean`() throws {
        expectTrue(try configuration("--unsafe-no-fsync").noFsync)
        expectTrue(
            try !configuration("--auto-create-topics-enable", "false").broker.autoCreateTopics
        )
        expectTrue(try !configuration("--auto-create-topics-enable=false").broker.autoCreateTopics)
        expectEqual(errors("standalone", "--unsafe-no-fsync=maybe").count, 1)
    }

    @Test func `-1 is a value, another option is not`() throws {
        try expectEqual(configuration("--log-retention-bytes", "-1").logRetentionBytes, -1)
        expectEqual(
            errors("standalone", "--data-dir", "--node-id", "1"),
            ["--data-dir needs a value: --data-dir DIR"]
        )
        expectEqual(errors("standalone", "--config"), ["--config needs a value: --config FILE"])
    }

    @Test func `help and version are results of parsing`() throws {
        let asked = [
            (["--help"], "COMMAND"), (["-h"], "COMMAND"), (["--nonsense", "--help"], "COMMAND"),
            (["standalone", "--help"], "standalone"), (["cluster", "--help"], "cluster"),
            (["start", "--help"], "start"),
        ]
        for (arguments, command) in asked {
            guard
                case .print(let text) = try CommandLineParser.parse(
                    arguments: arguments,
                    environment: [:],
                    version: "1.2.3"
                )
            else { throw ConfigurationError("unexpected result") }
            expectTrue(text.hasPrefix("Usage: chronik-server \(command) [options]\n"))
        }
        guard case .print(let text) = try invoke("--version") else {
            throw ConfigurationError("unexpected result")
        }
        expectEqual(text, "chronik-server 1.2.3\n")
    }

    @Test func `help names every setting with its default, in lines that fit`() throws {
        guard case .print(let text) = try invoke("cluster", "--help"),
            case .print(let short) = try invoke("standalone", "--help")
        else { throw ConfigurationError("unexpected result") }
        for setting in ServerSettings.all {
            expectContains(text, "  \(setting.option)")
            #expect(
                short.contains("  \(setting.option) ")
                    != ServerSettings.clusterKeys.contains(setting.key)
            )
        }
        expectContains(text, "[127.0.0.1:9092]")
        for line in text.split(separator: "\n") where line.hasPrefix("      ") {
            #expect(line.count <= 100, "\(line)")
        }
    }

    @Test func `a checked configuration can be read again`() throws {
        let arguments = [
            "standalone", "--set", "data.dir=/a \"b\"\\c", "--wal-total-bytes", "3GiB",
        ]
        guard
            case .print(let text) = try CommandLineParser.parse(
                arguments: arguments + ["--config-check"],
                environment: [:],
                version: "1.2.3"
            )
        else { throw ConfigurationError("unexpected result") }
        expectContains(text, "wal.total.bytes = \"3GiB\"  # --wal-total-bytes\n")
        expectContains(text, "wal.profile = \"medium\"  # default\n")
        let again = try configuration("--config", "chronik.toml", file: text)
        expectEqual(again.dataDirectory, "/a \"b\"\\c")
        expectEqual(again.walTotalBytes, 3 << 30)
    }
}

struct `What is wrong is said` {
    @Test(arguments: [
        ("--lisen-addr", "unknown flag --lisen-addr; did you mean --listen-addr?"),
        ("--data_dir=/x", "unknown flag --data_dir; did you mean --data-dir?"),
        ("--wal-profil", "unknown flag --wal-profil; did you mean --wal-profile?"),
        ("--quite-unlike-any-other", "unknown flag --quite-unlike-any-other"),
        ("-x", "unknown flag -x"),
        ("extra", "unexpected argument extra"),
    ])
    func `unknown flags name the nearest`(_ flag: String, _ failure: String) {
        expectEqual(errors("standalone", flag), [failure])
    }

    @Test func `unknown commands name the nearest`() {
        expectEqual(errors("standalon"), ["unknown command standalon; did you mean standalone?"])
        expectEqual(
            errors(),
            [
                "no command given; expected chronik-server standalone, cluster or start, or --help"
            ]
        )
    }

    @Test func `unknown keys name the nearest, with file and line`() {
        expectEqual(
            errors("standalone", "--config", "c.toml", file: "[wal]\nprofle = 'low'"),
            [
                "c.toml:2: unknown setting wal.profle; did you mean wal.profile?"
            ]
        )
        expectEqual(
            errors("standalone", "--set", "num.partition=3"),
            [
                "--set num.partition=3: unknown setting num.partition; did you mean num.partitions?"
            ]
        )
    }

    @Test func `what Kubernetes sets beside a service of that name is no setting`() {
        let environment = [
            "CHRONIK_SERVICE_HOST": "10.0.0.1", "CHRONIK_SERVICE_PORT": "9092",
            "CHRONIK_SERVICE_PORT_KAFKA": "9092", "CHRONIK_PORT": "tcp://10.0.0.1:9092",
            "CHRONIK_PORT_9092_TCP": "tcp://10.0.0.1:9092", "CHRONIK_PORT_9092_TCP_PROTO": "tcp",
            "CHRONIK_PORT_9092_TCP_PORT": "9092", "CHRONIK_PORT_9092_TCP_ADDR": "10.0.0.1",
            "CHRONIK_HEADLESS_SERVICE_HOST": "10.0.0.2",
        ]
        expectEqual(errors("standalone", environment: environment), [])
    }

    @Test(arguments: [
        "CHRONIK_BROKERS", "CHRONIK_ADMIN", "CHRONIK_PROFILE", "CHRONIK_SASL_PASSWORD",
    ])
    func `a variable of the chronik command is ignored with a warning`(name: String) throws {
        guard case .standalone(_, let warnings) = try invoke("standalone", environment: [name: "x"])
        else { throw ConfigurationError("no configuration") }
        expectEqual(warnings, ["\(name) is for the chronik command; the server ignores it"])
    }

    @Test func `there is one directory`() {
        expectEqual(
            errors("standalone", "--set", "log.dirs=/a,/b"),
            [
                "--set log.dirs is '/a,/b'; expected one directory, since all partitions share one log;"
                    + " stripe the disks into one volume (RAID 0 or LVM), or run one node per disk"
                    + " with the host's name as broker.rack"
            ]
        )
    }

    @Test func `unknown variables name the nearest`() {
        expectEqual(
            errors("standalone", environment: ["CHRONIK_DATADIR": "x", "OTHER_DATADIR": "x"]),
            [
                "unknown environment variable CHRONIK_DATADIR; did you mean CHRONIK_DATA_DIR?"
            ]
        )
    }

    @Test func `bad values say what is allowed`() {
        expectEqual(
            errors("standalone", "--wal-profile", "fast"),
            [
                "--wal-profile is 'fast'; expected one of low, medium, high, ultra"
            ]
        )
        expectEqual(
            errors("standalone", "--config", "c.toml", file: "\nnum.partitions = 0"),
            [
                "c.toml:2: num.partitions is '0'; expected a whole number 1 to 100000"
            ]
        )
        expectEqual(
            errors("standalone", environment: ["CHRONIK_WAL_FILE_BYTES": "1kb"]),
            [
                "CHRONIK_WAL_FILE_BYTES is '1kb'; expected a size such as 65536, 64KiB or 1GiB, "
                    + "64KiB to 1GiB"
            ]
        )
        expectEqual(
            errors("standalone", "--set", "log.retention.hours=soon"),
            [
                "--set log.retention.hours is 'soon'; expected a duration such as 500ms, 30s or 7d, "
                    + "or a number of hours, 0 to 2147483647h, or -1 for no limit"
            ]
        )
    }

    @Test func `all errors are reported at once`() {
        let found = errors(
            "standalone",
            "--nodeid",
            "1",
            "--config",
            "c.toml",
            environment: ["CHRONIK_X": "1"],
            file: "a = 1\nb = 2"
        )
        expectEqual(found.count, 5, "\(found)")
    }

    @Test func `a setting and its alias in one file contradict each other`() {
        expectEqual(
            errors("standalone", "--config", "c.toml", file: "node.id = 1\nbroker.id = 2"),
            [
                "c.toml:2: broker.id was already set in line 1"
            ]
        )
    }

    @Test(arguments: [
        ["--wal-total-bytes=64MiB"],
        ["--group-min-session-timeout-ms=10s", "--group-max-session-timeout-ms=5s"],
        ["--advertised-addr=0.0.0.0:9092"], ["--admin-addr=0.0.0.0:9644"],
    ])
    func `settings that contradict each other are refused`(_ arguments: [String]) {
        let error = #expect(throws: ConfigurationError.self) {
            _ = try CommandLineParser.parse(
                arguments: ["standalone"] + arguments,
                environment: [:],
                version: "1"
            )
        }
        expectEqual(error?.errors.count, 1, "\(arguments)")
    }
}

struct `What follows from settings` {
    @Test func `Kafka's names and schemes are accepted`() throws {
        let given = try configuration(
            "--config",
            "c.toml",
            file: """
                listeners = "PLAINTEXT://:9093"
                advertised.listeners = "PLAINTEXT://broker.example:9093"
                log.dirs = "/kafka"
                broker.id = 4
                log.segment.ms = 60000
                """
        )
        expectEqual("\(given.listenAddress)", "0.0.0.0:9093")
        expectEqual(given.advertisedAddress?.host, "broker.example")
        expectEqual(given.dataDirectory, "/kafka")
        expectEqual(given.nodeID, 4)
        expectEqual(given.segmentMilliseconds, 60_000)
    }

    @Test func `milliseconds win over minutes over hours`() throws {
        let hours = "--log-retention-hours=2h"
        let minutes = "--log-retention-minutes=3"
        try expectEqual(configuration(hours).retentionMilliseconds, 7_200_000)
        try expectEqual(configuration(hours, minutes).retentionMilliseconds, 180_000)
        try expectEqual(
            configuration("--log-retention-ms=5", hours, minutes).retentionMilliseconds,
            5
        )
        try expectEqual(configuration("--log-retention-minutes=-1").retentionMilliseconds, -1)
        try expectEqual(configuration("--log-retention-hours=-1").retentionMilliseconds, -1)
        try expectEqual(configuration("--log-roll-hours=1").segmentMilliseconds, 3_600_000)
    }

    @Test func `given values are reported in Kafka's units`() throws {
        let given = try configuration(
            "--log-retention-hours=1d",
            "--log-segment-bytes=1MiB",
            "--log-roll-ms=1h"
        )
        expectEqual(
            given.given,
            [
                "log.retention.hours": "24", "log.retention.ms": "86400000",
                "log.segment.bytes": "1048576", "log.roll.ms": "3600000",
            ]
        )
    }

    @Test func `the advertised address is one that clients can reach`() throws {
        let bound = "127.0.0.1:4711"
        let address = try configuration("--listen-addr", "127.0.0.1:0")
        let port = UInt16(bound.split(separator: ":")[1]) ?? 0
        var listening = address.listeners[0]
        listening.address.port = port
        expectEqual("\(listening.advertisedAddress)", bound)

        let all = try configuration("--listen-addr", ":9092")
        let reported = all.listeners[0].advertisedAddress
        expectEqual(reported.port, 9092)
        expectTrue(!ServerConfiguration.isWildcard(reported.host))
        expectTrue(!reported.host.isEmpty)
    }

    @Test func `what is dangerous is warned of`() throws {
        guard case .standalone(_, let warnings) = try invoke("standalone", "--unsafe-no-fsync")
        else { throw ConfigurationError("no configuration") }
        expectEqual(warnings.count, 1)
        guard case .standalone(_, let none) = try invoke("standalone") else {
            throw ConfigurationError("no configuration")
        }
        #expect(none.isEmpty)
    }
}
