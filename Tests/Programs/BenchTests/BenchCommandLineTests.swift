import Arguments
import Platform
import TestSupport
import Testing

@testable import chronik_bench

struct `The command line of the benchmark` {
    private func settings(_ arguments: String...) throws -> BenchSettings {
        guard case .run(let settings) = try BenchCommandLine.parse(arguments) else {
            throw BenchError.usage("help")
        }
        return settings
    }

    private func failure(_ arguments: String...) -> String? {
        do {
            _ = try BenchCommandLine.parse(arguments)
            return nil
        } catch {
            expectEqual(error.exitCode, 64)
            return error.description
        }
    }

    @Test func `a value may begin with two dashes`() throws {
        try expectEqual(settings("produce", "--topic", "--odd").topic, "--odd")
    }

    @Test func `options are read with a space or an equals sign`() throws {
        let read = try settings(
            "produce",
            "--bootstrap=h:1",
            "--producers",
            "32",
            "--in-flight",
            "1",
            "--records-per-request",
            "1",
            "--acks",
            "1",
            "--rate=1e5",
            "--duration",
            "2m",
            "--record-bytes",
            "1KiB",
            "--json"
        )
        expectEqual("\(read.bootstrap)", "h:1")
        expectEqual(read.producers, 32)
        expectEqual(read.inFlight, 1)
        expectEqual(read.effectiveRecordsPerRequest, 1)
        expectEqual(read.acks, 1)
        expectEqual(read.rate, 100_000)
        expectEqual(read.effectiveDuration, 120_000_000_000)
        expectEqual(read.recordBytes, 1024)
        expectTrue(read.isJSON)
    }

    @Test(arguments: [("4", 4000), ("4.0", 4000), ("0.25", 250), ("1.5m", 90_000), ("500ms", 500)])
    func `a duration without a unit is in seconds`(text: String, milliseconds: Int) throws {
        try expectEqual(
            settings("produce", "--duration", text).durationMilliseconds,
            Milliseconds(milliseconds)
        )
    }

    @Test func `metadata is written by clients of a number of their own`() throws {
        let read = try settings(
            "metadata",
            "--clients",
            "8",
            "--records",
            "10",
            "--replication-factor",
            "3"
        )
        expectEqual(read.mode, .metadata)
        expectEqual(read.clients, 8)
        expectEqual(read.records, 10)
        expectEqual(read.replicationFactor, 3)
        expectEqual(read.partitions, 1)
        expectEqual(failure("metadata", "--clients", "0")?.contains("from 1 to 10000"), true)
        expectEqual(failure("produce", "--clients", "8")?.contains("not for produce"), true)
        expectEqual(failure("metadata", "--acks", "1")?.contains("not for metadata"), true)
    }

    @Test func `the wire between nodes is measured without a broker`() throws {
        let raft = try settings("raft", "--groups", "100", "--idle", "--duration", "3", "--quiet")
        expectTrue(raft.groups == 100)
        expectTrue(raft.isIdleWanted)
        expectTrue(!raft.isActiveWanted)
        expectTrue(raft.isQuiet)
        expectEqual(raft.effectiveDuration, 3_000_000_000)
        expectEqual(failure("raft", "--groups", "0")?.contains("from 1 to 100000"), true)
        let read = try settings("raft-wire", "--json")
        expectTrue(read.mode == .raftWire)
        expectTrue(read.isJSON)
        expectEqual(failure("raft-wire", "--topic", "t")?.contains("not for raft-wire"), true)
    }

    @Test func `a bare duration is seconds, and ten if nothing says when to stop`() throws {
        try expectEqual(settings("produce", "--duration", "3").effectiveDuration, 3_000_000_000)
        try expectEqual(settings("produce").effectiveDuration, 10_000_000_000)
        try expectNil(settings("produce", "--records", "5").effectiveDuration)
        try expectNil(settings("consume").effectiveDuration)
    }

