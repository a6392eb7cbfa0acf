import Arguments
import Compression
import Platform

/// One option: its declaration, the commands that take it, and the setting that it gives.
struct BenchOption: Sendable {
    let spec: ParameterSpec
    let modes: Set<BenchMode>
    let apply: @Sendable (ParsedArguments, inout BenchSettings) -> Void

    private static let all = Set(BenchMode.allCases)
    private static let network: Set<BenchMode> = [
        .produce, .consume, .roundTrip, .keyed, .share, .metadata,
    ]
    private static let producing: Set<BenchMode> = [.produce, .roundTrip]
    private static let paced = producing.union([.keyed])
    private static let writing = producing.union([.share])
    private static let consuming: Set<BenchMode> = [.consume, .roundTrip, .keyed]

    private init<Value>(
        _ name: String,
        _ path: any WritableKeyPath<BenchSettings, Value> & Sendable,
        _ kind: ValueKind<Value>,
        _ modes: Set<BenchMode>,
        _ help: String
    ) {
        let option = Option(name, kind, help)
        (spec, self.modes) = (option.spec, modes)
        apply = { if let value = $0[option] { $1[keyPath: path] = value } }
    }

    /// For a setting that has no value unless one is given.
    private init<Value>(
        _ name: String,
        optional path: any WritableKeyPath<BenchSettings, Value?> & Sendable,
        _ kind: ValueKind<Value>,
        _ modes: Set<BenchMode>,
        _ help: String
    ) {
        let option = Option(name, kind, help)
        (spec, self.modes) = (option.spec, modes)
        apply = { $1[keyPath: path] = $0[option] }
    }

    private init<Value: Sendable>(
        flag name: String,
        _ path: any WritableKeyPath<BenchSettings, Value> & Sendable,
        _ value: Value,
        _ modes: Set<BenchMode>,
        _ help: String
    ) {
        let flag = Flag(name, help)
        (spec, self.modes) = (flag.spec, modes)
        apply = { if $0[flag] { $1[keyPath: path] = value } }
    }

    static let table = connection + cleanup + load + reading + share + limits + raft + output

    private static let connection: [BenchOption] = [
        Self(
            "--bootstrap",
            \.bootstrap,
            .address,
            network,
            "Broker to ask first [127.0.0.1:9092]."
        ),
        Self(
            "--topic",
            \.topic,
            .name(),
            network,
            "Topic; made if it is missing [chronik-bench]; metadata: what names begin with."
        ),
        Self(
            "--partitions",
            \.partitions,
            .integer(1...100_000),
            network,
            "Partitions of a topic it makes [1]."
        ),
        Self(
            "--replication-factor",
            \.replicationFactor,
            .integer(1...Int16.max),
            network,
            "Replicas of a topic it makes [the broker's default]."
        ),
        Self(
            "--retry-timeout",
            \.retryTimeoutMilliseconds,
            .duration(0...3_600_000),
            network,
            "How long to retry a retriable error; 0 for no retry [30s]."
        ),
        Self(
            "--threads",
            \.threads,
            .integer(1...64),
            network,
            "Event loop threads of this program [1]."
        ),
        Self(
            "--dir",
            \.directory,
            .path("DIR"),
            [.limits, .raft, .raftRecovery],
            "Directory for files, and to measure the disk of [.]."
        ),
        Self(
            "--clients",
            \.clients,
            .integer(1...10_000),
            [.metadata],
            "Connections that write at once [64]."
        ),
    ]

    static let cleanup: [BenchOption] = [
        Self(
            flag: "--delete-topics",
            \.cleanup,
            .delete,
            network,
            "Delete the topics that this run created [but for produce, and a consume that read]."
        ),
        Self(
            flag: "--keep-topics",
            \.cleanup,
            .keep,
            network,
            "Keep them [produce]. A topic that it found always stays."
        ),
    ]

    private static let rate = ValueKind("N", expected: "a number above 0") { text in
        Double(text).flatMap { $0 > 0 && $0.isFinite ? $0 : nil }
    }

    private static let acks = ValueKind<Int16>(
        "0|1|all",
        expected: "0, 1 or all",
        completion: .words(["0", "1", "all"])
    ) { ["0": 0, "1": 1, "all": -1, "-1": -1][$0] }

    private static let codec = ValueKind<Codec>.choice([
        "none": .none, "gzip": .gzip, "snappy": .snappy, "lz4": .lz4, "zstd": .zstd,
    ])

