import Bytes
import Raft
import RaftRuntime

/// Encodes and decodes frames.
///
/// | kind | body |
/// |---|---|
/// | messages | count n, then messages: ``MessageTag`` |
/// | heartbeat | sequence n, acknowledged n, incarnation n |
/// | snapshot chunk | 1 if it is the last, else 0; group n, index n, term n, content n, offset n; the bytes |
/// | snapshot response | 1 if refused, else 0; group n, index n, term n, content n, received n |
/// | receipt | bytes received on this connection, n |
/// | keep-alive | |
/// | call | operation, 1 byte; id n; the payload |
/// | response | 1 if refused, else 0; id n; the payload |
///
/// `n` is a base-128 number, low groups first.
enum FrameCodec {
    /// The size at which a frame of messages ends and the next one begins.
    ///
    /// Frames are kept small because a payload retains its whole frame, and a frame is delivered
    /// only once all of it has arrived.
    static let softBytes = 1 << 20

    /// Encodes a frame as one body, or as several for a very long list of messages.
    static func encode(_ frame: PeerFrame, _ body: (FrameHeader.Kind, ByteRope) -> Void) {
        switch frame {
        case .messages(let messages): encode(messages, body)
        case .beat(let heartbeat): body(.heartbeat, encode(heartbeat))
        case .snapshotChunk(let chunk): body(.snapshotChunk, encode(chunk))
        case .snapshotAnswer(let response): body(.snapshotResponse, encode(response))
        case .call(let call):
            body(.call, encode(call.operation, call.id, call.payload))
        case .answer(let response):
            let first: UInt8 = response.isRefused ? 1 : 0
            body(.response, encode(first, response.id, ByteRope(response.payload)))
        }
    }

    /// The capacity for a turn's messages under light load, so that the buffer seldom grows.
    private static let usualBytes = 1 << 10
    /// The length of a 64-bit number in base 128.
    private static let longestNumber = 10

    private static func encode(
        _ messages: [GroupMessage],
        _ body: (FrameHeader.Kind, ByteRope) -> Void
    ) {
        var next = 0
        repeat {
            let first = next
            var writer = MessageWriter(capacity: usualBytes)
            while next < messages.count && writer.count < softBytes {
                writer.write(messages[next])
                next += 1
            }
            let copied = min(writer.count, ByteWriter.spliceThreshold)
            var head = ByteWriter(capacity: longestNumber + copied)
            head.write(number: UInt64(next - first))
            head.write(writer.finish())
            body(.messages, head.finish())
        } while next < messages.count
    }

    private static func encode(_ heartbeat: NodeHeartbeat) -> ByteRope {
        var writer = ByteWriter(capacity: 64)
        writer.write(number: heartbeat.sequence)
        writer.write(number: heartbeat.acknowledged)
        writer.write(number: heartbeat.incarnation)
        return writer.finish()
    }

    private static func encode(_ chunk: SnapshotChunk) -> ByteRope {
        var writer = ByteWriter(capacity: 64)
        writer.write(UInt8(chunk.isLast ? 1 : 0))
        writer.write(number: chunk.group)
        writer.write(number: chunk.index.rawValue)
        writer.write(number: chunk.term.rawValue)
        writer.write(number: chunk.content)
        writer.write(number: chunk.offset)
        writer.write(chunk.bytes)
        return writer.finish()
    }

    private static func encode(_ response: SnapshotResponse) -> ByteRope {
        var writer = ByteWriter(capacity: 64)
        writer.write(UInt8(response.isRefused ? 1 : 0))
        writer.write(number: response.group)
        writer.write(number: response.index.rawValue)
        writer.write(number: response.term.rawValue)
        writer.write(number: response.content)
        writer.write(number: response.received)
        return writer.finish()
    }

    private static func encode(_ first: UInt8, _ id: UInt64, _ payload: ByteRope) -> ByteRope {
        var writer = ByteWriter(capacity: 64)
        writer.write(first)
        writer.write(number: id)
        writer.write(payload)
        return writer.finish()
    }

    /// Decodes a body whose checksum was verified; returns `nil` for receipts and keep-alives.
    static func decode(
        _ kind: FrameHeader.Kind,
        _ body: ByteSlice
    ) throws(FrameError) -> PeerFrame? {
        switch kind {
        case .messages: return .messages(try MessageReader.read(body))
        case .heartbeat:
            var reader = BodyReader(body)
            let heartbeat = NodeHeartbeat(
                sequence: try reader.number(),
                acknowledged: try reader.number(),
                incarnation: try reader.number()
            )
            try reader.end()
            return .heartbeat(heartbeat)
        case .snapshotChunk: return .snapshotChunk(try snapshotChunk(body))
        case .snapshotResponse: return .snapshotResponse(try snapshotResponse(body))
        case .call:
            var reader = BodyReader(body)
            let operation = try reader.byte()
            let id = try reader.number()
            return .call(PeerCall(id: id, operation: operation, payload: try reader.rest()))
        case .response:
            var reader = BodyReader(body)
            let isRefused = try flag(&reader)
            let id = try reader.number()
            return .response(PeerResponse(id: id, isRefused: isRefused, payload: try reader.rest()))
        case .receipt, .keepAlive: return nil
        }
    }

    private static func snapshotChunk(_ body: ByteSlice) throws(FrameError) -> SnapshotChunk {
        var reader = BodyReader(body)
        let isLast = try flag(&reader)
        return SnapshotChunk(
            group: try reader.number(),
            index: LogIndex(try reader.number()),
            term: Term(try reader.number()),
            content: try reader.number(),
            offset: try reader.number(),
            bytes: try reader.rest(),
            isLast: isLast
        )
    }

    private static func snapshotResponse(_ body: ByteSlice) throws(FrameError) -> SnapshotResponse {
        var reader = BodyReader(body)
        let isRefused = try flag(&reader)
        let response = SnapshotResponse(
            group: try reader.number(),
            index: LogIndex(try reader.number()),
            term: Term(try reader.number()),
            content: try reader.number(),
            received: try reader.number(),
            isRefused: isRefused
        )
        try reader.end()
        return response
    }

    private static func flag(_ reader: inout BodyReader) throws(FrameError) -> Bool {
        let byte = try reader.byte()
        guard byte <= 1 else { throw .malformed(.invalidLength(Int64(byte))) }
        return byte == 1
    }

    // MARK: The transport's own frames

    static func receipt(_ received: UInt64) -> ByteRope {
        var writer = ByteWriter(capacity: 64)
        writer.write(number: received)
        return framed(.receipt, writer.finish())
    }

    static func readReceipt(_ body: ByteSlice) throws(FrameError) -> UInt64 {
        var reader = BodyReader(body)
        let received = try reader.number()
        try reader.end()
        return received
    }

    static func framed(_ kind: FrameHeader.Kind, _ body: ByteRope) -> ByteRope {
        var writer = ByteWriter(capacity: 64)
        FrameHeader(kind: kind, body: body).write(to: &writer)
        writer.write(body)
        return writer.finish()
    }
}
