import Bytes
import Platform

/// Splits a byte stream into handshake messages (greetings) and frames.
///
/// Each frame gets its own block, so that a payload retains no more memory than its frame. A frame
/// that is longer than the buffer is read directly into that block.
final class FrameReader {
    struct Frame {
        let kind: FrameHeader.Kind
        let body: ByteSlice
    }

    /// Enough for any greeting.
    static let greetingBufferBytes = 2048

    private let limit: Int
    private var buffer: ByteStorage
    private var start = 0
    private var end = 0
    /// Bytes that have arrived so far.
    private(set) var arrived: UInt64 = 0

    init(limit: Int, bufferBytes: Int) {
        precondition(
            bufferBytes >= Envelope.headerBytes + Envelope.maxContentBytes,
            "a buffer of \(bufferBytes) bytes"
        )
        self.limit = limit
        buffer = ByteStorage(capacity: bufferBytes)
    }

    /// Replaces the buffer by a larger one, and keeps what it holds.
    func grow(to bufferBytes: Int) {
        precondition(bufferBytes >= buffer.capacity, "\(buffer.capacity) grown to \(bufferBytes)")
        let larger = ByteStorage(capacity: bufferBytes)
        larger.start.copyMemory(from: buffer.start + start, byteCount: end - start)
        (buffer, start, end) = (larger, 0, end - start)
    }

    /// Returns the magic of the next greeting without consuming it.
    func nextMagic(from socket: Socket) async throws -> UInt64 {
        guard try await hold(Envelope.headerBytes, from: socket) else { throw GreetingError.ended }
        return held.loadBigEndian(at: 0, as: UInt64.self)
    }

    /// Reads a greeting with the given magic, and returns its content.
    func greeting(_ magic: UInt64, from socket: Socket) async throws -> ByteSlice {
        guard try await hold(Envelope.headerBytes, from: socket) else { throw GreetingError.ended }
        let length = try Envelope.contentLength(held, magic: magic)
        guard try await hold(Envelope.headerBytes + length, from: socket) else {
            throw GreetingError.ended
        }
        let content = held[Envelope.headerBytes..<Envelope.headerBytes + length].copied()
        try Envelope.check(held, content)
        consume(Envelope.headerBytes + length)
        return content
    }

    /// Reads the next frame and verifies its checksum; `nil` if the peer closed between frames.
    func frame(from socket: Socket) async throws -> Frame? {
        guard try await hold(FrameHeader.byteCount, from: socket) else {
            guard start == end else { throw FrameError.cutShort }
            return nil
        }
        let header = try FrameHeader(held, limit: limit)
        let length = header.bodyLength
        let body: ByteSlice
        if end - start >= FrameHeader.byteCount + length {
            body = held[FrameHeader.byteCount..<FrameHeader.byteCount + length].copied()
            consume(FrameHeader.byteCount + length)
        } else {
            consume(FrameHeader.byteCount)
            body = try await long(length, from: socket)
        }
        try header.check(body)
        return Frame(kind: header.kind, body: body)
    }

    /// Reads a body of which the buffer holds only the beginning.
    private func long(_ length: Int, from socket: Socket) async throws -> ByteSlice {
        // Untouched pages use no memory, so announcing a large frame and sending little costs
        // little.
        let block = ByteStorage(capacity: length)
        var filled = end - start
        block.start.copyMemory(from: buffer.start + start, byteCount: filled)
        consume(filled)
        while filled < length {
            let freeSpace = UnsafeMutableRawBufferPointer(
                start: block.start + filled,
                count: length - filled
            )
            let count = try await socket.read(into: freeSpace)
            guard count > 0 else { throw FrameError.cutShort }
            arrived += UInt64(count)
            filled += count
        }
        return block.slice(0..<length)
    }

    // MARK: The buffer

    private var held: ByteSlice { buffer.slice(start..<end) }

    private func consume(_ count: Int) {
        start += count
        if start == end { (start, end) = (0, 0) }
    }

    /// Reads until the buffer holds `count` bytes; returns false if the peer closes first.
    private func hold(_ count: Int, from socket: Socket) async throws -> Bool {
        while end - start < count {
            if start > 0 {
                buffer.start.copyMemory(from: buffer.start + start, byteCount: end - start)
                (start, end) = (0, end - start)
            }
            let freeSpace = UnsafeMutableRawBufferPointer(
                start: buffer.start + end,
                count: buffer.capacity - end
            )
            let read = try await socket.read(into: freeSpace)
            guard read > 0 else { return false }
            arrived += UInt64(read)
            end += read
        }
        return true
    }
}
