/// Which of a schema's types a payload has: a Protobuf message, or the one type of other formats.
package struct ValueVariant: Sendable, Hashable {
    let messageName: String?
}

/// How much of a payload the events of a reading held.
package enum ValueOutcome: Sendable, Equatable {
    case whole
    /// The values are right, but something is left out or null; `reason` names the first such thing.
    case partial(reason: String)
}

/// Reads the payloads of one variant of a schema as typed values.
///
/// It is immutable, so threads may share it. Making one is costly: keep it.
package struct ValueReader: Sendable {
    /// A record; a schema of another type gives a record with the one field `value`.
    package let type: ValueType

    package init(
        _ schema: Schema,
        variant: ValueVariant,
        typeLimits: ValueTypeLimits = ValueTypeLimits(),
        limits: SchemaLimits = .standard
    ) throws(SchemaError) {
        throw .schema("typed values are not read yet")
    }

    /// Reads what follows the schema's id; for Protobuf that begins with the message indexes.
    ///
    /// After an error, `sink` has had the first events of a value, and must discard them.
    package func read(
        _ payload: UnsafeRawBufferPointer,
        into sink: inout some ValueSink
    ) throws(SchemaError) -> ValueOutcome {
        throw .schema("typed values are not read yet")
    }
}

extension Schema {
    /// The variant of what follows the schema's id; it reads only Protobuf's message indexes.
    package func variant(of payload: UnsafeRawBufferPointer) throws(SchemaError) -> ValueVariant {
        ValueVariant(messageName: nil)
    }
}
