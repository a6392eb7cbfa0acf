import Bytes
import Cryptography
import JSONParsing
import Schemas

/// What an id names.
struct SchemaContent {
    struct Reference {
        let name: String
        /// As it was written; without a context it is in that of the schema.
        let subject: String
        var target: SubjectVersion
    }

    /// As it is written: a log may hold types that are not known here.
    let type: String
    var text: String
    var references: [Reference] = []
    var metadata: ExactJSON?
    var ruleSet: ExactJSON?

    static let memberNames = ["schemaType", "references", "metadata", "ruleSet", "schema"]

    /// From a request or a record.
    init?(_ json: ExactJSON, in context: String) {
        guard let text = json["schema"]?.stringValue,
            let type = (json.given("schemaType") ?? .string("AVRO")).stringValue,
            let listed = (json.given("references") ?? .array([])).arrayValue
        else { return nil }
        (self.type, self.text) = (type, text)
        (metadata, ruleSet) = (json.given("metadata"), json.given("ruleSet"))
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

    /// Equal for equal metadata and rules.
    var annotations: [UInt8] {
        Array(ExactJSON.array([metadata ?? .null, ruleSet ?? .null]).sorted.text.utf8)
    }

    /// Equal for schemas that differ only in spelling, metadata and rules.
    func fingerprint(of schema: Schema) -> [UInt8] {
        HashFunction.sha256.hash(ByteSlice(type + referencesJSON.text + schema.canonicalForm))
    }

    /// The MD5 of the text, the references, the metadata and the rules, followed by `salt`.
    func guid(salt: [UInt8] = []) -> SchemaGUID {
        var bytes = Array(text.utf8)
        for reference in references {
            bytes += Array(reference.name.utf8) + reference.subject.utf8
            bytes += SchemaIdentifier.id(reference.target.version).bytes.dropFirst()
        }
        if metadata != nil || ruleSet != nil { bytes += annotations }
        let input = ByteSlice(bytes + salt)
        let digest = HashFunction.md5(input) ?? HashFunction.sha256.hash(input)
        guard let guid = SchemaGUID(bytes: digest.prefix(16)) else {
            preconditionFailure("a digest of \(digest.count) bytes")
        }
        return guid
    }
}
