import Schemas

/// A schema that records of a topic may name.
package struct SchemaAdmission: Sendable, Hashable {
    /// How the subject that has the schema is named.
    package enum Subject: Sendable {
        case topicKey, topicValue, record, topicRecord
    }

    package let subject: Subject
    /// Empty for a subject that is named after the record alone.
    package let topic: String
    package let identifier: SchemaIdentifier

    package init(_ subject: Subject, topic: String, _ identifier: SchemaIdentifier) {
        (self.subject, self.topic, self.identifier) = (subject, topic, identifier)
    }
}

/// Parses stored schemas, and finds them by their parsed form.
final class SchemaIndex {
    /// The text that one request may parse and compare.
    static let bytesPerRequest = 64 << 20
    private static let longestChain = 100

    private struct Entry {
        let fingerprint: [UInt8]?
        let admissions: [SchemaAdmission]
    }

    private let cacheBytes: Int
    private var cache: [SubjectVersion: Schema] = [:]
    private var cachedBytes = 0
    private var spentBytes = 0
    private var entries: [SubjectVersion: Entry] = [:]
    private var byFingerprint: [[UInt8]: Set<SubjectVersion>] = [:]
    /// Versions that do not parse, and might once their references have come.
    private var unresolved: Set<SubjectVersion> = []
    /// Since they were last taken; several versions may admit the same.
    var admissionChanges: [(admission: SchemaAdmission, count: Int)] = []
    /// How many schemas were parsed.
    private(set) var parseCount = 0

    init(cacheBytes: Int) { self.cacheBytes = cacheBytes }

    /// Begins a request.
    ///
    /// Only here is the cache emptied, so that one request parses nothing twice.
    func begin() {
        spentBytes = 0
        if cachedBytes > cacheBytes { (cache, cachedBytes) = ([:], 0) }
    }

    func spend(_ bytes: Int) throws(RegistryError) {
        spentBytes += bytes
        guard spentBytes > Self.bytesPerRequest else { return }
        throw RegistryError(
            .invalidSchema,
            "The request would parse and compare more than \(Self.bytesPerRequest) bytes of "
                + "schemas; delete old versions, or use a level that is not transitive."
        )
    }

    /// The versions with one of these fingerprints, in order; of all subjects if none is given.
    func versions(
        like fingerprints: [[UInt8]],
        of subject: String? = nil,
        in state: RegistryState
    ) throws(RegistryError) -> [StoredVersion] {
        Set(fingerprints.flatMap { byFingerprint[$0] ?? [] })
            .filter { $0.subject == subject ?? $0.subject }.sorted().compactMap { state[$0] }
    }

    /// The text that would be stored, and the fingerprints of it and of the text as it is.
    func form(
        of content: SchemaContent,
        normalized: Bool,
        in state: RegistryState
    ) throws(RegistryError) -> (text: String, fingerprints: [[UInt8]]) {
        let schema = try parse(content, in: state)
        var stored = content
        stored.text = normalized ? schema.normalizedText : schema.text
        let isSame = stored.text.utf8.elementsEqual(content.text.utf8)
        let forms = isSame ? [schema] : [schema, try parse(stored, in: state)]
        return (stored.text, forms.map(content.fingerprint))
    }

    /// What `body` makes of the parsed schema.
    ///
    /// Within one request, `name` and `content` must determine it.
    func derive<Value: Sendable>(
        _ name: String,
        from content: SchemaContent,
        in state: RegistryState,
        _ body: @escaping @Sendable (Schema) throws -> Value
    ) throws(RegistryError) -> Value {
        let schema = try parse(content, in: state)
        do {
            return try body(schema)
        } catch {
            throw error as? RegistryError
                ?? RegistryError(.invalidSchema, "Invalid schema: \(error)")
        }
    }

