import Bytes
import ClusterMetadata
import KafkaMessages
import KafkaProtocol

/// The log starts that an act is about to give some partitions of its topic.
package struct StartMove: Sendable, BinaryCodable {
    package let act: Int64
    package let topicID: KafkaUUID
    package var starts: [Int32: Offset]

    package init(act: Int64, topicID: KafkaUUID, starts: [Int32: Offset]) {
        (self.act, self.topicID, self.starts) = (act, topicID, starts)
    }

    package static let layout = Layout(Self.init, \.act, \.topicID, \.starts)
}

/// What an undo shows to consumers again.
package struct RewindScope: Sendable, BinaryCodable {
    package enum Subject: Sendable, BinaryCodable {
        /// The offsets that return, by partition.
        case records([Range<Offset>])
        /// A whole topic, under a name that another topic may have had.
        case topic(name: String)

        package static let layout = Layout<Self>(cases: [
            Case(1, Self.records, as: ActPositions.rangesLayout) {
                if case .records(let ranges) = $0 { ranges } else { nil }
            },
            Case(2, Self.topic) { if case .topic(let name) = $0 { name } else { nil } },
        ])
    }

    package let subject: Subject
    let topicID: KafkaUUID
    /// The acts that are undone together, oldest first.
    package let acts: [Int64]

    package init(_ subject: Subject, of topicID: KafkaUUID, acts: [Int64]) {
        (self.subject, self.topicID, self.acts) = (subject, topicID, acts)
    }

    package static let layout = Layout(Self.init(_:of:acts:), \.subject, \.topicID, \.acts)
}

/// What an undo does to one group.
package struct RewindSummary: Sendable, Equatable, BinaryCodable {
    package let group: String
    /// The members that are removed, and join again.
    package var members = 0
    /// By how many offsets the committed positions go back in all.
    package var distance: Int64 = 0
    /// In some partition it had no position, and goes back to the first record that returns.
    package var lackedPosition = false
    /// It began at the log start that the act had moved, and cannot go back while it has workers.
    package var isLateShareGroup = false
    /// No member reads the topic, so a consumer that runs now has assigned its own partitions.
    package var isUnreached: Bool { members == 0 && !isLateShareGroup }

    package static let layout = Layout({ Self(group: $0) }, fields: Field(\.group, as: .longText))
        .then(\.members, as: .uint32)
        .then(\.distance)
        .then(\.lackedPosition)
        .then(\.isLateShareGroup)
}
