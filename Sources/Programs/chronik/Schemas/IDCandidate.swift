import SchemaRegistry

/// A context that has a record's schema id; the record does not say in which context it was
/// written.
struct IDCandidate: Sendable {
    /// Why no context is chosen.
    struct Ambiguity: Error, CustomStringConvertible {
        let subject: String
        let contexts: [String]

        var description: String {
            let listed = contexts.prefix(10).map { "'\($0)'" }.joined(separator: ", ")
            return contexts.count > 1
                ? "it is ambiguous among the contexts \(listed)"
                : "only the context \(listed) has it, and not for \(subject)"
        }
    }

    private let context: String
    private let subjects: [String]
    private let text: String?

    /// `subjects` are those that hold the id in the context, named without it.
    ///
    /// `text` is `nil` if it is unknown, or is not the whole schema because of references.
    init(context: String, subjects: [String], text: String?) {
        (self.context, self.subjects, self.text) = (context, subjects, text)
    }

    /// The context in which the topic's `subject` has the id, or else the default one.
    ///
    /// `nil` without candidates. Confluent's registry takes the first of several; this takes none,
    /// unless they have the same schema.
    static func context(
        among candidates: [IDCandidate],
        for subject: String
    ) throws(Ambiguity) -> String? {
        let own = candidates.filter { $0.subjects.contains(subject) }
        let possible = (own.isEmpty ? candidates : own).sorted { $0.context < $1.context }
        guard let first = possible.first else { return nil }
        let agree = possible.dropFirst().allSatisfy { other in
            other.text.map { first.text?.utf8.elementsEqual($0.utf8) == true } ?? false
        }
        guard agree, !own.isEmpty || first.context == QualifiedSubject.defaultContext else {
            throw Ambiguity(subject: subject, contexts: possible.map(\.context))
        }
        return first.context
    }
}
