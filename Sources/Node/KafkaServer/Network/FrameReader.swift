import Bytes
import KafkaProtocol
import NodeCore
import Platform

/// Cuts a stream into Kafka frames: a 4-byte length, then that many bytes.
///
/// Small frames are copied out of the read buffer, so that a small batch kept in the tail cache
/// does not keep a whole buffer alive; a large frame is read straight into a block of its own size.
final class FrameReader {
    private static let bufferBytes = 32 << 10

    private let limit: Int
    private let accounting: Accounting?
    private var buffer: ByteStorage?
    private var start = 0
    private var end = 0

    /// The budget that large frames are charged to, and the loop that reads them.
    struct Accounting {
        let budget: MemoryBudget
        let loop: EventLoop
    }

    init(limit: Int, countedBy accounting: Accounting? = nil) {
        self.limit = limit
        self.accounting = accounting
    }

    /// The next frame without its length; `nil` once the peer has closed at a frame's end.
    func next(from socket: Socket) async throws -> ByteSlice? {
        while end - start < 4 {
            guard try await fill(from: socket) else {
                guard start == end else { throw FrameLengthError.cutShort }
                return nil
            }
        }
        guard let buffer else { preconditionFailure("bytes without a buffer") }
        let length = try FrameLength.check(buffer.slice(start..<end), limit: limit)
        guard 4 + length <= buffer.capacity else {
            start += 4
            return try await large(length, from: socket)
        }
        while end - start < 4 + length {
            guard try await fill(from: socket) else { throw FrameLengthError.cutShort }
        }
        defer { consume(4 + length) }
        return buffer.slice(start + 4..<start + 4 + length).copied()
    }

    /// Reads the stream's next bytes unframed, and none beyond `target`; 0 once the peer has closed.
    func read(
        into target: UnsafeMutableRawBufferPointer,
        from socket: Socket
    ) async throws(NetworkError) -> Int {
        guard let buffer, start < end else { return try await socket.read(into: target) }
        let count = min(target.count, end - start)
        target.copyMemory(from: UnsafeRawBufferPointer(start: buffer.start + start, count: count))
        consume(count)
        return count
    }

    /// Reads a frame that is too large for the buffer, which holds its beginning.
    private func large(_ length: Int, from socket: Socket) async throws -> ByteSlice {
        guard let buffer else { preconditionFailure("bytes without a buffer") }
        let arrival = ArrivalPool.Arrival(length: length)
        let pool = accounting?.budget.pool(for: length)
        let slowRequestTimer = accounting.map { SlowRequestTimer(arrival, socket, $0) }
        defer {
            slowRequestTimer?.end()
            pool?.end(arrival)
        }
        var frame = ByteStorage(capacity: pool?.firstCapacity(for: arrival) ?? length)
        var filled = end - start
        frame.start.copyMemory(from: buffer.start + start, byteCount: filled)
        consume(filled)
        var arrived = filled
        while filled < length {
            slowRequestTimer?.isHeldBack = true
            if let budget = accounting?.budget, budget.isExhausted {
                await budget.waitForCapacity()
            }
            let share = await pool?.received(arrived, of: arrival) ?? length
            slowRequestTimer?.isHeldBack = false
            if filled == frame.capacity {
                let larger = ByteStorage(capacity: min(length, 2 * filled))
                larger.start.copyMemory(from: frame.start, byteCount: filled)
                frame = larger
            }
            let freeSpace = UnsafeMutableRawBufferPointer(
                start: frame.start + filled,
                count: min(share, frame.capacity - filled)
            )
            do {
                arrived = try await socket.read(into: freeSpace)
            } catch {
                if slowRequestTimer?.isOver == true { throw SlowRequest() }
                throw error
            }
            guard arrived > 0 else { throw FrameLengthError.cutShort }
            filled += arrived
        }
        return frame.slice(0..<length)
    }

    /// Reads more into the buffer; false when the peer has closed.
    private func fill(from socket: Socket) async throws -> Bool {
        let buffer = buffer ?? ByteStorage(capacity: Self.bufferBytes)
        self.buffer = buffer
        if start > 0 {
            buffer.start.copyMemory(from: buffer.start + start, byteCount: end - start)
            end -= start
            start = 0
        }
        let freeSpace = UnsafeMutableRawBufferPointer(
            start: buffer.start + end,
            count: buffer.capacity - end
        )
        let n = try await socket.read(into: freeSpace)
        end += n
        return n > 0
    }

    private func consume(_ n: Int) {
        start += n
        precondition(start <= end, "\(start - end) more bytes are consumed than were read")
        if start == end {
            start = 0
            end = 0
        }
    }
}

/// Closes the connection of a request that arrives too slowly while others wait for memory.
private final class SlowRequestTimer {
    private static let nanoseconds = Nanoseconds.seconds(2)

    private let arrival: ArrivalPool.Arrival
    private let pool: ArrivalPool
    private let socket: Socket
    private let loop: EventLoop
    private var timer: LoopTimer?
    private var lastSeen = 0
    /// Whether the request itself waits for memory, which does not count against its client.
    var isHeldBack = false
    private var wasHeldBack = false
    private(set) var isOver = false

    init(_ arrival: ArrivalPool.Arrival, _ socket: Socket, _ accounting: FrameReader.Accounting) {
        self.arrival = arrival
        self.socket = socket
        pool = accounting.budget.pool(for: arrival.length)
        loop = accounting.loop
        arm()
    }

    private func arm() {
        timer = loop.schedule(in: Self.nanoseconds) { [weak self] in self?.look() }
    }

    private func look() {
        // A healthy client sends far more than this per interval.
        let hasStalled = arrival.bytes - lastSeen < 64 << 10 && !isHeldBack && !wasHeldBack
        (lastSeen, wasHeldBack) = (arrival.bytes, isHeldBack)
        guard hasStalled && pool.hasWaiting else { return arm() }
        isOver = true
        socket.close()
    }

    func end() { timer?.cancel() }
}
