import Compression
import Platform

/// One option: its name, what it means, and how its value is read.
struct BenchOption: Sendable {
    let name: String
    /// Empty for an option without a value.
    let placeholder: String
    let modes: Set<BenchMode>
    let help: String
    let allowed: String
    /// False when the value is not allowed.
    let set: @Sendable (inout BenchSettings, String) -> Bool

    private static let all = Set(BenchMode.allCases)
    private static let network: Set<BenchMode> = [.produce, .consume, .roundTrip, .metadata]
    private static let producing: Set<BenchMode> = [.produce, .roundTrip]
    private static let consuming: Set<BenchMode> = [.consume, .roundTrip]

    private init(
        _ name: String,
        _ placeholder: String,
        _ modes: Set<BenchMode>,
        _ help: String,
        allowed: String = "",
        _ set: @escaping @Sendable (inout BenchSettings, String) -> Bool
    ) {
        self.name = name
        self.placeholder = placeholder
        self.modes = modes
        self.help = help
        self.allowed = allowed
        self.set = set
    }

    /// Whole numbers within a range.
    private static func number<Value: FixedWidthInteger & Sendable>(
        _ name: String,
        _ path: any WritableKeyPath<BenchSettings, Value> & Sendable,
        _ range: ClosedRange<Value>,
        _ modes: Set<BenchMode>,
        _ help: String
    ) -> BenchOption {
        BenchOption(
            name,
            "N",
            modes,
            help,
            allowed: "a whole number from \(range.lowerBound) to \(range.upperBound)"
        ) { settings, text in
            guard let value = Value(text), range.contains(value) else { return false }
            settings[keyPath: path] = value
            return true
        }
    }

    private static func size(
        _ name: String,
        _ path: any WritableKeyPath<BenchSettings, Int> & Sendable,
        _ range: ClosedRange<Int>,
        _ modes: Set<BenchMode>,
        _ help: String
    ) -> BenchOption {
        let (least, most) = (ByteSize.text(range.lowerBound), ByteSize.text(range.upperBound))
        return BenchOption(
            name,
            "SIZE",
            modes,
            help,
            allowed: "a size such as 100, 64KiB or 1MiB, \(least) to \(most)"
        ) { settings, text in
            guard let value = ByteSize.parse(text), range.contains(value) else { return false }
            settings[keyPath: path] = value
            return true
        }
    }

    private static func flag(
        _ name: String,
        _ path: any WritableKeyPath<BenchSettings, Bool> & Sendable,
        _ modes: Set<BenchMode>,
        _ help: String
    ) -> BenchOption {
        BenchOption(name, "", modes, help) { settings, _ in
            settings[keyPath: path] = true
            return true
        }
    }

    /// Durations of up to an hour, kept in milliseconds.
    private static func time(
        _ name: String,
        _ path: any WritableKeyPath<BenchSettings, Int> & Sendable,
        bare unit: TimeUnit,
        _ modes: Set<BenchMode>,
        _ help: String
    ) -> BenchOption {
        BenchOption(name, "TIME", modes, help, allowed: "a duration such as 5ms or 30s, 0 to 1h") {
            settings,
            text in
            guard let value = unit.milliseconds(in: text), value <= 3_600_000 else { return false }
            settings[keyPath: path] = value
            return true
        }
    }

    private static func cleanup(
        _ name: String,
        _ value: TopicCleanup,
        _ help: String
    ) -> BenchOption {
        BenchOption(
            name,
            "",
            network,
            help,
            allowed: "only one of --delete-topics and --keep-topics"
        ) {
            settings,
            _ in
            defer { settings.cleanup = value }
            return settings.cleanup ?? value == value
        }
    }

    static let table = connection + load + reading + metadata + limits + raft + output

    private static let connection: [BenchOption] = [
        BenchOption(
            "--bootstrap",
            "HOST:PORT",
            network,
            "Broker to ask first [127.0.0.1:9092].",
            allowed: "HOST:PORT"
        ) { settings, text in
            guard let address = SocketAddress(text) else { return false }
            settings.bootstrap = address
            return true
        },
        BenchOption(
            "--topic",
            "NAME",
            network,
            "Topic; made if it is missing [chronik-bench]; metadata: what names begin with.",
            allowed: "a name"
        ) { settings, text in
            settings.topic = text
            return !text.isEmpty
        },
        number(
            "--partitions",
            \.partitions,
            1...100_000,
            network,
            "Partitions of a topic it makes [1]."
        ),
        number(
            "--replication-factor",
            \.replicationFactor,
            1...Int16.max,
            network,
            "Replicas of a topic it makes [the broker's default]."
        ),
        cleanup(
            "--delete-topics",
            .delete,
            "Delete the topics that this run created [round-trip, metadata, an empty consume]."
        ),
        cleanup("--keep-topics", .keep, "Keep them [produce]. A topic that it found always stays."),
        time(
            "--retry-timeout",
            \.retryTimeoutMilliseconds,
            bare: .seconds,
            network,
            "How long to retry a retriable error; 0 for no retry [30s]."
        ),
        number(
            "--threads",
            \.threads,
            1...64,
            network,
            "Event loop threads of this program [1]."
        ),
        BenchOption(
            "--dir",
            "DIR",
            [.limits, .raft, .raftRecovery],
            "Directory for files, and to measure the disk of [.].",
            allowed: "a directory"
        ) { settings, text in
            settings.directory = text
            return !text.isEmpty
        },
    ]

