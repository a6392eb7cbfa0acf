import Bytes
import KafkaMessages
import KafkaProtocol

/// A request version that Kafka 4.0 removed and clients in use still send.
///
/// It gets `UNSUPPORTED_VERSION` in that version's layout, which the generated messages lack. All
/// but DescribeAcls list topics and their partitions, and have an error per partition.
struct RetiredVersion {
    private enum Field {
        case fixed(bytes: Int)
        case string
        case bytes
    }

    private let api: APIKey
    private let version: Int16

    /// `nil` for a version whose layout is not known here.
    init?(of api: APIKey, _ version: Int16) {
        switch (api, version) {
        case (.produce, 0...2), (.fetch, 0...3), (.offsetCommit, 0...1), (.offsetFetch, 0),
            (.offsetForLeaderEpoch, 0...1), (.describeAcls, 0):
            (self.api, self.version) = (api, version)
        default: return nil
        }
    }

    /// Reads the request's body and writes the response's.
    ///
    /// - Returns: False if the request takes no response: a produce with acks=0.
    func refuse(
        _ reader: inout ByteReader,
        into writer: inout ByteWriter
    ) throws(MalformedBytes) -> Bool {
        let noThrottle = Int32(0)
        if api == .describeAcls {
            writer.write(noThrottle)
            writer.write(ErrorCode.unsupportedVersion.rawValue)
            writer.writeNullString(flexible: false)
            writer.writeCount(0, flexible: false)
            return true
        }
        if api == .produce, try reader.readInt16() == 0 { return false }
        try Self.skip(fieldsBeforeTopics, &reader)
        if api == .fetch && version >= 1 { writer.write(noThrottle) }
        let partitionFields = fieldsAfterPartition
        for _ in 0..<(try Self.copyCount(&reader, &writer)) {
            let length = try reader.readInt16()
            writer.write(length)
            writer.write(try reader.readSlice(Int(length)))
            for _ in 0..<(try Self.copyCount(&reader, &writer)) {
                writeRefusal(of: try reader.readInt32(), into: &writer)
                try Self.skip(partitionFields, &reader)
            }
        }
        if api == .produce && version >= 1 { writer.write(noThrottle) }
        return true
    }

    private var fieldsBeforeTopics: [Field] {
        switch api {
        // The timeout, after acks.
        case .produce: [.fixed(bytes: 4)]
        // Replica id, max wait and min bytes; from version 3, max bytes.
        case .fetch: [.fixed(bytes: version >= 3 ? 16 : 12)]
        // The group; from version 1 generation and member.
        case .offsetCommit: version >= 1 ? [.string, .fixed(bytes: 4), .string] : [.string]
        case .offsetFetch: [.string]
        default: []
        }
    }

    private var fieldsAfterPartition: [Field] {
        switch api {
        case .produce: [.bytes]
        // Offset and max bytes.
        case .fetch: [.fixed(bytes: 12)]
        // The offset, in version 1 a timestamp, and metadata.
        case .offsetCommit: [.fixed(bytes: version >= 1 ? 16 : 8), .string]
        case .offsetForLeaderEpoch: [.fixed(bytes: 4)]
        default: []
        }
    }

    private func writeRefusal(of partition: Int32, into writer: inout ByteWriter) {
        let (error, unknown) = (ErrorCode.unsupportedVersion.rawValue, Int64(-1))
        if api == .offsetForLeaderEpoch { writer.write(error) }
        writer.write(partition)
        switch api {
        case .produce:
            // Then the base offset; from version 2 the append time.
            writer.write(error)
            writer.write(unknown)
            if version >= 2 { writer.write(unknown) }
        case .fetch:
            // Then the high watermark, and no records.
            writer.write(error)
            writer.write(unknown)
            writer.write(Int32(0))
        case .offsetFetch:
            // After the offset and empty metadata.
            writer.write(unknown)
            writer.write(Int16(0))
            writer.write(error)
        case .offsetForLeaderEpoch:
            // From version 1 the epoch, then the end offset.
            if version >= 1 { writer.write(Int32(-1)) }
            writer.write(unknown)
        default: writer.write(error)
        }
    }

    private static func copyCount(
        _ reader: inout ByteReader,
        _ writer: inout ByteWriter
    ) throws(MalformedBytes) -> Int {
        let count =
            try reader.readCount(flexible: false, elementBytes: 4, nullable: true, field: "list")
            ?? 0
        writer.writeCount(count, flexible: false)
        return count
    }

    private static func skip(_ fields: [Field], _ reader: inout ByteReader) throws(MalformedBytes) {
        for field in fields {
            let length: Int
            switch field {
            case .fixed(let bytes): length = bytes
            case .string: length = Int(try reader.readInt16())
            case .bytes: length = Int(try reader.readInt32())
            }
            // -1 is null.
            if length != -1 { try reader.skip(length) }
        }
    }
}
