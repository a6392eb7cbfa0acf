import Bytes
import NodeCore
import Platform

/// The responses of one connection that are not yet written to its socket, and their memory.
///
/// The writer takes everything that is queued and sends it in chunks, so that progress is visible.
/// The memory is released only after the last chunk, because pieces share their blocks.
struct OutputQueue {
    /// A client that reads less than one chunk within ``Connection``'s stall timeout has stalled.
    static let chunkBytes = 256 << 10
    /// The fixed memory cost of a response: its block and its bookkeeping.
    private static let overheadBytes = 320
    /// Smaller totals are not charged, so that small responses avoid a counter that all loops
    /// share.
    private static let leastCharge = 4 << 10

    private let budget: MemoryBudget
    /// The responses that are next to be sent.
    private(set) var queued = ByteRope()
    private var queuedBytes = 0
    private var takenBytes = 0
    private var charged = 0
    private var isDiscarding = false
    /// The memory of all responses: waiting for their turn, queued, or being written.
    private(set) var bytes = 0

    init(countedBy budget: MemoryBudget) { self.budget = budget }

    var isEmpty: Bool { queued.isEmpty }
    var isCharged: Bool { charged > 0 }
    var isBeingWritten: Bool { takenBytes > 0 }

    /// Counts a complete response; ``append(_:)`` follows once all earlier responses are complete.
    mutating func reserve(_ response: ByteRope) { bytes += Self.memory(of: response) }

    mutating func append(_ response: ByteRope) {
        guard !isDiscarding else {
            bytes -= Self.memory(of: response)
            return
        }
        queuedBytes += Self.memory(of: response)
        queued.append(response)
    }

    /// Records that the first `count` bytes of ``queued`` were written to the socket.
    mutating func wrote(_ count: Int) {
        queued = queued.remainder(after: count)
        guard queued.isEmpty else { return }
        bytes -= queuedBytes
        queuedBytes = 0
    }

    /// Everything queued, for the writer, which calls ``releaseTaken()`` when it is done.
    mutating func take() -> RopeChunks {
        defer { (queued, queuedBytes) = (ByteRope(), 0) }
        takenBytes += queuedBytes
        return RopeChunks(queued, size: Self.chunkBytes)
    }

    mutating func releaseTaken() {
        bytes -= takenBytes
        takenBytes = 0
    }

    /// The socket is closed: drops what is queued and what is appended later.
    mutating func discard() {
        isDiscarding = true
        _ = take()
        releaseTaken()
    }

    /// Brings the node's budget up to date with the changes since the last call.
    mutating func updateBudget() {
        precondition(
            bytes >= queuedBytes + takenBytes,
            "\(queuedBytes) bytes are queued and \(takenBytes) being written, of \(bytes) in all"
        )
        let due = bytes < Self.leastCharge ? 0 : bytes
        guard due != charged else { return }
        budget.addResponses(due - charged)
        charged = due
    }

    private static func memory(of response: ByteRope) -> Int {
        response.residentBytes + overheadBytes
    }
}

/// A rope cut into ropes of at most `size` bytes, without a copy.
struct RopeChunks: Sequence, IteratorProtocol {
    private let rope: ByteRope
    private let size: Int
    private var index = 0
    /// The bytes of the piece at `index` that earlier chunks contain.
    private var offset = 0

    init(_ rope: ByteRope, size: Int) {
        self.rope = rope
        self.size = size
    }

    mutating func next() -> ByteRope? {
        guard index < rope.pieces.count else { return nil }
        guard rope.count > size else {
            index = rope.pieces.count
            return rope
        }
        var chunk = ByteRope()
        while chunk.count < size, index < rope.pieces.count {
            let most = offset + size - chunk.count
            let length: Int
            switch rope.pieces[index] {
            case .bytes(let slice):
                length = slice.count
                chunk.append(slice[offset..<Swift.min(length, most)])
            case .file(let region):
                length = region.count
                chunk.append(
                    ByteRope.FileRegion(
                        file: region.file,
                        offset: region.offset + offset,
                        count: Swift.min(length, most) - offset
                    )
                )
            }
            (index, offset) = length <= most ? (index + 1, 0) : (index, most)
        }
        return chunk
    }
}
