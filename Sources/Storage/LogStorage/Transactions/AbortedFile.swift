import Bytes
import KafkaProtocol
import Platform

/// A checkpoint's reference to the file of one full chunk of the ``AbortedIndex``.
///
/// The file is `<last marker's offset, 20 digits>.aborted`, beside the segments. It is part of the
/// checkpoint: synced before it, read with it, and damage to it is damage to the checkpoint.
///
///     per entry: producer id i64, first offset i64, marker offset i64
struct AbortedFile: Sendable, Hashable {
    static let suffix = ".aborted"
    static let byteCount = AbortedIndex.chunkEntries * entryBytes
    private static let entryBytes = 24

    let lastMarker: Offset
    /// CRC-32C of the whole file.
    let checksum: UInt32

    init(lastMarker: Offset, checksum: UInt32) {
        self.lastMarker = lastMarker
        self.checksum = checksum
    }

    init(holding entries: [AbortedTransaction]) {
        lastMarker = entries.last?.markerOffset ?? .zero
        checksum = Self.encoded(entries).withUnsafeBytes { CRC32C.checksum($0) }
    }

    func path(in directory: SegmentDirectory) -> String {
        directory.stem(of: lastMarker) + Self.suffix
    }

    static func isName(_ name: String) -> Bool {
        name.hasSuffix(suffix) && name.utf8.count == 20 + suffix.utf8.count
            && UInt64(name.dropLast(suffix.count)) != nil
    }

    static func encoded(_ entries: [AbortedTransaction]) -> ByteSlice {
        var out = ByteWriter(capacity: max(1, entries.count * entryBytes))
        for entry in entries { entry.write(to: &out) }
        return out.finishContiguous()
    }

    /// `nil` unless the bytes are what this refers to.
    func chunk(from bytes: ByteSlice) -> AbortedIndex.Chunk? {
        guard bytes.count == Self.byteCount else { return nil }
        var reader = ByteReader(bytes)
        var entries: [AbortedTransaction] = []
        while let entry = try? AbortedTransaction(from: &reader) { entries.append(entry) }
        let chunk = AbortedIndex.Chunk(entries)
        return chunk.file == self ? chunk : nil
    }

    /// - Throws: `FileError`, or ``LogDamage`` if the file is missing, unreadable or changed.
    func read(in directory: SegmentDirectory) throws -> AbortedIndex.Chunk {
        let path = path(in: directory)
        var file = try UncachedFile(path, expectedSize: Self.byteCount, directory.files)
        guard let chunk = try file.bytes(at: 0, count: file.size).flatMap(chunk(from:)) else {
            throw LogDamage(
                path: path,
                failure: "the checkpoint's list of aborted transactions is damaged or missing"
            )
        }
        return chunk
    }
}

extension AbortedIndex {
    var files: [AbortedFile] { chunks.map(\.file) }

    /// Writes the chunks that `stored` lacks, durably as far as the scope goes; blocks.
    func writeFiles(
        in directory: SegmentDirectory,
        beyond stored: AbortedIndex = AbortedIndex(),
        _ scope: SyncScope = .file
    ) throws(FileError) {
        let end = stored.chunks.last?.file.lastMarker ?? .zero
        let new = chunks[chunks.firstPosition { $0.file.lastMarker > end }...]
        for chunk in new {
            let file = try directory.files.open(chunk.file.path(in: directory), .replace)
            try file.write(AbortedFile.encoded(chunk.entries), at: 0)
            try scope.sync(file)
        }
        if !new.isEmpty { try scope.syncDirectory(directory.path, directory.files) }
    }
}

extension AbortedTransaction {
    func write(to out: inout ByteWriter) {
        out.write(producerID)
        out.write(firstOffset.rawValue)
        out.write(markerOffset.rawValue)
    }

    init(from reader: inout ByteReader) throws(MalformedBytes) {
        producerID = try reader.read()
        firstOffset = Offset(try reader.read())
        markerOffset = Offset(try reader.read())
    }
}
