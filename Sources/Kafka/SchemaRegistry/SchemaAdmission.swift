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
    package let context: String
    package let identifier: SchemaIdentifier

    package init(
        _ subject: Subject,
        topic: String,
        context: String = QualifiedSubject.defaultContext,
        _ identifier: SchemaIdentifier
    ) {
        (self.subject, self.topic) = (subject, topic)
        (self.context, self.identifier) = (context, identifier)
    }
}

extension StoredVersion {
    /// Under its own subject, or under an alias of that.
    func admissions(recordName: String?, as alias: String? = nil) -> [SchemaAdmission] {
        guard !isDeleted else { return [] }
        let subject = QualifiedSubject(alias ?? place.subject)
        let name = subject.name
        let topics: [(SchemaAdmission.Subject, String?)] = [
            (.topicKey, name.removing(suffix: "-key")),
            (.topicValue, name.removing(suffix: "-value")),
            (.record, name == recordName ? "" : nil),
            (.topicRecord, recordName.flatMap { name.removing(suffix: "-" + $0) }),
        ]
        return topics.flatMap { kind, topic -> [SchemaAdmission] in
            guard let topic else { return [] }
            return [.id(id), .guid(guid)].map {
                SchemaAdmission(kind, topic: topic, context: subject.context, $0)
            }
        }
    }
}

/// The admissions of topics whose subject is an alias.
struct AliasAdmissions {
    private var published: Set<SchemaAdmission> = []
    private var revision = 0

    /// Since the last call.
    mutating func takeChanges(in state: RegistryState) -> [(admission: SchemaAdmission, count: Int)]
    {
        guard exchange(&revision, with: state.revision) != state.revision else { return [] }
        let current = Set(
            state.aliases.flatMap { alias, target in
                (state.subjects[target] ?? [:]).values.flatMap {
                    $0.admissions(recordName: nil, as: alias)
                }
            }
        )
        defer { published = current }
        return current.subtracting(published).map { ($0, 1) }
            + published.subtracting(current).map { ($0, -1) }
    }
}
