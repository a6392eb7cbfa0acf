import JSONParsing

/// A record of `_schemas`; without a value it is a tombstone.
package struct RegistryRecord: Sendable, Equatable {
    package let key: [UInt8]
    package let value: [UInt8]?

    package init(key: [UInt8], value: [UInt8]?) { (self.key, self.value) = (key, value) }

    init(_ key: RegistryKey, _ members: Members) {
        self.init(key: key.bytes, value: Array(ExactJSON.object(members).text.utf8))
    }
}

struct SubjectVersion: Hashable, Comparable {
    let subject: String
    let version: Int32

    var context: String { QualifiedSubject(subject).context }

    static func < (a: Self, b: Self) -> Bool { (a.subject, a.version) < (b.subject, b.version) }
}

/// An id means nothing without its context.
struct ContextID: Hashable, Comparable {
    let context: String
    let id: Int32

    static func < (a: Self, b: Self) -> Bool { (a.context, a.id) < (b.context, b.id) }
}

/// The key of a registry record.
///
/// A subject of `nil` is the default context.
enum RegistryKey: Hashable {
    case schema(SubjectVersion)
    case config(String?)
    case mode(String?)
    case deleteSubject(String)
    case clearSubject(String?)
    case context(String)
    /// Outlives the schema that had the id; a NOOP, which other registries skip.
    case highestID(context: String)
    /// Ties a subject to a topic in Confluent's registry; not served here.
    case association(String?)
    /// A record type that has no effect here.
    case other

    private static let highestIDSubject = "__chronik_highest_id"
    static let tenant = "default"

    init?(_ bytes: [UInt8]) {
        guard let json = ExactJSON.document(bytes) else { return nil }
        self.init(json)
    }

    init?(_ json: ExactJSON) {
        guard let type = json["keytype"]?.stringValue else { return nil }
        let written = json["subject"]?.stringValue
        let qualified = written.map { QualifiedSubject($0) }
        // Its stored spelling would be another subject's.
        if let qualified, qualified.isInDefaultContext,
            QualifiedSubject.namesContext(qualified.name)
        {
            return nil
        }
        let subject = written == ":.:" ? nil : qualified?.text
        switch type {
        case "SCHEMA":
            guard let subject, let version = json["version"]?.int32Value, version > 0 else {
                return nil
            }
            self = .schema(SubjectVersion(subject: subject, version: version))
        case "CONFIG": self = .config(subject)
        case "MODE": self = .mode(subject)
        case "DELETE_SUBJECT":
            guard let subject else { return nil }
            self = .deleteSubject(subject)
        case "CLEAR_SUBJECT": self = .clearSubject(qualified?.text)
        case "CONTEXT":
            guard let context = json["context"]?.stringValue, context.utf8.first == 0x2e else {
                return nil
            }
            self = .context(context)
        case "ASSOC": self = .association(subject)
        case "NOOP" where qualified?.name == Self.highestIDSubject:
            self = .highestID(context: qualified?.context ?? QualifiedSubject.defaultContext)
        default: self = .other
        }
    }

    var subject: String? {
        switch self {
        case .schema(let subjectVersion): subjectVersion.subject
        case .deleteSubject(let subject): subject
        case .config(let subject), .mode(let subject), .clearSubject(let subject),
            .association(let subject):
            subject
        case .highestID(let context):
            QualifiedSubject(context: context, name: Self.highestIDSubject).text
        case .context, .other: nil
        }
    }

    /// Compaction compares keys as bytes, so the members are in Confluent's order.
    var bytes: [UInt8] {
        let type =
            switch self {
            case .schema: "SCHEMA"
            case .config: "CONFIG"
            case .mode: "MODE"
            case .deleteSubject: "DELETE_SUBJECT"
            case .clearSubject: "CLEAR_SUBJECT"
            case .context: "CONTEXT"
            case .association: "ASSOC"
            case .highestID, .other: "NOOP"
            }
        let named = (name: "subject", value: subject.map(ExactJSON.string) ?? .null)
        let members: Members =
            switch self {
            case .schema(let subjectVersion):
                [named, ("version", .integer(subjectVersion.version)), ("magic", .integer(1))]
            case .context(let name):
                [
                    ("tenant", .string(Self.tenant)), ("context", .string(name)),
                    ("magic", .integer(0)),
                ]
            default: [named, ("magic", .integer(0))]
            }
        return Array(ExactJSON.object([("keytype", .string(type))] + members).text.utf8)
    }
}
