// MARK: Numbers

/// Integers have the most significant byte first.
extension BinaryCodable where Self: FixedWidthInteger {
    package static var layout: Layout<Self> {
        Layout(minimumSize: MemoryLayout<Self>.size) { value, writer in
            writer.write(value)
        } read: { (reader) throws(MalformedBytes) in
            try reader.read()
        }
    }
}

extension Int8: BinaryCodable {}
extension Int16: BinaryCodable {}
extension Int32: BinaryCodable {}
extension Int64: BinaryCodable {}
extension UInt8: BinaryCodable {}
extension UInt16: BinaryCodable {}
extension UInt32: BinaryCodable {}
extension UInt64: BinaryCodable {}

extension Double: BinaryCodable {
    package static let layout = UInt64.layout.map(Double.init(bitPattern:), encoding: \.bitPattern)
}

/// `Int` has no standard layout: a field names its width, to which the encoder clamps it.
extension Layout<Int> {
    package static let uint8 = clamped(to: UInt8.self)
    package static let uint16 = clamped(to: UInt16.self)
    package static let uint32 = clamped(to: UInt32.self)
    package static let int32 = clamped(to: Int32.self)
    package static let int64 = clamped(to: Int64.self)

    private static func clamped<Stored: BinaryCodable & FixedWidthInteger>(
        to _: Stored.Type
    ) -> Layout {
        Stored.layout.map({ Int($0) }, encoding: { Stored(clamping: $0) })
    }
}

extension Layout where Value: SignedInteger & Sendable {
    package var nonNegative: Layout { require({ $0 >= 0 }, else: { .invalidLength(Int64($0)) }) }

    /// An optional number, with -1 for `nil`.
    package var orMinusOne: Layout<Value?> { map({ $0 == -1 ? nil : $0 }, encoding: { $0 ?? -1 }) }

    /// Like ``orMinusOne``, but the decoder takes every negative number for `nil`.
    package var orNegative: Layout<Value?> { map({ $0 < 0 ? nil : $0 }, encoding: { $0 ?? -1 }) }
}

// MARK: Flags

extension Bool: BinaryCodable {
    /// A flag: one byte, 0 or 1.
    package static let layout = UInt8.layout
        .require({ $0 <= 1 }, else: { .invalidLength(Int64($0)) })
        .map({ $0 == 1 }, encoding: { $0 ? 1 : 0 })
}

extension Layout<Bool> {
    /// A flag whose decoder takes every byte but 0 for `true`.
    package static let nonZero = UInt8.layout.map({ $0 != 0 }, encoding: { $0 ? 1 : 0 })
}

// MARK: Texts and bytes

extension String: BinaryCodable {
    /// A text: a u16 length and UTF-8.
    package static let layout = optionalLayout.map({ $0 }, encoding: { (text: String) in text }) {
        _ in
        .unexpectedNull(field: "text")
    }

    /// The length 0xffff stands for `nil`.
    ///
    /// The encoder truncates a text to the maximum length. Only a client's string of over 21,844
    /// bytes can be that long, since each of its bytes takes up to three here, and no valid name or
    /// value is.
    package static let optionalLayout = Layout<String?>(minimumSize: 2) { text, writer in
        guard var text else { return writer.write(UInt16.max) }
        while text.utf8.count >= Int(UInt16.max) { text.unicodeScalars.removeLast() }
        writer.write(UInt16(text.utf8.count))
        writer.write(utf8: text)
    } read: { (reader) throws(MalformedBytes) in
        let count: UInt16 = try reader.read()
        return count == UInt16.max ? nil : try reader.readUTF8(Int(count))
    }
}

extension Layout<String> {
    /// A u32 length and UTF-8.
    package static let longText = Layout(minimumSize: 4) { text, writer in
        writer.write(UInt32(text.utf8.count))
        writer.write(utf8: text)
    } read: { (reader) throws(MalformedBytes) in
        try reader.readUTF8(Int(try reader.readUInt32()))
    }

    /// A u16 length and UTF-8, with no length for `nil`; the encoder cuts a longer text.
    package static let shortText = Layout(minimumSize: 2) { text, writer in
        let bytes = text.utf8.prefix(Int(UInt16.max))
        writer.write(UInt16(bytes.count))
        writer.write(ByteSlice(Array(bytes)))
    } read: { (reader) throws(MalformedBytes) in
        try reader.readUTF8(Int(try reader.readUInt16()))
    }
}

extension ByteSlice: BinaryCodable {
    /// A u32 length and the bytes, which share the memory that they are read from.
    package static let layout = Layout<ByteSlice>(minimumSize: 4) { bytes, writer in
        writer.write(UInt32(bytes.count))
        writer.write(bytes)
    } read: { (reader) throws(MalformedBytes) in
        try reader.readSlice(Int(try reader.readUInt32()))
    }
}

extension Layout<ByteSlice> {
    /// All bytes up to the end, without a length.
    package static let rest = Layout(minimumSize: 0) { bytes, writer in
        writer.write(bytes)
    } read: { (reader) throws(MalformedBytes) in
        try reader.readSlice(reader.remaining)
    }
}

extension Layout<[UInt8]> {
    /// Exactly `count` bytes, without a length.
    package static func bytes(count: Int) -> Layout {
        Layout(minimumSize: count) { bytes, writer in
            writer.write(ByteSlice(bytes))
        } read: { (reader) throws(MalformedBytes) in
            try reader.readSlice(count).array
        }
    }
}
