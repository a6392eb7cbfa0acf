import Schemas

/// A schema that records of a topic may name.
package struct SchemaAdmission: Sendable, Hashable {
    /// How the subject that has the schema is named.
    package enum Subject: Sendable {
        case topicKey, topicValue, record, topicRecord
        /// The target of an alias, whatever its name; `topic` holds the name with its context.
        case aliasTarget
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

    /// The admission of the alias's target, if the topic's subject is one of `aliases`.
    package func following(_ aliases: [String: String]) -> Self? {
        guard !aliases.isEmpty, subject == .topicKey || subject == .topicValue else { return nil }
        let name = topic + (subject == .topicKey ? "-key" : "-value")
        return aliases[QualifiedSubject(context: context, name: name).text].map {
            Self(.aliasTarget, topic: $0, identifier)
        }
    }
}

extension StoredVersion {
    fileprivate var identifiers: [SchemaIdentifier] { [.id(id)] + guids.map { .guid($0) } }

    func admissions(recordName: String?) -> [SchemaAdmission] {
        guard !isDeleted else { return [] }
        let subject = QualifiedSubject(subjectVersion.subject)
        let name = subject.name
        let topics: [(SchemaAdmission.Subject, String?)] = [
            (.topicKey, name.removing(suffix: "-key")),
            (.topicValue, name.removing(suffix: "-value")),
            (.record, name == recordName ? "" : nil),
            (.topicRecord, recordName.flatMap { name.removing(suffix: "-" + $0) }),
        ]
        return topics.flatMap { kind, topic -> [SchemaAdmission] in
            guard let topic else { return [] }
            return identifiers.map {
                SchemaAdmission(kind, topic: topic, context: subject.context, $0)
            }
        }
    }
}

/// The admissions of the subjects that are targets of aliases.
struct AliasAdmissions {
    private var published: Set<SchemaAdmission> = []
    private var revision = 0

    /// Since the last call.
    mutating func takeChanges(in state: RegistryState) -> [(admission: SchemaAdmission, count: Int)]
    {
        guard exchange(&revision, with: state.revision) != state.revision else { return [] }
        var current: Set<SchemaAdmission> = []
        for target in Set(state.aliases.values) {
            for version in (state.subjects[target] ?? [:]).values where !version.isDeleted {
                for identifier in version.identifiers {
                    current.insert(SchemaAdmission(.aliasTarget, topic: target, identifier))
                }
            }
        }
        defer { published = current }
        return current.subtracting(published).map { ($0, 1) }
            + published.subtracting(current).map { ($0, -1) }
    }
}
