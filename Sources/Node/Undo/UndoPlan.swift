import ClusterMetadata
import NodeCore
import Security

/// Describes what an undo or a purge would do, in sentences for the operator; planning changes
/// nothing.
package struct UndoPlan: Sendable {
    package var act: ActSummary
    /// The name of the topic that would return, if one does.
    package var name: String?
    package var summary: String
    package var details: [String] = []
    package var warnings: [String] = []
    /// The state that would not come back as it was, or cannot be checked.
    package var differences: [Difference] = []
    /// The permissions that the caller needs; as in Kafka, Create on the cluster counts for every
    /// topic.
    package var needs: [(operation: AclOperation, resource: AclResource)] = []
    /// The ids of the act and of those that go with it.
    package var acts: [String]
    /// The groups that go back or lose their members, and so may read some records again.
    package var rewoundGroups: [String] = []
    /// The groups whose consumers, if any run, keep their positions, because they are no members.
    package var unreachedGroups: [String] = []
    /// Says which copy of the records a purge leaves; its result must say so too.
    package var remainder: String?
    var choices = UndoChoices()
    /// A leader or a coordinator did not respond, so another attempt may know more.
    var isUnchecked = false

    /// Whether the undo deletes the topic that has the name now.
    package var replacesTopic: Bool { choices.replaced != nil }
    package var keepsPositions: Bool { choices.keepsPositions }

    /// The losses; with any, the undo needs the operator's acceptance.
    package var missing: [String] { differences.filter { $0.effect == .loses }.map(\.detail) }

    mutating func lack(_ kind: StateKind, of name: String, _ sentence: String) {
        differences.append(Difference(kind, name, .loses, .decision, sentence))
    }

    mutating func lackResponse(_ kind: StateKind, of name: String, _ sentence: String) {
        isUnchecked = true
        lack(kind, of: name, sentence)
    }

    /// Differs between plans that the operator must see again; figures that grow are no part of it.
    package var basis: String {
        "\(acts) \(name ?? "") \(differences.count) \(warnings.count)"
            + (choices.replaced.map { " \($0)" } ?? "")
    }
}

/// How far an undo or a purge has come; the cluster completes it by itself.
package enum UndoProgress: Sendable, Equatable {
    case done
    /// With what is still awaited.
    case pending([String])
}

extension String {
    /// The first few of many names.
    static func listing(_ names: [some CustomStringConvertible]) -> String {
        let shown = names.prefix(8).map(\.description).joined(separator: ", ")
        return names.count > 8 ? "\(shown) and \(names.count - 8) more" : shown
    }
}
