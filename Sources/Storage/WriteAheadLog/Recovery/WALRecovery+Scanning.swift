package import Bytes
import Platform

extension WALRecovery {
    /// Reads arbitrary bytes as recovery reads a file.
    ///
    /// It is meant for fuzzing: it never traps, and yields only records with correct CRCs.
    package static func scan(_ bytes: ByteSlice, onRecord: RecordHandler) {
        do {
            guard case .scanner(var scanner) = try BatchScanner.open(BytesAsFile(bytes)) else {
                return
            }
            var offset = WALBlock.size
            while let batch = try scanner.intactBatch(at: offset) {
                try scanner.forEachRecord(of: batch, path: "", onRecord)
                offset += batch.paddedLength
            }
            _ = try scanner.nextHeader(from: 0, atOrBehind: offset)
        } catch {
            return
        }
    }
}

/// A file whose content is in memory.
private final class BytesAsFile: File, @unchecked Sendable {
    // Unchecked: immutable.
    private let bytes: ByteSlice

    init(_ bytes: ByteSlice) {
        self.bytes = bytes
        super.init(path: "")
    }

    override func size() throws(FileError) -> Int { bytes.count }

    override func read(
        into buffer: UnsafeMutableRawBufferPointer,
        at offset: Int
    ) throws(FileError) -> Int {
        let part = bytes.dropFirst(offset).prefix(buffer.count)
        part.withUnsafeBytes { buffer.copyMemory(from: $0) }
        return part.count
    }
}
