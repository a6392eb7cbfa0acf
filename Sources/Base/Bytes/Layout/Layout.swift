/// A binary format, described once: its encoder, its decoder and its minimum size.
///
/// Layouts are composed from smaller ones. A struct names its initializer and its properties, in the
/// order of the bytes, and an enum lists a ``Case`` per tag:
///
///     static let layout = Layout(Self.init(host:port:), \.host, \.port)
///
/// Every field costs an indirect call, so the code that runs per record uses ``ByteReader`` and
/// ``ByteWriter`` directly.
package struct Layout<Value>: Sendable {
    /// No value has fewer bytes; a list checks its count against this before it allocates.
    package let minimumSize: Int
    package let write: @Sendable (Value, inout ByteWriter) -> Void
    package let read: @Sendable (inout ByteReader) throws(MalformedBytes) -> Value

    /// A primitive; other layouts derive all three parts from those of their fields.
    package init(
        minimumSize: Int,
        write: @escaping @Sendable (Value, inout ByteWriter) -> Void,
        read: @escaping @Sendable (inout ByteReader) throws(MalformedBytes) -> Value
    ) {
        self.minimumSize = minimumSize
        self.write = write
        self.read = read
    }

    package func encode(_ value: Value) -> ByteSlice {
        var writer = ByteWriter(capacity: 128)
        write(value, &writer)
        return writer.finishContiguous()
    }

    /// Refuses bytes after the value.
    package func decode(_ bytes: ByteSlice) throws(MalformedBytes) -> Value {
        var reader = ByteReader(bytes)
        let value = try read(&reader)
        guard reader.remaining == 0 else { throw .trailingBytes(reader.remaining) }
        return value
    }

    // MARK: Conversion and validation

    /// The same bytes for another type.
    package func map<Other>(
        _ decoded: @escaping @Sendable (Value) -> Other,
        encoding encoded: @escaping @Sendable (Other) -> Value
    ) -> Layout<Other> {
        Layout<Other>(minimumSize: minimumSize) { other, writer in
            write(encoded(other), &writer)
        } read: { (reader) throws(MalformedBytes) in
            decoded(try read(&reader))
        }
    }

    /// The same bytes for another type, whose conversion may fail.
    package func map<Other>(
        _ decoded: @escaping @Sendable (Value) -> Other?,
        encoding encoded: @escaping @Sendable (Other) -> Value,
        else error: @escaping @Sendable (Value) -> MalformedBytes
    ) -> Layout<Other> {
        Layout<Other>(minimumSize: minimumSize) { other, writer in
            write(encoded(other), &writer)
        } read: { (reader) throws(MalformedBytes) in
            let value = try read(&reader)
            guard let other = decoded(value) else { throw error(value) }
            return other
        }
    }

    /// The decoder refuses a value that fails the condition; the encoder does not check.
    package func require(
        _ condition: @escaping @Sendable (Value) -> Bool,
        else error: @escaping @Sendable (Value) -> MalformedBytes
    ) -> Layout {
        map({ condition($0) ? .some($0) : .none }, encoding: { $0 }, else: error)
    }

    // MARK: Framing

    /// A constant before the value, such as a version or a magic number.
    package func prefixed<Constant: BinaryCodable & Equatable & Sendable>(
        by constant: Constant,
        else error: @escaping @Sendable (Constant) -> MalformedBytes
    ) -> Layout {
        let prefix = Constant.layout.require({ $0 == constant }, else: error)
        return Layout(minimumSize: prefix.minimumSize + minimumSize) { value, writer in
            prefix.write(constant, &writer)
            write(value, &writer)
        } read: { (reader) throws(MalformedBytes) in
            _ = try prefix.read(&reader)
            return try read(&reader)
        }
    }

    /// A version u8 before the value; a format with several versions has a ``Case`` for each.
    package func version(_ version: UInt8) -> Layout {
        prefixed(by: version) { .unsupportedVersion(Int16($0)) }
    }

    /// A u32 length before the value, which must have exactly that many bytes.
    package var sized: Layout {
        let bytes = ByteSlice.layout
        return Layout(minimumSize: bytes.minimumSize + minimumSize) { value, writer in
            bytes.write(encode(value), &writer)
        } read: { (reader) throws(MalformedBytes) in
            try decode(try bytes.read(&reader))
        }
    }

    /// The decoder skips all bytes after the value, so that a later release can add fields.
    package var ignoringTrailingBytes: Layout {
        Layout(minimumSize: minimumSize, write: write) { (reader) throws(MalformedBytes) in
            let value = try read(&reader)
            try reader.skip(reader.remaining)
            return value
        }
    }
}

/// A type with a standard layout, which its fields in other layouts have unless they name another.
package protocol BinaryCodable: SendableMetatype {
    static var layout: Layout<Self> { get }
    /// The layout of `Self?`; by default a flag, and the value if the flag is set.
    static var optionalLayout: Layout<Self?> { get }
}

extension BinaryCodable {
    package static var optionalLayout: Layout<Self?> { .optional(layout) }

    package func encoded() -> ByteSlice { Self.layout.encode(self) }

    /// Refuses bytes after the value.
    package init(decoding bytes: ByteSlice) throws(MalformedBytes) {
        self = try Self.layout.decode(bytes)
    }

    package func write(to writer: inout ByteWriter) { Self.layout.write(self, &writer) }

    package init(from reader: inout ByteReader) throws(MalformedBytes) {
        self = try Self.layout.read(&reader)
    }
}

extension Layout where Value: BinaryCodable {
    package static var standard: Layout { Value.layout }
}
