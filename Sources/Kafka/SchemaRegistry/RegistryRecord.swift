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

/// What a record is about.
///
/// A subject of `nil` is the whole registry.
enum RegistryKey: Hashable {
    case schema(SubjectVersion)
    case config(String?)
    case mode(String?)
    case deleteSubject(String)
    case clearSubject(String?)
    /// Outlives the schema that had the id; a NOOP, which other registries skip.
    case highestID
    /// Of a kind that changes nothing here.
    case other

    private static let highestIDSubject = "__chronik_highest_id"

    init?(_ bytes: [UInt8]) {
        guard let json = ExactJSON.document(bytes), let type = json["keytype"]?.stringValue else {
            return nil
        }
        let subject = json["subject"]?.stringValue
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
        case "CLEAR_SUBJECT": self = .clearSubject(subject)
        case "NOOP" where subject == Self.highestIDSubject: self = .highestID
        default: self = .other
        }
    }

    /// Compaction compares keys as bytes, so the members are in Confluent's order.
    var bytes: [UInt8] {
        let (type, subject): (String, String?) =
            switch self {
            case .schema(let place): ("SCHEMA", place.subject)
            case .config(let subject): ("CONFIG", subject)
            case .mode(let subject): ("MODE", subject)
            case .deleteSubject(let subject): ("DELETE_SUBJECT", subject)
            case .clearSubject(let subject): ("CLEAR_SUBJECT", subject)
            case .highestID: ("NOOP", Self.highestIDSubject)
            case .other: ("NOOP", nil)
            }
        var members: Members = [
            ("keytype", .string(type)), ("subject", subject.map(ExactJSON.string) ?? .null),
        ]
        if case .schema(let place) = self {
            members += [("version", .integer(place.version)), ("magic", .integer(1))]
        } else {
            members.append(("magic", .integer(0)))
        }
        return Array(ExactJSON.object(members).text.utf8)
    }
}

extension String {
    var withoutDefaultContext: String { hasPrefix(":.:") ? String(dropFirst(3)) : self }

    /// Each of Confluent's contexts has ids of its own.
    var isInOtherContext: Bool { hasPrefix(":.") }
}