    private static let load: [BenchOption] = [
        number(
            "--producers",
            \.producers,
            1...100_000,
            producing,
            "Producers, each with a connection per leader that it needs [1]."
        ),
        number(
            "--in-flight",
            \.inFlight,
            1...10_000,
            producing,
            "Requests of a producer not answered yet [5]."
        ),
        size(
            "--record-bytes",
            \.recordBytes,
            0...(64 << 20),
            producing,
            "Length of a record's value [100]."
        ),
        size(
            "--batch-bytes",
            \.batchBytes,
            1...(512 << 20),
            producing,
            "Size of a request's batch, about; with --rate, at most [64KiB]."
        ),
        BenchOption(
            "--records-per-request",
            "N",
            producing,
            "Records of a request, instead of its size.",
            allowed: "a whole number from 1 to 10000000"
        ) { settings, text in
            settings.recordsPerRequest = Int(text)
            return settings.recordsPerRequest.map { (1...10_000_000).contains($0) } ?? false
        },
        BenchOption(
            "--rate",
            "N",
            producing,
            "Records a second over all producers, sent at even intervals however slow the answers.",
            allowed: "a number above 0"
        ) { settings, text in
            settings.rate = Double(text)
            return settings.rate.map { $0 > 0 && $0.isFinite } ?? false
        },
        time(
            "--linger",
            \.lingerMilliseconds,
            bare: .milliseconds,
            producing,
            "With --rate, a batch holds the records that a producer gets in this time [5ms]."
        ),
        BenchOption(
            "--acks",
            "0|1|all",
            producing,
            "Who must have a record before it counts [all].",
            allowed: "0, 1 or all"
        ) { settings, text in
            let values: [String: Int16] = ["0": 0, "1": 1, "all": -1, "-1": -1]
            guard let acks = values[text] else { return false }
            settings.acks = acks
            return true
        },
        flag(
            "--idempotent",
            \.isIdempotent,
            producing,
            "Number the batches, so that the broker drops repeated ones."
        ),
        BenchOption(
            "--compression",
            "CODEC",
            producing,
            "Codec of the batches: none, gzip, snappy, lz4 or zstd [none].",
            allowed: "none, gzip, snappy, lz4 or zstd"
        ) { settings, text in
            guard let codec = Codec.allCases.first(where: { "\($0)" == text }) else { return false }
            settings.compression = codec
            return true
        },
    ]

    private static let reading: [BenchOption] = [
        number(
            "--consumers",
            \.consumers,
            1...100_000,
            consuming,
            "Consumers, each with a connection per leader that it needs [1]."
        ),
        BenchOption(
            "--from",
            "earliest|latest",
            [.consume],
            "Where to begin [earliest].",
            allowed: "earliest or latest"
        ) { settings, text in
            guard text == "earliest" || text == "latest" else { return false }
            settings.from = text == "earliest" ? .earliest : .latest
            return true
        },
        size(
            "--max-bytes",
            \.maxBytes,
            1024...(512 << 20),
            consuming,
            "Largest answer to a fetch [16MiB]."
        ),
    ]

    private static let metadata: [BenchOption] = [
        number(
            "--clients",
            \.clients,
            1...10_000,
            [.metadata],
            "Connections that write at once [64]."
        )
    ]

    private static let limits: [BenchOption] = [
        BenchOption(
            "--only",
            "append|sync",
            [.limits],
            "Measure only appending once, or only fdatasync plus round trip.",
            allowed: "append or sync"
        ) { settings, text in
            settings.onlyLimit = MachineLimits.Limit(rawValue: text)
            return settings.onlyLimit != nil
        },
        number("--files", \.files, 1...100_000, [.limits], "Files to append to [4]."),
        size(
            "--append-bytes",
            \.appendBytes,
            1...TransferBuffer.capacity,
            [.limits],
            "Bytes per append and sync, rounded up to 4KiB [256KiB]."
        ),
        size(
            "--total-bytes",
            \.totalBytes,
            4096...(1 << 40),
            [.limits],
            "Bytes to append, unless the time or half of the free space runs out [2GiB]."
        ),
    ]

    private static let raft: [BenchOption] = [
        number(
            "--entries",
            \.entries,
            1...100_000_000,
            [.raft, .raftRecovery],
            "Entries to commit, or to recover [1000000]."
        ),
        BenchOption(
            "--groups",
            "N",
            [.raft, .raftRecovery],
            "Raft groups [raft: 10000, raft-recovery: 1000].",
            allowed: "a whole number from 1 to 100000"
        ) { settings, text in
            settings.groups = Int(text)
            return settings.groups.map { (1...100_000).contains($0) } ?? false
        },
        flag(
            "--core",
            \.isCoreWanted,
            [.raft],
            "What the core commits, without logs and loops; without any of --core, --idle and "
                + "--active, all three."
        ),
        flag("--idle", \.isIdleWanted, [.raft], "What groups cost while nothing happens."),
        flag("--active", \.isActiveWanted, [.raft], "What groups commit that are all in use."),
    ]

    private static let output: [BenchOption] = [
        BenchOption(
            "--records",
            "N",
            network,
            "Stop after that many records; metadata: topics made one after another [1000].",
            allowed: "a whole number above 0"
        ) { settings, text in
            settings.records = Int(text)
            return settings.records.map { $0 > 0 } ?? false
        },
        BenchOption(
            "--duration",
            "TIME",
            network.union([.raft, .limits]),
            "Stop after that time; a bare number is seconds [10s; consume: at the topic's end; "
                + "limits: 3s per measurement].",
            allowed: "a duration such as 10, 500ms, 30s or 2m"
        ) { settings, text in
            settings.durationMilliseconds = TimeUnit.seconds.milliseconds(in: text)
            return settings.durationMilliseconds.map { $0 > 0 } ?? false
        },
        flag("--json", \.isJSON, all, "Print one JSON object instead of a table."),
        flag("--quiet", \.isQuiet, network.union([.raft]), "No progress on standard error."),
    ]
}
