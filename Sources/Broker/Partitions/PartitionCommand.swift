import Bytes
import LogStorage

/// What a partition's Raft log carries beside batches.
///
/// Layout: tag u8, then for 1 (delete records) an offset i64, for 2 a ``CompactionCommand``, for
/// 3 an ``UploadCommand``, for 4 (end tiering) an offset i64.
enum PartitionCommand: Equatable {
    case deleteRecords(before: Int64)
    /// From feature level 2 on.
    case compact(CompactionCommand)
    /// From feature level 2 on.
    case uploaded(UploadCommand)
    /// From feature level 2 on.
    case endTiering(logStart: Int64)

    func encoded() -> ByteSlice {
        var writer = ByteWriter(capacity: 16)
        switch self {
        case .deleteRecords(let before):
            writer.write(UInt8(1))
            writer.write(before)
        case .compact(let command):
            writer.write(UInt8(2))
            command.write(to: &writer)
        case .uploaded(let command):
            writer.write(UInt8(3))
            command.write(to: &writer)
        case .endTiering(let logStart):
            writer.write(UInt8(4))
            writer.write(logStart)
        }
        return writer.finishContiguous()
    }

    init?(decoding slice: ByteSlice) {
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
        default: return nil
        }
        guard reader.remaining == 0 else { return nil }
    }
}
