import Bytes
import KafkaProtocol
import KafkaWire
import Platform

/// The Iceberg table of a topic, from before its first file until all its files are deleted.
package struct TopicTable: Sendable, Equatable, BinaryCodable {
    package enum State: Sendable, Equatable, BinaryCodable {
        /// Clients see it unless its topic is deleted.
        case live
        /// Deleted, and kept for an ``UndoAct``.
        case hidden
        case erasing
        /// No file was left, and no node was writing one; a delayed write may still arrive.
        case erased(at: ClusterTime)

        package static let layout = Layout<Self>(cases: [
            Case(1, .live),
            Case(2, .hidden),
            Case(3, .erasing),
            Case(4, Self.erased) { if case .erased(let time) = $0 { time } else { nil } },
        ])
    }

    /// A commit has a position for each partition, and must fit into one batch.
    package static let maxPartitions = 10_000

    /// The name of its folder under `tables/`, which identifies the table.
    package let folder: String
    package let topicID: KafkaUUID
    /// The topic's name at the last commit.
    package var topic: String
    /// The node whose data directory has the files; `nil` if the object store has them.
    package let node: NodeID?
    package var state: State
    package var progress: TableProgress

    /// Whether its files must stay: it is live or hidden.
    package var keepsRows: Bool { state == .live || state == .hidden }

    package static let layout = Layout(
        Self.init,
        \.folder,
        \.topicID,
        \.topic,
        \.node,
        \.state,
        \.progress
    )

    /// A topic's name with `_` for each dot, since ClickHouse splits names at dots.
    package static func name(ofTopic topic: String) -> String {
        String(topic.map { $0 == "." ? "_" : $0 })
    }

    /// The beginning of the folders of all topics of this name; a file name has at most 255 bytes.
    package static func folderPrefix(ofTopic topic: String) -> String {
        name(ofTopic: topic).prefix(200) + "-"
    }

    /// The folder of a topic's first table; later tables add a number.
    ///
    /// A restored cluster that does not know the table derives the same folder, and so finds its files.
    package static func firstFolder(ofTopic topic: String, id: KafkaUUID) -> String {
        let digits = String(id.high ^ id.low, radix: 16)
        return folderPrefix(ofTopic: topic) + repeatElement("0", count: 16 - digits.count) + digits
    }
}

/// One change of the ``TableState``; it needs ``FeatureLevel/level6``.
package enum TableRecord: Sendable, Equatable, BinaryCodable {
    case table(TopicTable)
    case remove(folder: String)
    /// Appends to the positions of the `table` record before it, in the same batch.
    case positions(folder: String, [TablePosition])

    package static let layout = Layout<Self>(cases: [
        Case(1, Self.table) { if case .table(let table) = $0 { table } else { nil } },
        Case(2, Self.remove) { if case .remove(let folder) = $0 { folder } else { nil } },
        Case(3, Self.positions) {
            if case .positions(let folder, let more) = $0 { (folder, more) } else { nil }
        },
    ])
}

/// It needs ``FeatureLevel/level6``, and may be repeated.
package enum TableCommand: Sendable, Equatable, BinaryCodable {
    /// Registers a topic's table before its first file is written, unless it has one.
    case create(topicID: KafkaUUID, node: NodeID?, positions: [TablePosition])
    /// Refused unless it has the next revision.
    case commit(folder: String, TableProgress)
    /// Hides the table under an ``UndoAct``, and turns `iceberg.mode` off.
    case delete(folder: String)
    /// Moves a table from `erasing` to `erased`.
    case confirmErasure(folder: String)
    /// Removes a table that is `erased`.
    case forget(folder: String)
    /// Registers a folder as `erasing` for the purge of an act, unless a table has it.
    case eraseForgotten(folder: String, act: Int64)

    package static let layout = Layout<Self>(cases: [
        Case(1, Self.create) {
            if case .create(let id, let node, let all) = $0 { (id, node, all) } else { nil }
        },
        Case(2, Self.commit) {
            if case .commit(let folder, let progress) = $0 { (folder, progress) } else { nil }
        },
        Case(3, Self.delete) { if case .delete(let folder) = $0 { folder } else { nil } },
        Case(4, Self.confirmErasure) {
            if case .confirmErasure(let folder) = $0 { folder } else { nil }
        },
        Case(5, Self.forget) { if case .forget(let folder) = $0 { folder } else { nil } },
        Case(6, Self.eraseForgotten) {
            if case .eraseForgotten(let folder, let act) = $0 { (folder, act) } else { nil }
        },
    ])
}
