/// Which of a schema's types a payload has: a Protobuf message, or the one type of other formats.
package struct ValueVariant: Sendable, Hashable {
    /// The full name of the Protobuf message.
    package let messageName: String?
}

/// How much of a payload the events of a reading held.
package enum ValueOutcome: Sendable, Equatable {
    case whole
    /// Something is left out, null, or cut to microseconds; `reason` names the first such thing.
    case partial(reason: String)
}

/// Reads the payloads of one variant of a schema as typed values.
///
/// It is immutable, so threads may share it. Making one is costly: keep it.
package struct ValueReader: Sendable {
    private enum Format {
        case avro(ValuePlan<AvroMapping.Step>, [AvroDefinition])
        case protobuf(ValuePlan<ProtobufMapping.Step>, ProtobufTypes)
        case json(ValuePlan<JSONSchemaMapping.Step>)
    }

    /// A record; a schema of another type gives a record with the one field `value`.
    package let type: ValueType
    private let format: Format
    private let limits: SchemaLimits
    /// Whether `type` is a record around the schema's type.
    private let isWrapped: Bool
    private let omittedFields: Int

    package init(
        _ schema: Schema,
        variant: ValueVariant,
        typeLimits: ValueTypeLimits = ValueTypeLimits(),
        limits: SchemaLimits = .standard
    ) throws(SchemaError) {
        var root = (type: ValueType(id: 0, shape: .record([])), isWrapped: false, omittedFields: 0)
        func plan<Mapping: ValueMapping>(
            _ mapping: Mapping,
            _ source: Mapping.Source
        ) -> ValuePlan<Mapping.Step> {
            var planner = ValuePlanner(mapping, limits: typeLimits, budget: Budget(limits))
            let (type, plan) = planner.root(source)
            root = (type, plan.id != 0, planner.omittedFields)
            return plan
        }
        if let avro = schema.parsed as? AvroSchema {
            let mapping = AvroMapping(definitions: avro.definitions)
            format = .avro(plan(mapping, .type(avro.root)), avro.definitions)
        } else if let json = schema.parsed as? JSONSchema {
            format = .json(plan(JSONSchemaMapping(nodes: json.nodes), [json.root]))
        } else if let types = (schema.parsed as? ProtobufSchema)?.types,
            let name = variant.messageName, types.messages[name] != nil
        {
            format = .protobuf(
                plan(ProtobufMapping(types: types), ProtobufMapping.root(name)),
                types
            )
        } else {
            throw .data("the message indexes select no message of the schema")
        }
        (type, isWrapped, omittedFields) = root
        self.limits = limits
    }

    /// Reads what follows the schema's id; for Protobuf that begins with the message indexes.
    ///
    /// After an error, `sink` has had the first events of a value, and must discard them.
    package func read(
        _ payload: UnsafeRawBufferPointer,
        into sink: inout some ValueSink
    ) throws(SchemaError) -> ValueOutcome {
        guard payload.count <= limits.payloadBytes else {
            throw .limit("the payload has more than \(limits.payloadBytes) bytes")
        }
        var reading = ValueReading(limits)
        if omittedFields > 0 {
            reading.noteLoss(at: 0, "\(omittedFields) fields are beyond the limit on columns")
        }
        if isWrapped { sink.begin(0) }
        do {
            switch format {
            case .avro(let plan, let definitions):
                var reader = AvroValueReader(payload, definitions: definitions)
                try reader.read(plan, &reading, into: &sink)
                try reading.visit(0)
                if omittedFields == 0 { try reader.input.expectEnd() }
            case .protobuf(let plan, let types):
                var reader = ProtobufValueReader(types: types)
                try reader.read(payload, as: plan, &reading, into: &sink)
            case .json(let plan):
                try JSONValueReader.read(payload, as: plan, &reading, into: &sink)
            }
        } catch {
            throw placed(error, at: reading.node)
        }
        if isWrapped { sink.end(0) }
        guard let (node, reason) = reading.loss else { return .whole }
        return .partial(reason: placed(.data(reason), at: node).description)
    }

    private func placed(_ error: SchemaError, at node: Int) -> SchemaError {
        type.path(to: node).reversed().reduce(error) { $0.within($1) }
    }
}

extension Schema {
    /// The indexes that select a Protobuf message, by default the first; empty for other formats.
    package func messageIndexes(of name: String?) throws(SchemaError) -> [UInt8] {
        guard let protobuf = parsed as? ProtobufSchema else { return [] }
        guard let name = name ?? recordName else { throw .data("the schema has no message") }
        return try protobuf.indexes.message(named: name).indexes
    }

    /// The variant of what follows the schema's id.
    ///
    /// It reads only Protobuf's message indexes, unless writers count them in two ways.
    package func variant(of payload: UnsafeRawBufferPointer) throws(SchemaError) -> ValueVariant {
        guard type == .protobuf, let protobuf = parsed as? ProtobufSchema else {
            return ValueVariant(messageName: nil)
        }
        return ValueVariant(messageName: try protobuf.messageName(of: payload))
    }
}
