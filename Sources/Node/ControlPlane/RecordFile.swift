import Bytes
import Platform

/// A file with one small record; every method blocks.
///
/// It has two copies, each preceded by its length and CRC-32C. They are overwritten in place, one
/// after the other, so that neither a full disk, a torn write nor one bad sector loses the record.
package struct RecordFile: Sendable {
    package let path: String
    private let slotBytes: Int
    private let files: FileSystem

    package init(_ path: String, slotBytes: Int, files: FileSystem) {
        self.path = path
        self.slotBytes = slotBytes
        self.files = files
    }

    /// `nil` if the file is missing, or both copies are damaged.
    package func read() throws(FileError) -> ByteSlice? {
        let copies = try copies()
        return copies.first ?? copies.second
    }

    /// Returns once both copies are durable.
    package func write(_ body: ByteSlice) throws(FileError) {
        var writer = ByteWriter(capacity: body.count + 8)
        writer.write(UInt32(body.count))
        writer.write(body.withUnsafeBytes { CRC32C.checksum($0) })
        writer.write(body)
        let slot = writer.finishContiguous()
        // A longer copy would overwrite the other, and an empty one reads as damaged.
        precondition(
            !body.isEmpty && slot.count <= slotBytes,
            "a record of \(body.count) bytes for slots of \(slotBytes) in \(path)"
        )
        let (first, second) = try copies()
        guard first != nil || second != nil else {
            let padded = slot.array + [UInt8](repeating: 0, count: slotBytes - slot.count)
            return try files.replaceAtomically(path, with: ByteSlice(padded + padded))
        }
        let file = try files.open(path, .readWrite)
        // If only one copy is intact, it is overwritten last.
        for offset in first == nil ? [0, slotBytes] : [slotBytes, 0] {
            try slot.withUnsafeBytes { (bytes) throws(FileError) in
                try file.write(bytes, at: offset)
            }
            try file.sync()
        }
    }

    private func copies() throws(FileError) -> (first: ByteSlice?, second: ByteSlice?) {
        guard files.exists(path) else { return (nil, nil) }
        do {
            let bytes = try files.readAll(path, limit: 16 * slotBytes)
            return (Self.record(in: bytes), Self.record(in: bytes.dropFirst(slotBytes)))
        } catch {
            guard error.reason == .tooLarge else { throw error }
            return (nil, nil)
        }
    }

    private static func record(in slot: ByteSlice) -> ByteSlice? {
        var reader = ByteReader(slot)
        // Zeros would look like a valid empty record.
        guard let length = try? reader.readUInt32(), length > 0,
            let checksum = try? reader.readUInt32(), let body = try? reader.readSlice(Int(length)),
            checksum == body.withUnsafeBytes({ CRC32C.checksum($0) })
        else { return nil }
        return body
    }
}
