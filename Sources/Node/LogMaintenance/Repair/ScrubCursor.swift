import Bytes
import KafkaProtocol
import NodeCore
import Platform

/// How far the scrubber has come: the file `scrub-progress` in the data directory.
///
/// It lets a node that restarts often finish its passes. It is not synced: without it, or with a
/// damaged one, a new pass is scheduled and nothing else is lost.
///
/// Layout, integers most significant byte first:
///
///     version u8 (1) | pass start i64 | is finished u8 | group u64 | offset i64 | CRC-32C u32
struct ScrubCursor: Sendable, Equatable {
    static let fileName = DirectoryLayout.scrubProgressName
    private static let byteCount = 30

    struct Position: Sendable, Equatable {
        var groupID: UInt64 = 0
        var offset = Offset.zero
    }

    /// When the latest pass began.
    var passStart: WallTime
    /// The next position to scrub; `nil` once the pass is finished.
    var position: Position?

    init(passStart: WallTime, position: Position?) {
        self.passStart = passStart
        self.position = position
    }

    /// `nil` when the file is missing or damaged; blocks.
    static func read(from directory: String, _ files: FileSystem) -> ScrubCursor? {
        try? ScrubCursor(decoding: files.readAll(directory + "/" + fileName, limit: byteCount))
    }

    /// Blocks.
    func write(to directory: String, _ files: FileSystem) throws(FileError) {
        let file = try files.open(directory + "/" + Self.fileName, .create)
        try encoded().withUnsafeBytes { (buffer) throws(FileError) in try file.write(buffer, at: 0)
        }
        if try file.size() > Self.byteCount { try file.truncate(to: Self.byteCount) }
    }

    private func encoded() -> ByteSlice {
        var writer = ByteWriter(capacity: Self.byteCount)
        writer.write(UInt8(1))
        writer.write(passStart.rawValue)
        writer.write(UInt8(position == nil ? 1 : 0))
        writer.write(position?.groupID ?? 0)
        writer.write(position?.offset.rawValue ?? 0)
        writer.write(UInt32(0))
        let bytes = writer.finishContiguous()
        bytes.patchBigEndian(Self.checksum(of: bytes), at: Self.byteCount - 4)
        return bytes
    }

    private init(decoding bytes: ByteSlice) throws(MalformedBytes) {
        var reader = ByteReader(bytes)
        let version: UInt8 = try reader.read()
        guard version == 1 else { throw .unsupportedVersion(Int16(version)) }
        passStart = WallTime(try reader.read())
        let isFinished = try reader.read(UInt8.self) == 1
        let next = Position(groupID: try reader.read(), offset: Offset(try reader.read()))
        position = isFinished ? nil : next
        guard try reader.readUInt32() == Self.checksum(of: bytes) else {
            throw .invalidLength(Int64(bytes.count))
        }
    }

    private static func checksum(of bytes: ByteSlice) -> UInt32 {
        bytes.prefix(byteCount - 4).withUnsafeBytes { CRC32C.checksum($0) }
    }
}
