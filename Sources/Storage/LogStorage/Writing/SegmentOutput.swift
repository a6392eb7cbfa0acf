import Bytes
import KafkaProtocol
import Platform

/// Appends bytes to a segment's file; blocks.
protocol SegmentOutput: AnyObject {
    var file: File { get }
    var mode: SegmentWriteMode { get }

    func append(_ bytes: ByteSlice) throws(FileError)

    /// Writes the remaining bytes; returns those of the unfinished last block, if the output keeps
    /// them.
    func writeRest() throws(FileError) -> [UInt8]?
}

/// Writes through the page cache, with one system call and no copy of its own.
final class BufferedOutput: SegmentOutput {
    let file: File
    private let start: Int
    private var end: Int
    private var pieces: [ByteSlice] = []

    init(_ file: File, at position: Int) {
        self.file = file
        start = position
        end = position
    }

    var mode: SegmentWriteMode { .buffered }

    func append(_ bytes: ByteSlice) {
        pieces.append(bytes)
        end += bytes.count
    }

    func writeRest() throws(FileError) -> [UInt8]? {
        try file.write(gathering: pieces, at: start)
        file.startWriteBack(start..<end)
        return nil
    }
}

/// Writes whole blocks from an aligned buffer, as a file that bypasses the page cache needs.
///
/// The last block is padded with zeros, and rewritten with the next bytes. Any old bytes are
/// preceded by at least a batch header's length of zeros, at which every scan of the batches ends.
final class AlignedOutput: SegmentOutput {
    private static let block = FileSystem.directAlignment

    let file: File
    let mode: SegmentWriteMode
    private let start: Int
    private let fileSize: Int
    private let isDirect: Bool
    private let buffer = TransferBuffer()
    private let pacer: WritePacer?
    private let writeBytes: Int
    private var filled: Int
    /// The file position of the buffer's first byte; a multiple of the block size.
    private var bufferPosition: Int

    init(
        _ file: File,
        ofSize fileSize: Int,
        at position: Int,
        partialBlock: [UInt8],
        isDirect: Bool,
        pacer: WritePacer?
    ) {
        self.file = file
        self.fileSize = fileSize
        self.isDirect = isDirect
        self.pacer = pacer
        writeBytes = pacer == nil ? SegmentWriter.bufferBytes : WritePacer.writeBytes
        mode = fileSize > Self.padded(position) ? .reuse : .unbuffered
        start = position
        filled = partialBlock.count
        bufferPosition = position - partialBlock.count
        precondition(bufferPosition % Self.block == 0, "a partial block that is not the last")
        buffer.start.copyMemory(from: partialBlock, byteCount: partialBlock.count)
    }

    static func padded(_ count: Int) -> Int { (count + block - 1) / block * block }

    func append(_ bytes: ByteSlice) throws(FileError) {
        var done = 0
        while done < bytes.count, let source = bytes.start {
            let count = min(bytes.count - done, writeBytes - filled)
            (buffer.start + filled).copyMemory(from: source + done, byteCount: count)
            done += count
            filled += count
            guard filled == writeBytes else { continue }
            try write(filled)
            bufferPosition += filled
            filled = 0
        }
    }

    func writeRest() throws(FileError) -> [UInt8]? {
        let end = bufferPosition + filled
        let leastZeros = fileSize > Self.padded(end) ? RecordBatch.headerBytes : 0
        let count = Self.padded(filled + leastZeros)
        (buffer.start + filled).initializeMemory(
            as: UInt8.self,
            repeating: 0,
            count: count - filled
        )
        if count > 0, end > start { try write(count) }
        let whole = filled / Self.block * Self.block
        return Array(UnsafeRawBufferPointer(start: buffer.start + whole, count: filled - whole))
    }

    private func write(_ count: Int) throws(FileError) {
        if isDirect { try pacer?.willWrite(count, to: file) }
        try file.write(
            UnsafeRawBufferPointer(start: buffer.start, count: count),
            at: bufferPosition
        )
        guard !isDirect else { return }
        file.startWriteBack(bufferPosition..<bufferPosition + count)
        try pacer?.didWriteToCache(count, of: file)
    }
}
