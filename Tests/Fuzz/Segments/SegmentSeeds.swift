import Bytes
import Compression
import FuzzDriver
import KafkaProtocol
import Platform
import Simulator

@testable import LogStorage

/// What an input's first byte selects.
enum Parser: UInt8, CaseIterable {
    case checkpoint, compaction, segment, snapshot, batch, aborted
    case remoteLog, extent, recoveryRoot, recoveryPart, manifest, eviction, shares, hiding
}

/// Inputs made of what a log really writes and sends.
enum SegmentSeeds {
    static func all() -> [FuzzProgram.Seed] {
        let plain = SampleLog(batches: ForgedSnapshot.raftIndex)
        let compacted = SampleLog(batches: ForgedSnapshot.raftIndex)
        compacted.compact()
        let transactional = SampleLog(batches: ForgedSnapshot.raftIndex - 5)
        transactional.addTransactions()
        var seeds: [FuzzProgram.Seed] = [
            seed("checkpoint-plain", .checkpoint, checkpoint(of: plain)),
            seed("checkpoint-sections", .checkpoint, checkpoint(of: compacted)),
            seed("compaction-stored", .compaction, state(of: compacted) + commands()),
            seed("compaction-many-horizons", .compaction, [0, 0] + commands()),
            seed("segment-flipped", .segment, [0, 4, 0, 0, 200, 1, 0xff]),
            seed("segment-cut", .segment, [0, 0, 0, 1, 0, 0]),
            seed("segment-wrong-indexes", .segment, [0, 13, 1, 0, 15, 1, 9, 2, 0, 23, 1, 2]),
            seed("snapshot-whole", .snapshot, [0, 0, 99] + snapshot(of: plain, .level2)),
            seed("snapshot-prefix", .snapshot, [9, 0, 20] + snapshot(of: plain, .level2)),
            seed("snapshot-initial", .snapshot, [9, 2, 0] + snapshot(of: plain, .initial)),
            seed("snapshot-compacted", .snapshot, [4, 1, 0] + snapshot(of: compacted, .level2)),
            seed("checkpoint-transactions", .checkpoint, checkpoint(of: transactional)),
            seed(
                "snapshot-transactions",
                .snapshot,
                [0, 0, 99] + snapshot(of: transactional, .level2)
            ),
            seed(
                "eviction",
                .eviction,
                [0, 0, 0, 0, 0, 0, 1, 0, 0, 0, 0, 1, 0, 0, 0, 0, 0, 0, 0, 7]
            ),
            seed("shares", .shares, ForgedShareCommands.seed),
            seed("hiding-commands", .hiding, ForgedHiding.commandSeed),
            seed("hiding-stored", .hiding, ForgedHiding.storedSeed),
            seed("aborted-intact", .aborted, [0, 9, 0, 20, 0, 90, 0, 40]),
            seed("aborted-long-transaction", .aborted, [0, 0, 0, 3, 0, 9, 0, 5, 0x5d, 0xce, 0]),
        ]
        for codec in Codec.allCases {
            let batch = SampleLog.batch(0, codec: codec)
            seeds.append(seed("batch-\(codec)", .batch, [0, 2] + batch.bytes.array))
        }
        return seeds + RemoteSeeds.all()
    }

    static func seed(_ name: String, _ parser: Parser, _ bytes: [UInt8]) -> FuzzProgram.Seed {
        (name, [parser.rawValue] + bytes)
    }

    private static func checkpoint(of sample: SampleLog) -> [UInt8] {
        sample.disk.contents(sample.directory.path + "/" + Checkpoint.fileName)
    }

    private static func state(of sample: SampleLog) -> [UInt8] {
        let bytes = CompactionState(sample.log.sections).encoded().array
        return [0, UInt8(bytes.count)] + bytes
    }

    private static func commands() -> [UInt8] {
        var writer = ByteWriter(capacity: 2_048)
        for n in 1...Int64(CompactionState.maxHorizons + 4) {
            let command = CompactionCommand(
                upTo: Offset(20 * n),
                dropBefore: Offset(n / 2),
                cleanEverywhere: Offset(10 * n),
                time: ClusterTime(n * n)
            )
            command.write(to: &writer)
        }
        return writer.finishContiguous().array
    }

    private static func snapshot(of sample: SampleLog, _ format: LogFormat) -> [UInt8] {
        let snapshot = sample.log.snapshot(format: format)
        guard let content = try? snapshot.read(at: 0, count: Int(snapshot.byteCount)) else {
            finding("the sample log cannot be read as a snapshot")
        }
        return content.array
    }
}