    func schema(
        of version: StoredVersion,
        in state: RegistryState,
        depth: Int = 0
    ) throws(RegistryError) -> Schema {
        if let known = cache[version.place] { return known }
        let schema = try parse(version.content, in: state, depth: depth)
        cache[version.place] = schema
        cachedBytes += 256 + version.content.text.utf8.count
        return schema
    }

    func parse(
        _ content: SchemaContent,
        in state: RegistryState,
        depth: Int = 0
    ) throws(RegistryError) -> Schema {
        guard let type = SchemaType(rawValue: content.type) else {
            throw RegistryError(
                .invalidSchema,
                "Invalid schema type '\(content.type.prefix(64))'; expected AVRO, JSON or PROTOBUF."
            )
        }
        guard depth <= Self.longestChain else {
            throw RegistryError(
                .invalidSchema,
                "Invalid schema: a chain of more than \(Self.longestChain) references."
            )
        }
        var references: [SchemaReference] = []
        for reference in content.references {
            guard let target = state[reference.target] else { throw .unresolved(reference) }
            let schema = try schema(of: target, in: state, depth: depth + 1)
            references.append(SchemaReference(name: reference.name, schema: schema))
        }
        try spend(content.text.utf8.count)
        parseCount += 1
        do {
            return try Schema(type, text: content.text, references: references)
        } catch {
            throw RegistryError(error)
        }
    }

    /// Follows changes of the state.
    func update(_ touched: [SubjectVersion], in state: RegistryState) {
        guard !touched.isEmpty else { return }
        // Cached schemas hold the parsed form of what they refer to.
        if touched.contains(where: { cache[$0] != nil }) { (cache, cachedBytes) = ([:], 0) }
        for place in unresolved.union(touched).sorted() {
            begin()
            remove(place)
            if let version = state[place] { add(version, in: state) }
        }
    }

    private func remove(_ place: SubjectVersion) {
        unresolved.remove(place)
        guard let old = entries.removeValue(forKey: place) else { return }
        admissionChanges += old.admissions.map { ($0, -1) }
        guard let fingerprint = old.fingerprint else { return }
        byFingerprint[fingerprint]?.remove(place)
        if byFingerprint[fingerprint]?.isEmpty == true { byFingerprint[fingerprint] = nil }
    }

    private func add(_ version: StoredVersion, in state: RegistryState) {
        let schema = try? schema(of: version, in: state)
        if schema == nil, !version.content.references.isEmpty { unresolved.insert(version.place) }
        let entry = Entry(
            fingerprint: schema.map(version.content.fingerprint),
            admissions: Self.admissions(of: version, recordName: schema?.recordName)
        )
        let old = entries.updateValue(entry, forKey: version.place)
        precondition(old == nil, "\(version.place) is indexed twice")
        admissionChanges += entry.admissions.map { ($0, 1) }
        if let key = entry.fingerprint { byFingerprint[key, default: []].insert(version.place) }
    }

    private static func admissions(
        of version: StoredVersion,
        recordName: String?
    ) -> [SchemaAdmission] {
        guard !version.isDeleted else { return [] }
        let subject = version.place.subject
        let topics: [(SchemaAdmission.Subject, String?)] = [
            (.topicKey, subject.removing(suffix: "-key")),
            (.topicValue, subject.removing(suffix: "-value")),
            (.record, subject == recordName ? "" : nil),
            (.topicRecord, recordName.flatMap { subject.removing(suffix: "-" + $0) }),
        ]
        return topics.flatMap { kind, topic -> [SchemaAdmission] in
            guard let topic else { return [] }
            return [.id(version.id), .guid(version.guid)].map { .init(kind, topic: topic, $0) }
        }
    }
}

extension RegistryError {
    static func unresolved(_ reference: SchemaContent.Reference) -> Self {
        Self(
            .invalidSchema,
            "Invalid schema: the reference '\(reference.name.prefix(256))' names version "
                + "\(reference.target.version) of the subject "
                + "'\(reference.target.subject.prefix(256))', which is not registered."
        )
    }
}
