import Schemas

/// What the registry said about a schema.
package enum SchemaLookup: Sendable {
    case found(Schema)
    /// The registry has no such schema, or none that can be used.
    case missing(reason: String)
}

/// Finds the schema of each value, evolves the columns for it, and shreds the value.
struct ValueConverter {
    enum Outcome {
        /// The typed columns are null; without a reason, that is as intended.
        case untyped(reason: String?)
        /// ``ValueConverter/shredded`` has the value, or with a reason a part of it.
        case typed(reason: String?)
        case stop(RowWriter.Stop)
    }

    /// The most schemas and Protobuf messages that one writer meets, including unknown ones.
    static let maxSchemas = 1000
    private static let maxReasonBytes = 300

    /// `nil` identifies the schema of values that have no prefix.
    private struct Key: Hashable {
        let identifier: SchemaIdentifier?
        let variant: ValueVariant
    }

    private enum Conversion {
        case planned(ValueReader, ShreddingPlan)
        case refused(reason: String)
    }

    private(set) var columns: TableColumns
    private(set) var shredded = ShreddedValue()
    private let values: RowWriter.Values
    /// The most that a parsed schema counts for; the caller has parsed it, and may share it.
    private let maxParsedBytes: Int
    private var lookups: [SchemaIdentifier?: SchemaLookup] = [:]
    private var conversions: [Key: Conversion] = [:]
    private var schemaBytes = 0
    /// Protobuf's message indexes for values that have none.
    private var indexes: [UInt8] = []
    /// A payload that had to be joined with its indexes.
    private var joined: [UInt8] = []

    var memoryBytes: Int { schemaBytes + shredded.memoryBytes + joined.capacity }

    init(columns: TableColumns, values: RowWriter.Values, maxParsedBytes: Int) {
        self.columns = columns
        self.values = values
        self.maxParsedBytes = maxParsedBytes
        guard case .latest(let lookup, let messageName) = values else { return }
        provide(lookup, for: nil)
        guard case .found(let schema) = lookup else { return }
        do {
            indexes = try schema.messageIndexes(of: messageName)
        } catch {
            provide(.missing(reason: "\(error)"), for: nil)
        }
    }

    mutating func provide(_ lookup: SchemaLookup, for identifier: SchemaIdentifier?) {
        switch lookup {
        case .found(let schema):
            lookups[identifier] = lookup
            // A parsed schema takes several times its text.
            schemaBytes += 256 + min(4 * schema.text.utf8.count, maxParsedBytes)
        case .missing(let reason):
            lookups[identifier] = .missing(reason: Self.shortened(reason))
            schemaBytes += 256 + Self.maxReasonBytes
        }
    }

    /// Frees the buffers that a large value has grown.
    mutating func releaseBuffers() { (shredded, joined) = (ShreddedValue(), []) }

    /// Converts the record's value, within about `freeBytes` of further memory.
    ///
    /// `freeBytes` is `nil` for a writer's first row, which may change the columns and always fits.
    mutating func convert(_ record: borrowing SourceRecord, freeBytes: Int?) -> Outcome {
        guard let value = record.value else { return .untyped(reason: nil) }
        switch values {
        case .raw: return .untyped(reason: nil)
        case .latest:
            return indexes.withUnsafeBytes { convert($0, value, of: nil, freeBytes: freeBytes) }
        case .schemaIDPrefix:
            let framed = record.schemaHeader ?? value
            guard let identifier = SchemaIdentifier(prefixOf: framed) else {
                let part =
                    record.schemaHeader == nil ? "value" : "header \(FramedPayload.valueHeader)"
                return .untyped(reason: "the \(part) does not begin with a schema id")
            }
            let prefixBytes = if case .id = identifier { 5 } else { 17 }
            let rest = UnsafeRawBufferPointer(rebasing: framed[prefixBytes...])
            return record.schemaHeader == nil
                ? convert(payload: rest, of: identifier, freeBytes: freeBytes)
                : convert(rest, value, of: identifier, freeBytes: freeBytes)
        }
    }

    private mutating func convert(
        _ indexes: UnsafeRawBufferPointer,
        _ value: UnsafeRawBufferPointer,
        of identifier: SchemaIdentifier?,
        freeBytes: Int?
    ) -> Outcome {
        if indexes.isEmpty { return convert(payload: value, of: identifier, freeBytes: freeBytes) }
        guard 3 * value.count <= freeBytes ?? .max else { return .stop(.isFull) }
        joined.removeAll(keepingCapacity: true)
        joined += indexes
        joined += value
        return joined.withUnsafeBytes { convert(payload: $0, of: identifier, freeBytes: freeBytes) }
    }

