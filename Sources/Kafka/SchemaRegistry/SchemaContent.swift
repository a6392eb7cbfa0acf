import Bytes
import Cryptography
import JSONParsing
import Schemas

/// The content that a schema id identifies.
struct SchemaContent {
    struct Reference {
        let name: String
        /// The subject as written; without a context it is in the schema's context.
        var subject: String
        var target: SubjectVersion
    }

    /// As it is written: a log may hold types that are not known here.
    let type: String
    var text: String
    var references: [Reference] = []
    var metadata: ExactJSON? { didSet { annotations = AnnotationKey(metadata, ruleSet) } }
    var ruleSet: ExactJSON? { didSet { annotations = AnnotationKey(metadata, ruleSet) } }
    private(set) var annotations: AnnotationKey

    static let memberNames = ["schemaType", "references", "metadata", "ruleSet", "schema"]

    /// From a request or a record.
    init?(_ json: ExactJSON, in context: String) {
        guard let text = json["schema"]?.stringValue,
            let type = (json.given("schemaType") ?? .string("AVRO")).stringValue,
            let listed = (json.given("references") ?? .array([])).arrayValue
        else { return nil }
        (self.type, self.text) = (type, text)
        (metadata, ruleSet) = (json.given("metadata"), json.given("ruleSet"))
        annotations = AnnotationKey(json.given("metadata"), json.given("ruleSet"))
        for item in listed {
            guard let name = item["name"]?.stringValue, let subject = item["subject"]?.stringValue,
                let version = item["version"]?.int32Value
            else { return nil }
            let qualified = QualifiedSubject(subject, in: context)
            references.append(
                Reference(
                    name: name,
                    subject: context == QualifiedSubject.defaultContext ? qualified.text : subject,
                    target: SubjectVersion(subject: qualified.text, version: version)
                )
            )
        }
    }

    var members: Members {
        var members: Members = [("schemaType", .string(type))]
        if !references.isEmpty { members.append(("references", referencesJSON)) }
        if let metadata { members.append(("metadata", metadata)) }
        if let ruleSet { members.append(("ruleSet", ruleSet)) }
        return members + [("schema", .string(text))]
    }

    private var referencesJSON: ExactJSON {
        .array(
            references.map {
                .object([
                    ("name", .string($0.name)), ("subject", .string($0.subject)),
                    ("version", .integer($0.target.version)),
                ])
            }
        )
    }

    /// Equal for schemas that differ only in spelling, metadata and rules.
    func fingerprint(of schema: Schema) -> [UInt8] {
        fingerprint(ofCanonicalForm: schema.canonicalForm)
    }

    func fingerprint(ofCanonicalForm form: String) -> [UInt8] {
        let targets = references.flatMap {
            [$0.name, $0.target.subject, String($0.target.version)]
        }
        let listed = ExactJSON.array(targets.map(ExactJSON.string)).text
        return HashFunction.sha256.hash(ByteSlice(type + listed + form))
    }

    /// The fingerprints by which the index finds a stored version.
    func fingerprints(of schema: Schema) -> [[UInt8]] {
        let writtenOut = references.isEmpty ? nil : writtenOutFingerprint(of: schema)
        return [fingerprint(of: schema), writtenOut].compactMap { $0 }
    }

    /// Equal for Avro schemas that are equal once the types of their references are written out.
    func writtenOutFingerprint(of schema: Schema) -> [UInt8]? {
        guard schema.type == .avro, let form = try? schema.resolvedCanonicalForm() else {
            return nil
        }
        return HashFunction.sha256.hash(ByteSlice("written out " + form))
    }

    /// Without `salt` it is Confluent's: the MD5 of the text, the references, the metadata and the rules.
    func guid(salt: [UInt8] = []) -> SchemaGUID {
        let hashedMetadata: [UInt8] = metadata.map { [1] + SchemaMetadata.hashed($0) } ?? []
        let hashedRules: [UInt8] = ruleSet.map { [1] + RuleSet.hashed($0) } ?? []
        return guid(endingIn: hashedMetadata + hashedRules + salt)
    }

    /// The GUID that release 0.3.0 computed, which differs only if there are metadata or rules.
    var formerGUID: SchemaGUID? {
        guard metadata != nil || ruleSet != nil else { return nil }
        let both = ExactJSON.array([metadata ?? .null, ruleSet ?? .null])
        return guid(endingIn: Array(both.sorted.text.utf8))
    }

    private func guid(endingIn end: [UInt8]) -> SchemaGUID {
        var bytes = Array(text.utf8)
        for reference in references {
            bytes += Array(reference.name.utf8) + reference.subject.utf8
            bytes += SchemaIdentifier.id(reference.target.version).bytes.dropFirst()
        }
        let input = ByteSlice(bytes + end)
        let digest = HashFunction.md5(input) ?? HashFunction.sha256.hash(input)
        guard let guid = SchemaGUID(bytes: digest.prefix(16)) else {
            preconditionFailure("a digest of \(digest.count) bytes")
        }
        return guid
    }
}

/// Equal for equal metadata and rules, however they are spelled.
///
/// It holds digests, so that a look-up among many versions reads none of their JSON.
struct AnnotationKey: Hashable {
    /// Without the version's number; empty for metadata that has nothing else.
    private var metadata: [UInt8]?
    private var rules: [UInt8]?
    /// The metadata's `confluent:version`.
    private(set) var version: String?

    init(_ metadata: ExactJSON?, _ ruleSet: ExactJSON?) {
        func digest(_ json: ExactJSON) -> [UInt8] {
            json.members?.isEmpty == true ? [] : HashFunction.sha256.hash(ByteSlice(json.text))
        }
        rules = ruleSet.map { digest((try? RuleSet($0, at: ""))?.json ?? $0.sorted) }
        guard let metadata else { return }
        var parsed = try? SchemaMetadata(metadata, at: "")
        version = parsed?[SchemaMetadata.versionKey]
        parsed?[SchemaMetadata.versionKey] = nil
        self.metadata = digest(parsed?.json ?? metadata.sorted)
    }

    var withoutVersion: Self {
        var key = self
        key.version = nil
        return key
    }

    /// Whether a request with this key means `stored`: either may leave out the version's number.
    func finds(_ stored: StoredVersion) -> Bool {
        let other = stored.content.annotations
        guard (version == nil) != (other.version == nil) else { return self == other }
        return rules == other.rules && metadata ?? [] == other.metadata ?? []
            && (version == nil || version == String(stored.subjectVersion.version))
    }
}
