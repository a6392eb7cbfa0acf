import Bytes
import Platform

/// A window of a file in memory, which moves towards the file's end.
///
/// It is as large as one read or the largest batch, whichever is more. A block that a slice still
/// refers to is replaced, never overwritten.
struct FileWindow: ~Copyable {
    private static let readBytes = 1 << 20

    let file: File
    let size: Int
    private var block: ByteStorage
    private var start = 0
    private var count = 0

    init(_ file: File) throws(FileError) {
        self.file = file
        size = try file.size()
        block = AlignedBlock.make(min(Self.readBytes, max(size, WALBlock.size)))
    }

    /// `length` bytes at `offset`; `nil` when the file ends before.
    mutating func bytes(at offset: Int, _ length: Int) throws(FileError) -> UnsafeRawPointer? {
        guard try load(offset, length) else { return nil }
        return UnsafeRawPointer(block.start + (offset - start))
    }

    /// The bytes that ``bytes(at:_:)`` has just returned, as a slice that keeps them alive.
    func slice(at offset: Int, _ length: Int) -> ByteSlice {
        block.slice(offset - start..<offset - start + length)
    }

    private mutating func load(_ offset: Int, _ length: Int) throws(FileError) -> Bool {
        guard offset <= size - length else { return false }
        if offset >= start && offset + length <= start + count { return true }
        let from = WALBlock.roundedDown(offset)
        let wanted = WALBlock.roundedUp(offset + length - from)
        let held = from >= start ? WALBlock.roundedDown(max(0, start + count - from)) : 0
        move(to: from, keeping: held, capacity: wanted)
        // Read at most one block past the end of the file; direct reads are whole blocks.
        let upTo = min(
            max(wanted, held + Self.readBytes),
            block.capacity,
            WALBlock.roundedUp(size - from)
        )
        count += try file.read(
            into: UnsafeMutableRawBufferPointer(start: block.start + held, count: upTo - held),
            at: from + held
        )
        return offset + length <= start + count
    }

    /// Moves the window to `offset`, and keeps the bytes from there on that were already read.
    private mutating func move(to offset: Int, keeping held: Int, capacity: Int) {
        let isUsable = capacity <= block.capacity && isKnownUniquelyReferenced(&block)
        let least = min(Self.readBytes, max(size, WALBlock.size))
        let next = isUsable ? block : AlignedBlock.make(max(capacity, least))
        if held > 0 { next.start.copyMemory(from: block.start + (offset - start), byteCount: held) }
        (block, start, count) = (next, offset, held)
    }
}
