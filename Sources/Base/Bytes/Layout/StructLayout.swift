/// A property of a struct, with its layout.
package struct Field<Root, Value>: Sendable {
    fileprivate let get: @Sendable (Root) -> Value
    fileprivate let layout: Layout<Value>

    package init(_ get: @escaping @Sendable (Root) -> Value, as layout: Layout<Value>) {
        self.get = get
        self.layout = layout
    }

    package init(_ get: @escaping @Sendable (Root) -> Value) where Value: BinaryCodable {
        self.init(get, as: Value.layout)
    }
}

/// Joins the encoders of fields once: a loop over a pack would look up its types for every value.
private struct FieldSequence<Root> {
    var minimumSize = 0
    var write: @Sendable (Root, inout ByteWriter) -> Void = { _, _ in }

    mutating func append<Value>(_ field: Field<Root, Value>) {
        minimumSize += field.layout.minimumSize
        write = { [previous = write, get = field.get, next = field.layout.write] root, writer in
            previous(root, &writer)
            next(get(root), &writer)
        }
    }
}

extension Layout {
    /// A struct: the fields one after the other, in the order of the initializer's parameters.
    package init<each Part>(
        _ make: @escaping @Sendable (repeat each Part) -> Value,
        fields: repeat Field<Value, each Part>
    ) {
        var sequence = FieldSequence<Value>()
        repeat sequence.append(each fields)
        let readers = (repeat (each fields).layout.read)
        self.init(minimumSize: sequence.minimumSize, write: sequence.write) {
            (reader) throws(MalformedBytes) in make(repeat try (each readers)(&reader))
        }
    }

    /// A struct whose fields all have their standard layouts.
    package init<each Part: BinaryCodable>(
        _ make: @escaping @Sendable (repeat each Part) -> Value,
        _ properties: repeat @escaping @Sendable (Value) -> each Part
    ) {
        self.init(make, fields: repeat Field(each properties))
    }

    /// No bytes: the start of a struct whose fields are all added by ``then(_:as:)``.
    package static func constant(_ value: Value) -> Layout where Value: Sendable {
        Layout(minimumSize: 0, write: { _, _ in }, read: { _ in value })
    }

    /// One more field, for a property that the initializer does not take.
    package func then<Part>(
        _ property: any WritableKeyPath<Value, Part> & Sendable,
        as part: Layout<Part>
    ) -> Layout {
        Layout(minimumSize: minimumSize + part.minimumSize) { value, writer in
            write(value, &writer)
            part.write(value[keyPath: property], &writer)
        } read: { (reader) throws(MalformedBytes) in
            var value = try read(&reader)
            value[keyPath: property] = try part.read(&reader)
            return value
        }
    }

    package func then<Part: BinaryCodable>(
        _ property: any WritableKeyPath<Value, Part> & Sendable
    ) -> Layout {
        then(property, as: Part.layout)
    }
}