    private static let load: [BenchOption] = [
        Self(
            "--producers",
            \.producers,
            .integer(1...100_000),
            producing,
            "Producers, each with a connection per leader that it needs [1]."
        ),
        Self(
            "--in-flight",
            \.inFlight,
            .integer(1...10_000),
            paced,
            "In-flight requests per producer; keyed: per leader [5]."
        ),
        Self(
            "--record-bytes",
            \.recordBytes,
            .size(0...(64 << 20)),
            writing.union([.keyed]),
            "Length of a record's value [100]."
        ),
        Self(
            "--batch-bytes",
            \.batchBytes,
            .size(1...(512 << 20)),
            writing.union([.keyed]),
            "Size of a batch, about; with --rate, at most [64KiB]."
        ),
        Self(
            "--records-per-request",
            optional: \.recordsPerRequest,
            .integer(1...10_000_000),
            writing,
            "Records of a request, instead of its size."
        ),
        Self(
            "--rate",
            optional: \.rate,
            rate,
            paced,
            "Records a second over all producers, sent at even intervals however slow the responses."
        ),
        Self(
            "--linger",
            \.lingerMilliseconds,
            .duration(bare: .milliseconds, 0...3_600_000),
            paced,
            "With --rate, a batch holds the records that a producer gets in this time [5ms]."
        ),
        Self("--acks", \.acks, acks, producing, "Who must have a record before it counts [all]."),
        Self(
            flag: "--idempotent",
            \.isIdempotent,
            true,
            producing,
            "Number the batches, so that the broker drops repeated ones."
        ),
        Self("--compression", \.compression, codec, writing, "Codec of the batches [none]."),
    ]

    private static let reading: [BenchOption] = [
        Self(
            "--consumers",
            \.consumers,
            .integer(1...100_000),
            consuming.union([.share]),
            "Consumers, each with a connection per leader that it needs [1]."
        ),
        Self(
            "--consumer-groups",
            \.consumerGroups,
            .integer(0...1_000),
            [.consume, .keyed],
            "Sets of --consumers that each read everything; they commit no offsets [1]."
        ),
        Self(
            "--from",
            \.from,
            .choice(["earliest": .earliest, "latest": .latest]),
            [.consume],
            "Where to begin [earliest]."
        ),
        Self(
            "--max-bytes",
            \.maxBytes,
            .size(1024...(512 << 20)),
            consuming,
            "Largest fetch response [16MiB]."
        ),
        Self(
            "--max-partition-bytes",
            optional: \.maxPartitionBytes,
            .size(1024...(512 << 20)),
            consuming,
            "Most bytes of one partition in it [--max-bytes]."
        ),
    ]

    private static let share: [BenchOption] = [
        Self(
            "--max-records",
            \.maxRecords,
            .integer(1...1_000_000),
            [.share],
            "Records that a fetch asks for; the broker rounds up to whole batches [500]."
        ),
        Self(
            "--keys",
            optional: \.keys,
            .integer(1...Int.max),
            [.share],
            "Keys that each partition's records cycle through [no keys]."
        ),
        Self(
            flag: "--order-by-key",
            \.isOrderedByKey,
            true,
            [.share],
            "Set the group's share.ordering to key, which Kafka does not have."
        ),
    ]

    private static let limits: [BenchOption] = [
        Self(
            "--only",
            optional: \.onlyLimit,
            .choice(["append": .append, "sync": .sync]),
            [.limits],
            "Measure only appending once, or only fdatasync plus round trip."
        ),
        Self("--files", \.files, .integer(1...100_000), [.limits], "Files to append to [4]."),
        Self(
            "--append-bytes",
            \.appendBytes,
            .size(1...TransferBuffer.capacity),
            [.limits],
            "Bytes per append and sync, rounded up to 4KiB [256KiB]."
        ),
        Self(
            "--total-bytes",
            \.totalBytes,
            .size(4096...(1 << 40)),
            [.limits],
            "Bytes to append, unless the time or half of the free space runs out [2GiB]."
        ),
    ]

    private static let raft: [BenchOption] = [
        Self(
            "--entries",
            \.entries,
            .integer(1...100_000_000),
            [.raft, .raftRecovery],
            "Entries to commit, or to recover [1000000]."
        ),
        Self(
            "--groups",
            optional: \.groups,
            .integer(1...100_000),
            [.raft, .raftRecovery],
            "Raft groups [raft: 10000, raft-recovery: 1000]."
        ),
        Self(
            flag: "--core",
            \.isCoreWanted,
            true,
            [.raft],
            "What the core commits, without logs and loops; without any of --core, --idle and "
                + "--active, all three."
        ),
        Self(
            flag: "--idle",
            \.isIdleWanted,
            true,
            [.raft],
            "What groups cost while nothing happens."
        ),
        Self(
            flag: "--active",
            \.isActiveWanted,
            true,
            [.raft],
            "What groups commit that are all in use."
        ),
    ]

    private static let output: [BenchOption] = [
        Self(
            "--records",
            optional: \.records,
            .integer(1...Int.max),
            network,
            "Stop after that many records; share: fills the topic up to it [1000000]; metadata: "
                + "topics made one after another [1000]."
        ),
        Self(
            "--duration",
            optional: \.durationMilliseconds,
            .duration(1...315_360_000_000),
            network.union([.raft, .limits]),
            "Stop after that time; a bare number is seconds [10s; consume and share: at the "
                + "topic's end; limits: 3s per measurement]."
        ),
        Self(flag: "--json", \.isJSON, true, all, "Print one JSON object instead of a table."),
        Self(
            flag: "--quiet",
            \.isQuiet,
            true,
            network.union([.raft]),
            "No progress on standard error."
        ),
    ]
}
