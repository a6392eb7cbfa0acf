import Bytes
import Raft

/// Reads the fields of a body; nothing a peer sends can trap.
struct BodyReader {
    private var reader: ByteReader

    init(_ slice: ByteSlice) { reader = ByteReader(slice) }

    var remaining: Int { reader.remaining }

    mutating func byte() throws(FrameError) -> UInt8 {
        do { return try reader.read() } catch { throw .malformed(error) }
    }

    /// A base-128 number, low groups first.
    mutating func number() throws(FrameError) -> UInt64 {
        do { return try reader.readUnsignedVarlong() } catch { throw .malformed(error) }
    }

    /// The difference to a base, as ``BodyWriter`` writes it.
    mutating func number(near base: UInt64) throws(FrameError) -> UInt64 {
        let raw = try number()
        return base &+ ((raw >> 1) ^ (0 &- (raw & 1)))
    }

    /// Reads the number of elements that follow, each of which takes at least `size` bytes.
    mutating func count(ofSize size: Int) throws(FrameError) -> Int {
        let count = try number()
        guard count <= UInt64(remaining / size) else {
            throw .malformed(.invalidLength(Int64(clamping: count)))
        }
        return Int(count)
    }

    mutating func bytes(_ count: Int) throws(FrameError) -> ByteSlice {
        do { return try reader.readSlice(count) } catch { throw .malformed(error) }
    }

    mutating func rest() throws(FrameError) -> ByteSlice { try bytes(remaining) }

    /// Reads a length and that many bytes, without copying them.
    mutating func payload() throws(FrameError) -> RaftPayload {
        let found = try bytes(try count(ofSize: 1))
        return RaftPayload(owner: found.owner, start: found.start, count: found.count)
    }

    func end() throws(FrameError) {
        if remaining > 0 { throw .malformed(.trailingBytes(remaining)) }
    }
}

extension ByteWriter {
    /// A base-128 number, low groups first.
    mutating func write(number: UInt64) { writeUnsignedVarlong(number) }

    /// Writes the difference from `base` as a zigzag varint, which is short if the two are close.
    mutating func write(number: UInt64, near base: UInt64) {
        let difference = Int64(bitPattern: number &- base)
        writeUnsignedVarlong(UInt64(bitPattern: (difference << 1) ^ (difference >> 63)))
    }

    /// Writes a length and that many bytes; large payloads are not copied.
    mutating func write(_ payload: RaftPayload) {
        write(number: UInt64(payload.count))
        write(ByteSlice(owner: payload.owner, start: payload.start, count: payload.count))
    }
}
