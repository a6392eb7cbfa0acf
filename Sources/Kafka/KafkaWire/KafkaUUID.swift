import Bytes

/// An id of 128 bits, as Kafka names topics and directories.
package struct KafkaUUID: Hashable, Sendable, CustomStringConvertible {
    package var high: UInt64
    package var low: UInt64

    package static let zero = KafkaUUID(high: 0, low: 0)

    package init(high: UInt64, low: UInt64) {
        self.high = high
        self.low = low
    }

    /// A random one: version 4 of RFC 9562.
    package init(from generator: inout some RandomNumberGenerator) {
        high = generator.next() & ~0xf000 | 0x4000
        low = generator.next() & ~(0b11 << 62) | 0b10 << 62
    }

    /// Reads what ``description`` gives; `nil` for any other text.
    package init?(_ text: String) {
        guard let bytes = Base64.url.decode(Array(text.utf8)), bytes.count == 16 else { return nil }
        high = bytes[..<8].reduce(0) { $0 << 8 | UInt64($1) }
        low = bytes[8...].reduce(0) { $0 << 8 | UInt64($1) }
    }

    /// Base64 without padding, in the alphabet of URLs: 22 characters.
    package var description: String {
        withUnsafeBytes(of: (high.bigEndian, low.bigEndian)) { Base64.url.encode(Array($0)) }
    }
}

extension ByteReader {
    package mutating func readUUID() throws(MalformedBytes) -> KafkaUUID {
        KafkaUUID(high: try read(), low: try read())
    }
}

extension ByteWriter {
    package mutating func write(_ id: KafkaUUID) {
        write(id.high)
        write(id.low)
    }
}

extension KafkaUUID: BinaryCodable {
    package static let layout = Layout<Self>(minimumSize: 16) { id, writer in
        writer.write(id)
    } read: { (reader) throws(MalformedBytes) in
        try reader.readUUID()
    }
}
