import Bytes
import KafkaMessages

/// The bytes of a response: length, header, body.
package enum ResponseFrame {
    /// Encodes a response in at most `limit` bytes of memory, however large the message is.
    ///
    /// `onErrors` gets the message's error codes, if it has any.
    package static func encode<M: KafkaMessage>(
        _ message: M,
        version: Int16,
        headerVersion: Int16,
        correlationID: Int32,
        copiedBytes: Int = 0,
        limit: Int = .max,
        onErrors: ([Int16]) -> Void
    ) -> RequestOutcome {
        let limit = min(limit, Int(Int32.max))
        let capacity = min(256 + copiedBytes, limit)
        var writer = begin(correlationID: correlationID, capacity: capacity, limit: limit)
        // Response header v1 ends in an empty set of tagged fields.
        if headerVersion >= 1 { writer.writeUnsignedVarint(0) }
        do {
            try message.encode(into: &writer, version: version)
        } catch {
            return .close("\(M.name) v\(version) cannot be encoded: \(error)")
        }
        if let codes = writer.errorCodes { onErrors(codes) }
        return finish(writer, limit: limit)
    }

    /// Writes a frame's length and header; ``finish(_:limit:)`` completes the frame.
    static func begin(correlationID: Int32, capacity: Int = 256, limit: Int) -> ByteWriter {
        var writer = ByteWriter(capacity: capacity, limit: limit)
        writer.write(Int32(0))
        writer.write(correlationID)
        return writer
    }

    static func finish(_ writer: consuming ByteWriter, limit: Int) -> RequestOutcome {
        guard !writer.exceedsLimit else {
            return .close(
                "a response of more than \(limit) bytes; ask for less at a time, or raise memory.bytes"
            )
        }
        return .response(writer.finishLengthPrefixed())
    }
}
