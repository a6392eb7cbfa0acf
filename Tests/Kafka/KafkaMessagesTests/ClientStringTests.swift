import Bytes
import KafkaMessages
import TestSupport
import Testing

struct ClientStringTests {
    /// Pairs that Unicode calls equivalent, bytes that are not UTF-8, and the escapes themselves.
    private static let samples: [[UInt8]] =
        [
            "", "caf\u{e9}", "cafe\u{301}", "K", "\u{212a}", "\u{c5}", "\u{212b}", "\u{ac00}",
            "\u{1100}\u{1161}", "\u{ac01}", "\u{ac00}\u{11a8}", "\u{8c48}", "\u{f900}", ";",
            "\u{37e}", "q\u{307}\u{323}", "q\u{323}\u{307}", "\u{304c}", "\u{304b}\u{3099}",
            "\u{fffd}", "\u{f7ff}", "\u{f741}", "A", "\u{1f600}", "\0",
        ].map { (text: String) in Array(text.utf8) }
        + [
            [0xff], [0xfe], [0xc3], [0xc3, 0x28], [0xc0, 0x80], [0xed, 0xa0, 0x80], [0xe2, 0x82],
        ]

    private func decode(_ bytes: [UInt8]) throws -> String {
        var writer = ByteWriter()
        writer.write(Int16(bytes.count))
        writer.write(ByteSlice(bytes))
        var reader = ByteReader(writer.finishContiguous())
        return try reader.readString(flexible: false, field: "sample")
    }

    private func encode(_ text: String) throws -> [UInt8] {
        var writer = ByteWriter()
        try writer.writeString(text, flexible: false)
        var reader = ByteReader(writer.finishContiguous())
        let length = Int(try reader.readInt16())
        expectEqual(length, reader.remaining)
        return try reader.readSlice(length).array
    }

    @Test func `strings are equal only if their bytes are, and keep their bytes`() throws {
        let sequences = Set(Self.samples.flatMap { first in Self.samples.map { first + $0 } })
        var strings: Set<String> = []
        for bytes in sequences {
            let text = try decode(bytes)
            try expectEqual(encode(text), bytes)
            expectEqual(text.wireByteCount, bytes.count)
            expectEqual(text.isValidUTF8OnWire, (String(validating: bytes, as: UTF8.self) != nil))
            strings.insert(text)
        }
        expectEqual(strings.count, sequences.count)
    }

    @Test func `the longest string may have no valid byte`() throws {
        let bytes = [UInt8](repeating: 0xff, count: Int(Int16.max))
        try expectEqual(encode(decode(bytes)), bytes)
    }

    @Test func `for display, invalid bytes are replaced and all else is as it was sent`() throws {
        let text = try decode(Array("שלום e\u{301}".utf8) + [0xfc])
        let shown = Array("שלום e\u{301}\u{fffd}".utf8)
        expectEqual(Array(text.wireText.utf8), shown)
        try expectEqual(text.replacingInvalidUTF8, decode(shown))
    }
}
