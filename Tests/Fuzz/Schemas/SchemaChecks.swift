import FuzzDriver
import Schemas

/// No input may trap, and what is printed can be read again.
enum SchemaChecks {
    /// Lower than the standard ones, so that inputs reach them quickly.
    static let limits = {
        var limits = SchemaLimits.standard
        limits.steps = 5000
        limits.payloadBytes = 1 << 16
        return limits
    }()

    static func parse(
        _ type: SchemaType,
        _ bytes: ArraySlice<UInt8>,
        references: [SchemaReference]
    ) -> Schema? {
        let text = String(decoding: bytes, as: UTF8.self)
        guard let schema = try? Schema(type, text: text, references: references, limits: limits)
        else { return nil }
        for printed in [schema.text, schema.normalizedText] {
            let again = try? Schema(type, text: printed, references: references)
            require(again?.normalizedText == schema.normalizedText, "another schema: \(printed)")
        }
        _ = try? schema.validate(limits: limits)
        resolve(schema)
        changeTags(of: schema)
        return schema
    }

    /// Written out, an Avro schema is the same one and needs no references.
    private static func resolve(_ schema: Schema) {
        guard schema.type == .avro, let text = try? schema.text(as: .resolved, limits: limits),
            let form = try? schema.resolvedCanonicalForm(limits: limits)
        else { return }
        do {
            let again = try Schema(.avro, text: text).resolvedCanonicalForm()
            require(again == form, "\(form) became \(again)")
        } catch {
            require(error.reason.hasPrefix("JSON nested deeper"), "\(text) is refused: \(error)")
        }
    }

    private static func changeTags(of schema: Schema) {
        guard var entity = try? schema.taggedEntities(limits: limits).first else { return }
        entity.tags = ["added"]
        guard let text = try? schema.text(after: [.add(entity)], limits: limits) else { return }
        let tagged = try? Schema(schema.type, text: text, references: schema.references)
            .taggedEntities()
        require(tagged?.contains { $0.tags.contains("added") } == true, "no tag in \(text)")
    }

    static func compare(_ reader: Schema, _ writer: Schema) {
        guard let found = try? reader.incompatibilities(reading: writer, limits: limits) else {
            return
        }
        _ = try? reader.risks(reading: writer, limits: limits)
        // An Avro field may have another field's name as an alias.
        let reads = found.allSatisfy { $0.rule == "AMBIGUOUS_ALIAS" }
        require(reader !== writer || reads, "a schema cannot read itself: \(found)")
    }

    /// What can be printed can be read as typed values, unless a limit stops it.
    private static func readValues(
        _ payload: UnsafeRawBufferPointer,
        _ schema: Schema,
        isValid: Bool
    ) {
        for typeLimits in [ValueTypeLimits(), ValueTypeLimits(leaves: 4, depth: 2)] {
            do {
                let reader = try ValueReader(
                    schema,
                    variant: schema.variant(of: payload),
                    typeLimits: typeLimits,
                    limits: limits
                )
                var nextID = 0
                let leaves = CheckingSink.leaves(
                    of: reader.type,
                    nextID: &nextID,
                    depth: typeLimits.depth
                )
                require(leaves <= typeLimits.leaves, "the type has \(leaves) leaves")
                var sink = CheckingSink(reader.type)
                _ = try reader.read(payload, into: &sink)
                require(sink.isComplete, "the events end within the value")
            } catch {
                let isExpected =
                    error.kind == .limitExceeded || error.reason.hasPrefix("expected an object")
                require(!isValid || isExpected, "a valid payload has no typed values: \(error)")
            }
        }
    }

    static func decode(_ payload: ArraySlice<UInt8>, with schema: Schema) {
        let decoded = try? schema.decode(payload, limits: limits)
        payload.withUnsafeBytes { readValues($0, schema, isValid: decoded != nil) }
        guard let decoded else { return }
        do {
            let again = try schema.encode(
                json: Array(decoded.json.utf8),
                messageName: decoded.messageName
            )
            let json = try schema.decode(again[...]).json
            require(json.utf8.elementsEqual(decoded.json.utf8), "\(decoded.json) became \(json)")
        } catch {
            finding("\(decoded.json) cannot be produced: \(error)")
        }
    }
}