    private mutating func convert(
        payload: UnsafeRawBufferPointer,
        of identifier: SchemaIdentifier?,
        freeBytes: Int?
    ) -> Outcome {
        let isAtLimit = freeBytes != nil && lookups.count + conversions.count >= Self.maxSchemas
        let schema: Schema
        switch lookups[identifier] {
        case .found(let found): schema = found
        case .missing(let reason): return .untyped(reason: reason)
        case nil: return .stop(identifier.flatMap { isAtLimit ? nil : .needsSchema($0) } ?? .isFull)
        }
        do {
            let key = Key(identifier: identifier, variant: try schema.variant(of: payload))
            switch conversions[key] {
            case .planned(let reader, let plan):
                return try shred(payload, with: reader, plan, freeBytes: freeBytes)
            case .refused(let reason): return .untyped(reason: reason)
            case nil:
                if let stop = isAtLimit ? .isFull : plan(key, of: schema, freeBytes: freeBytes) {
                    return .stop(stop)
                }
                return convert(payload: payload, of: identifier, freeBytes: freeBytes)
            }
        } catch {
            return .untyped(reason: Self.shortened("the value does not decode: \(error)"))
        }
    }

    private mutating func plan(_ key: Key, of schema: Schema, freeBytes: Int?) -> RowWriter.Stop? {
        let limits = ValueTypeLimits(
            leaves: TableColumns.maxLeaves - KafkaColumns.leafCount,
            depth: TableColumns.maxDepth
        )
        let reader: ValueReader
        do {
            reader = try ValueReader(schema, variant: key.variant, typeLimits: limits)
        } catch {
            conversions[key] = .refused(
                reason: Self.shortened("the schema has no columns: \(error)")
            )
            schemaBytes += 256 + Self.maxReasonBytes
            return nil
        }
        let source = RecordSource(schema, variant: key.variant, identifier: key.identifier)
        let evolution = Evolution(of: columns, for: reader.type, from: source)
        let plan = ShreddingPlan(for: reader.type, evolution)
        // The reader has a tree of the same nodes.
        let planBytes = 256 + plan.memoryBytes + 160 * plan.nodes.count
        if let freeBytes {
            guard evolution.columns.schemaID == columns.schemaID else { return .changesColumns }
            guard planBytes <= freeBytes else { return .isFull }
        }
        columns = evolution.columns
        conversions[key] = .planned(reader, plan)
        schemaBytes += planBytes
        return nil
    }

    private mutating func shred(
        _ payload: UnsafeRawBufferPointer,
        with reader: ValueReader,
        _ plan: ShreddingPlan,
        freeBytes: Int?
    ) throws(SchemaError) -> Outcome {
        // This limit depends only on the value, so that its row is the same in any writer.
        let maxBytes = min((1 << 20) + 16 * payload.count, 128 << 20)
        // A byte takes up to four while it is shredded, and then more than two in its file.
        shredded.reset(for: plan, limit: min(maxBytes, (freeBytes ?? .max) / 7))
        let outcome = try reader.read(payload, into: &shredded)
        guard shredded.byteCount <= maxBytes else {
            return .untyped(reason: "the value would take more than \(maxBytes) bytes as columns")
        }
        guard shredded.isComplete else { return .stop(.isFull) }
        if case .partial(let reason) = outcome { return .typed(reason: Self.shortened(reason)) }
        let omission =
            "a field has no column, because the table is at its limit of columns or names"
        return .typed(reason: shredded.hasOmittedField ? omission : nil)
    }

    private static func shortened(_ reason: String) -> String {
        guard reason.utf8.count > maxReasonBytes else { return reason }
        return String(decoding: reason.utf8.prefix(maxReasonBytes - 6), as: UTF8.self) + "..."
    }
}

extension RecordSource {
    fileprivate init(_ schema: Schema, variant: ValueVariant, identifier: SchemaIdentifier?) {
        let name = variant.messageName ?? schema.recordName ?? ""
        // Avro resolves records by their names without the namespace.
        let compared = schema.type == .avro ? name.split(separator: ".").last ?? "" : name[...]
        let id: Int32? = if case .id(let id) = identifier { id } else { nil }
        self.init(typeName: "\(schema.type.rawValue) \(compared)", schemaID: id)
    }
}
