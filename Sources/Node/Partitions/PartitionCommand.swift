import Bytes
import KafkaProtocol
import LogStorage

/// An entry of a partition's Raft log that is not a record batch.
///
/// An entry begins with a tag u8: 0 for a batch, one of the cases below, or else a feature's.
package enum PartitionCommand: Equatable {
    case deleteRecords(before: Offset)
    /// From feature level 4 on.
    case hiding(HidingCommand)
    /// From feature level 2 on.
    case compact(CompactionCommand)
    /// From feature level 3 on.
    case evictProducers(ProducerEviction)
    /// From feature level 2 on.
    case uploaded(UploadCommand)
    /// From feature level 2 on.
    case endTiering(logStart: Offset)
    /// The first entry of a restored partition; from feature level 2 on.
    case restore(PartitionManifest)
    /// The last entry that ``PartitionRestorer`` writes; from feature level 2 on.
    case restored(epoch: LeaderEpoch)
    /// The whole entry of a ``FeatureCommand``, which only its ``PartitionState`` can read.
    case feature(ByteSlice)

    private static let cases: [Case<Self>] = [
        Case(1, Self.deleteRecords) { if case .deleteRecords(let end) = $0 { end } else { nil } },
        Case(2, Self.compact) { if case .compact(let command) = $0 { command } else { nil } },
        Case(3, Self.uploaded) { if case .uploaded(let command) = $0 { command } else { nil } },
        Case(4, Self.endTiering) { if case .endTiering(let start) = $0 { start } else { nil } },
        Case(20, Self.restored) { if case .restored(let epoch) = $0 { epoch } else { nil } },
        Case(21, Self.restore) { if case .restore(let manifest) = $0 { manifest } else { nil } },
        Case(54, Self.evictProducers) {
            if case .evictProducers(let eviction) = $0 { eviction } else { nil }
        },
        Case(130, Self.hiding) { if case .hiding(let command) = $0 { command } else { nil } },
    ]
    private static let layout = Layout(cases: cases)

    package func encoded() -> ByteSlice {
        if case .feature(let entry) = self { entry } else { Self.layout.encode(self) }
    }

    package init?(decoding slice: ByteSlice) {
        var reader = ByteReader(slice)
        guard let tag = try? reader.read(UInt8.self), tag != 0 else { return nil }
        guard Self.cases.contains(where: { $0.tag == tag }) else {
            self = .feature(slice)
            return
        }
        guard let command = try? Self.layout.decode(slice) else { return nil }
        self = command
    }
}
