import Bytes
import KafkaProtocol
import Platform

/// Takes bytes to the end of a segment's file; blocks.
protocol SegmentOutput: AnyObject {
    var file: File { get }
    var mode: SegmentWriteMode { get }

    func append(_ bytes: ByteSlice) throws(FileError)

    /// Writes what is left; returns the bytes of the unfinished last block, if it has them.
    func writeRest() throws(FileError) -> [UInt8]?

    func sync(_ scope: SyncScope) throws(FileError)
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
        return nil
    }

    func sync(_ scope: SyncScope) throws(FileError) {
        #if CHRONIK_PLANT
        if PlantedMistake.inForce == .bufferedNotSynced { return }
        #endif
        try scope.sync(file)
        // Most consumers read these batches from memory, so the pages would only displace others.
        let unit = PageCache.unitBytes
        file.dropCache((start - start % unit)..<(end - end % unit))
    }
}

/// Writes past the page cache, from a buffer that is aligned for it.
///
/// The last block is padded with zeros, and written again with what follows. Before old bytes there
/// are at least as many zeros as a batch's header has bytes, where every walk over the batches ends.
final class AlignedOutput: SegmentOutput {
    private static let block = FileSystem.directAlignment

    let file: File
    let mode: SegmentWriteMode
    private let start: Int
    private let fileSize: Int
    private let buffer = TransferBuffer()
    private let pacer: FlushPacer?
    private let writeBytes: Int
    private var filled: Int
    /// Where the buffer's first byte belongs in the file; a multiple of the block.
    private var bufferPosition: Int

    init(
        _ file: File,
        ofSize fileSize: Int,
        at position: Int,
        partialBlock: [UInt8],
        pacer: FlushPacer?
    ) {
        self.file = file
        self.fileSize = fileSize
        self.pacer = pacer
        writeBytes = pacer == nil ? SegmentWriter.bufferBytes : FlushPacer.writeBytes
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

    func sync(_ scope: SyncScope) throws(FileError) { try scope.sync(file) }

    private func write(_ count: Int) throws(FileError) {
        try pacer?.willWrite(count, to: file)
        try file.write(
            UnsafeRawBufferPointer(start: buffer.start, count: count),
            at: bufferPosition
        )
    }
}
