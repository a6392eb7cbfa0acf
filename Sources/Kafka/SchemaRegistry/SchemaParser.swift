import Schemas
import Synchronization

/// Recently parsed schemas, for the jobs of all workers.
final class ParsedSchemas: Sendable {
    private struct State {
        var schemas: [SchemaSource: Schema] = [:]
        var bytes = 0
        var parseCount = 0
    }

    private let textBytes: Int
    private let state = Mutex(State())

    /// `textBytes` counts each schema with its references.
    init(textBytes: Int) { self.textBytes = textBytes }

    var parseCount: Int { state.withLock { $0.parseCount } }

    subscript(source: SchemaSource) -> Schema? { state.withLock { $0.schemas[source] } }

    func add(_ schema: Schema, of source: SchemaSource, bytes: Int) {
        // Freed outside the lock.
        _ = state.withLock { state -> [SchemaSource: Schema] in
            state.parseCount += 1
            // One large schema must not push out all others.
            guard bytes <= textBytes / 4 else { return [:] }
            let isFull = state.bytes + bytes > textBytes
            let dropped = isFull ? exchange(&state.schemas, with: [:]) : [:]
            state.bytes = (isFull ? 0 : state.bytes) + bytes
            state.schemas[source] = schema
            return dropped
        }
    }
}

/// Parses the schemas of one job, and counts the work.
///
/// It holds only the references of the last schema, which the next version is likely to share.
struct SchemaParser {
    /// The text that one request may parse and compare.
    static let bytesPerRequest = 64 << 20
    /// A reference is read again for each schema that uses it, and then counts this much less.
    private static let referenceDiscount = 4

    private let cache: ParsedSchemas
    private var references: [SchemaSource: ReferencedSchema] = [:]
    private(set) var spentBytes: Int

    init(cache: ParsedSchemas, spentBytes: Int = 0) {
        (self.cache, self.spentBytes) = (cache, spentBytes)
    }

    mutating func spend(_ bytes: Int) throws(RegistryError) {
        spentBytes += bytes
        guard spentBytes > Self.bytesPerRequest else { return }
        throw RegistryError(
            .invalidSchema,
            "The request would parse and compare more than \(Self.bytesPerRequest) bytes of "
                + "schemas; delete old versions, or use a level that is not transitive."
        )
    }

    mutating func parse(_ source: SchemaSource) throws(RegistryError) -> Schema {
        let earlier = exchange(&references, with: [:])
        return try parse(source, reusing: earlier)
    }

    private mutating func parse(
        _ source: SchemaSource,
        reusing earlier: [SchemaSource: ReferencedSchema]
    ) throws(RegistryError) -> Schema {
        if let known = cache[source] { return known }
        let content = source.content
        guard let type = SchemaType(rawValue: content.type) else {
            throw RegistryError(
                .invalidSchema,
                "Invalid schema type '\(content.type.prefix(64))'; expected AVRO, JSON or PROTOBUF."
            )
        }
        var named: [SchemaReference] = []
        for (reference, target) in zip(content.references, source.references) {
            let schema: ReferencedSchema
            if let known = references[target] ?? earlier[target] {
                schema = known
            } else {
                schema = ReferencedSchema(try parse(target, reusing: earlier))
            }
            references[target] = schema
            named.append(SchemaReference(name: reference.name, schema))
        }
        let (own, all) = (content.text.utf8.count, SchemaSource.bytes(of: [source]))
        try spend(own + SchemaSource.bytes(of: source.references) / Self.referenceDiscount)
        do {
            let schema = try Schema(type, text: content.text, references: named)
            cache.add(schema, of: source, bytes: all)
            return schema
        } catch {
            throw RegistryError(error)
        }
    }
}