    @Test func `a batch holds as many records as its size allows`() throws {
        try expectEqual(
            settings("produce", "--batch-bytes", "16KiB").effectiveRecordsPerRequest,
            150
        )
        try expectEqual(
            settings("produce", "--batch-bytes", "10", "--record-bytes", "1MiB")
                .effectiveRecordsPerRequest,
            1
        )
    }

    @Test(arguments: [
        ("--rate 100", 1), ("--rate 10000", 50), ("--rate 10000 --producers 4", 12),
        ("--rate 10000 --linger 20", 200), ("--rate 10000 --linger 0", 1), ("--rate 1e300", 601),
        ("--rate 1e6 --batch-bytes 16KiB", 150), ("--rate 100 --records-per-request 20", 20),
    ])
    func `with a rate, a batch holds what arrives while it lingers`(
        line: String,
        records: Int
    ) throws {
        try expectEqual(BenchSettings(line: "produce \(line)").effectiveRecordsPerRequest, records)
    }

    @Test func `what is wrong is said`() {
        expectEqual(failure("produse"), "unknown command produse; did you mean produce?")
        expectEqual(
            failure("produce", "--produces", "1"),
            "unknown flag --produces; did you mean --producers?"
        )
        expectEqual(
            failure("consume", "--acks", "1"),
            "--acks is for produce, round-trip, not for consume"
        )
        expectEqual(failure("produce", "--acks", "2"), "--acks is '2'; expected 0, 1 or all")
        expectEqual(failure("produce", "--acks"), "--acks needs a value: --acks 0|1|all")
        expectEqual(failure("produce", "--json=yes"), "--json takes no value")
        expectEqual(failure("produce", "--compression", "lzo")?.contains("lz4 or zstd"), true)
        #expect(failure("produce", "--compression=lz4", "--batch-bytes=65MiB") != nil)
        expectEqual(
            failure("produce", "--delete-topics", "--keep-topics")?.contains("one of"),
            true
        )
        expectEqual(failure("produce", "--retry-timeout", "2h")?.contains("0 to 1h"), true)
        #expect(failure("limits", "--append-bytes", "5MiB") != nil)
        expectEqual(failure("limits", "--only", "disk")?.contains("append or sync"), true)
        #expect(failure("produce", "--idempotent", "--in-flight", "6") != nil)
        #expect(failure("produce", "--idempotent", "--acks", "1") != nil)
        #expect(failure("round-trip", "--record-bytes", "15") != nil)
        #expect(failure() != nil)
    }

    @Test(arguments: BenchMode.allCases)
    func `help names exactly the options of a command`(mode: BenchMode) throws {
        guard case .help(let text) = try BenchCommandLine.parse([mode.rawValue, "--help"]) else {
            throw BenchError.usage("no help")
        }
        for option in BenchOption.table {
            expectEqual(text.contains("\n  \(option.spec.name) "), option.modes.contains(mode))
        }
    }
}

struct `Numbers as text` {
    @Test(arguments: [
        (0.0, "0.000"), (1.0005, "1.001"), (-0.25, "-0.250"), (123_456.789, "123456.789"),
        (0.0004, "0.000"),
    ])
    func `decimals are rounded`(_ value: Double, _ text: String) {
        expectEqual(Decimals.text(value, 3), text)
    }

    @Test func `digits are grouped`() {
        expectEqual(Decimals.grouped(0), "0")
        expectEqual(Decimals.grouped(1234567), "1 234 567")
        expectEqual(Decimals.grouped(-1000), "-1 000")
    }

    @Test func `an object is JSON`() {
        let value = JSONValue.object([
            ("a", .string("x\"y")), ("b", .integer(-1)), ("c", .number(.infinity)),
            ("d", .object([("e", .bool(true))])),
        ])
        expectEqual(value.text, #"{"a":"x\"y","b":-1,"c":null,"d":{"e":true}}"#)
    }
}
