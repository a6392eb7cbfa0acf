import ClusterMetadata
import KafkaClient
import KafkaProtocol
import KafkaWire
import NodeCore
import Platform
import Security

/// A change that an operator is about to confirm, and that may delete something.
package enum PlannedAct: Sendable {
    case deleteTopics([String])
    case deleteRecords(topic: String)
    case deleteTable(TopicTable)
    case configure(topic: String, [MetadataCommand.ConfigAlteration])
    /// The values of one broker, or the defaults of all.
    case configureBrokers(NodeID?, [MetadataCommand.ConfigAlteration])
    case configureGroup(String, [MetadataCommand.ConfigAlteration])
    /// Resets or deletes offsets, or deletes the groups.
    case changeGroups([String])
}

/// Whether a ``PlannedAct`` deletes something, whether it could be undone, and for how long.
package struct UndoForecast: Sendable {
    /// Each text is the reason, as a clause; the cases are ordered from best to worst.
    package enum Outcome: Sendable, Hashable, Comparable {
        case kept
        case atRisk(String)
        case unknown(String)
        case final(String)
    }

    /// One for each topic or group that would lose something.
    package var outcomes: [(subject: ActSummary.Subject, outcome: Outcome)] = []
    /// The earlier acts that the change would end before their time.
    package var displaced: [Int64] = []
    /// How many records a new configuration would delete; empty for other changes.
    package var loss = RecordLoss()
    /// The offsets that it would delete or compact, in the partitions whose leaders have responded.
    package var offsets: [(partition: TopicPartition, offsets: Range<Offset>)] = []
    /// What all replicas together must download before tiering can end, by their leaders' disks.
    var downloadBytes = 0.0
    /// The topics whose tables would be deleted with them.
    var tables: [(topic: String, rows: Int64)] = []
    /// Why not even the subjects are known.
    var failure: String?
    let time: ClusterTime
    var retention: Milliseconds

    /// `nil` if the change makes no act, and deletes nothing for the whole cluster.
    package var worst: Outcome? { failure.map { .unknown($0) } ?? outcomes.map(\.outcome).max() }

    /// Whether the change deletes data, or ends acts that keep some; `nil` if that is unknown.
    package var deletes: Bool? { failure == nil ? !outcomes.isEmpty || !displaced.isEmpty : nil }

    /// `nil` unless all that the change deletes would be kept.
    package var until: ClusterTime? { worst == .kept ? time + retention : nil }

    package var sentence: String { sentence { _ in true } }

    /// The text for a plan, which names only the visible subjects; empty if there is nothing to say.
    package func sentence(naming isVisible: (ActSummary.Subject) -> Bool) -> String {
        let kinds = Set(outcomes.map(\.outcome)).sorted(by: >)
        var sentences = worst.map { [text(of: $0, for: "")] } ?? []
        if kinds.count > 1 {
            sentences = kinds.map { kind in
                let subjects = outcomes.filter { $0.outcome == kind }.map(\.subject)
                let names =
                    subjects.allSatisfy(isVisible)
                    ? String.listing(subjects.map(\.resource.name.wireText))
                    : "\(subjects.count) of them"
                return text(of: kind, for: " for \(names)")
            }
        }
        let named = tables.filter { isVisible(.topic($0.topic)) }.map {
            "\(TopicTable.name(ofTopic: $0.topic)) (\(counted($0.rows, "row")))"
        }
        if !named.isEmpty {
            let noun = named.count == 1 ? "table" : "tables"
            sentences.insert("This also deletes the \(noun) \(String.listing(named)).", at: 0)
        }
        if !displaced.isEmpty {
            sentences.append("It makes \(counted(displaced.count, "earlier act")) final early.")
        }
        if downloadBytes > 0 {
            let size = ByteSize.rounded(Int64(min(downloadBytes, 1e18)))
            sentences.append(
                "The replicas must download about \(size) in all. The objects stay until they have,"
                    + " so tiering does not end while that does not fit on their disks. A lower"
                    + " retention or local retention keeps less."
            )
        }
        return sentences.joined(separator: " ")
    }

    /// Counts what the reductions take from their partitions, by the leaders' responses.
    mutating func count(_ reductions: [Reduction], by splits: [UInt64: LossSurvey.Split]) {
        func bounds(_ offsets: Range<Offset>) -> OffsetBounds {
            OffsetBounds(start: offsets.lowerBound.rawValue, end: offsets.upperBound.rawValue)
        }
        for reduction in reductions {
            for partition in reduction.partitions {
                guard let split = splits[partition.groupID] else {
                    loss.add(nil)
                    continue
                }
                if reduction.movesStart { loss.add(bounds(split.deleted)) }
                if reduction.beginsCompaction { loss.add(compacted: bounds(split.remaining)) }
                if reduction.tieringEnd != nil {
                    downloadBytes +=
                        Double(split.remoteOnlyBytes) * Double(partition.replicas.count)
                }
                let last = reduction.beginsCompaction ? split.remaining : split.deleted
                let id = TopicPartition(topic: reduction.new.name, partition: partition.index)
                offsets.append((id, split.deleted.lowerBound..<last.upperBound))
            }
        }
    }

    private func text(of outcome: Outcome, for names: String) -> String {
        let period = ConfigUnits.spoken(retention)
        switch outcome {
        case .kept: return "\(names.isEmpty ? "It" : "The rest") can be undone for \(period)."
        case .atRisk(let reason): return "Do not count on an undo\(names): \(reason)."
        case .unknown(let reason):
            return "Whether an undo will be possible\(names) is not known: \(reason)."
        case .final(let reason):
            return "This cannot be undone\(names)."
                + " \(reason.prefix(1).uppercased())\(reason.dropFirst())."
        }
    }
}
