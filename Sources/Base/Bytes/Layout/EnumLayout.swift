/// One alternative of a tagged layout: a case of an enum, or a version of a struct.
///
///     Case(2, Self.end) { if case .end(let id, let time) = $0 { (id, time) } else { nil } }
package struct Case<Value>: Sendable {
    fileprivate typealias TagWriter = @Sendable (UInt8, inout ByteWriter) -> Void

    package let tag: UInt8
    fileprivate let minimumSize: Int
    /// Writes the tag and the fields if the value is of this case, and returns whether it is.
    fileprivate let write: @Sendable (Value, TagWriter, inout ByteWriter) -> Bool
    fileprivate let read: @Sendable (inout ByteReader) throws(MalformedBytes) -> Value

    /// A case with associated values, which `values` returns for this case and no other.
    package init<each Part>(
        _ tag: UInt8,
        _ make: @escaping @Sendable (repeat each Part) -> Value,
        as layouts: repeat Layout<each Part>,
        values: @escaping @Sendable (Value) -> (repeat each Part)?
    ) {
        var size = 0
        for layout in repeat each layouts { size += layout.minimumSize }
        let writers = (repeat (each layouts).write)
        let readers = (repeat (each layouts).read)
        self.tag = tag
        minimumSize = size
        write = Self.writer(tag, values) { parts, writer in
            repeat (each writers)(each parts, &writer)
        }
        read = { (reader) throws(MalformedBytes) in make(repeat try (each readers)(&reader)) }
    }

    /// Has no parameter pack, so that a case which does not match looks up no type metadata.
    private static func writer<Parts>(
        _ tag: UInt8,
        _ values: @escaping @Sendable (Value) -> Parts?,
        _ write: @escaping @Sendable (Parts, inout ByteWriter) -> Void
    ) -> @Sendable (Value, TagWriter, inout ByteWriter) -> Bool {
        { value, writeTag, writer in
            guard let parts = values(value) else { return false }
            writeTag(tag, &writer)
            write(parts, &writer)
            return true
        }
    }

    /// A case whose associated values all have their standard layouts.
    package init<each Part: BinaryCodable>(
        _ tag: UInt8,
        _ make: @escaping @Sendable (repeat each Part) -> Value,
        values: @escaping @Sendable (Value) -> (repeat each Part)?
    ) {
        self.init(tag, make, as: repeat (each Part).layout, values: values)
    }

    /// A case without associated values.
    package init(_ tag: UInt8, _ constant: Value) where Value: Equatable & Sendable {
        self.init(tag, .constant(constant)) { $0 == constant }
    }

    /// A layout of the whole value, which the encoder takes where the condition holds.
    package init(
        _ tag: UInt8,
        _ layout: Layout<Value>,
        where condition: @escaping @Sendable (Value) -> Bool
    ) {
        self.tag = tag
        minimumSize = layout.minimumSize
        write = Self.writer(tag, { condition($0) ? .some($0) : .none }, layout.write)
        read = layout.read
    }
}

extension Layout {
    /// A tag, by default u8, then the fields of its case.
    ///
    /// The encoder takes the first case that matches. A precondition: one does, and the tags differ.
    package init(
        tag: Layout<UInt8> = .standard,
        cases: [Case<Value>],
        unknown: @escaping @Sendable (UInt8) -> MalformedBytes = { .unsupportedVersion(Int16($0)) }
    ) {
        let readers = Dictionary(uniqueKeysWithValues: cases.map { ($0.tag, $0) })
        let size = tag.minimumSize + (cases.map(\.minimumSize).min() ?? 0)
        self.init(minimumSize: size) { value, writer in
            for candidate in cases where candidate.write(value, tag.write, &writer) { return }
            preconditionFailure("the layout of \(Value.self) lacks a case")
        } read: { (reader) throws(MalformedBytes) in
            let number = try tag.read(&reader)
            guard let known = readers[number] else { throw unknown(number) }
            return try known.read(&reader)
        }
    }
}

/// An enum with raw values is its raw value; an unknown one is an unsupported version.
extension BinaryCodable where Self: RawRepresentable, RawValue: BinaryCodable & FixedWidthInteger {
    package static var layout: Layout<Self> {
        RawValue.layout.map {
            Self(rawValue: $0)
        } encoding: {
            $0.rawValue
        } else: {
            .unsupportedVersion(Int16(truncatingIfNeeded: $0))
        }
    }
}

extension BinaryCodable where Self: RawRepresentable<String> {
    package static var layout: Layout<Self> {
        String.layout.map {
            Self(rawValue: $0)
        } encoding: {
            $0.rawValue
        } else: { _ in
            .unsupportedVersion(0)
        }
    }
}
