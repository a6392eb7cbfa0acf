import Bytes
import LogStorage

/// What a partition's Raft log carries beside batches.
///
/// Layout: tag u8, then for 1 (delete records) an offset i64, for 2 a ``CompactionCommand``, for
/// 3 an ``UploadCommand``, for 4 (end tiering) an offset i64, for 20 (restored) an epoch i32,
/// for 21 a ``PartitionManifest``, for 54 a ``ProducerEviction``, for 130 a ``HidingCommand``.
/// Any other tag but 0 is a feature's.
package enum PartitionCommand: Equatable {
    case deleteRecords(before: Int64)
    /// From feature level 4 on.
    case hiding(HidingCommand)
    /// From feature level 2 on.
    case compact(CompactionCommand)
    /// From feature level 3 on.
    case evictProducers(ProducerEviction)
    /// From feature level 2 on.
    case uploaded(UploadCommand)
    /// From feature level 2 on.
    case endTiering(logStart: Int64)
    /// The first entry of a restored partition; from feature level 2 on.
    case restore(PartitionManifest)
    /// The last entry that ``PartitionRestorer`` writes; from feature level 2 on.
    case restored(epoch: Int32)
    /// The whole entry of a ``FeatureCommand``, which only its ``PartitionState`` can read.
    case feature(ByteSlice)

    package func encoded() -> ByteSlice {
        var writer = ByteWriter(capacity: 16)
        switch self {
        case .deleteRecords(let before):
            writer.write(UInt8(1))
            writer.write(before)
        case .hiding(let command):
            writer.write(UInt8(130))
            command.write(to: &writer)
        case .evictProducers(let eviction):
            writer.write(UInt8(54))
            eviction.write(to: &writer)
        case .feature(let entry): return entry
        case .compact(let command):
            writer.write(UInt8(2))
            command.write(to: &writer)
        case .uploaded(let command):
            writer.write(UInt8(3))
            command.write(to: &writer)
        case .endTiering(let logStart):
            writer.write(UInt8(4))
            writer.write(logStart)
        case .restored(let epoch):
            writer.write(UInt8(20))
            writer.write(epoch)
        case .restore(let manifest):
            writer.write(UInt8(21))
            writer.write(manifest.encoded())
        }
        return writer.finishContiguous()
    }

    package init?(decoding slice: ByteSlice) {
        var reader = ByteReader(slice)
        switch try? reader.read(UInt8.self) {
        case 1:
            guard let before = try? reader.readInt64() else { return nil }
            self = .deleteRecords(before: before)
        case 2:
            guard let command = try? CompactionCommand(from: &reader) else { return nil }
            self = .compact(command)
        case 3:
            guard let command = try? UploadCommand(from: &reader) else { return nil }
            self = .uploaded(command)
        case 4:
            guard let logStart = try? reader.readInt64() else { return nil }
            self = .endTiering(logStart: logStart)
        case 20:
            guard let epoch = try? reader.read(Int32.self) else { return nil }
            self = .restored(epoch: epoch)
        case 21:
            guard
                let manifest = try? PartitionManifest(decoding: reader.readSlice(reader.remaining))
            else { return nil }
            self = .restore(manifest)
        case 54:
            guard let eviction = try? ProducerEviction(from: &reader) else { return nil }
            self = .evictProducers(eviction)
        case 130:
            guard let command = try? HidingCommand(from: &reader) else { return nil }
            self = .hiding(command)
        case nil, 0: return nil
        default:
            self = .feature(slice)
            return
        }
        guard reader.remaining == 0 else { return nil }
    }
}
