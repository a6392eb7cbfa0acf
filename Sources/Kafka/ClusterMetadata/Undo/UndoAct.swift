import Bytes
import KafkaProtocol
import KafkaWire
import Platform

/// A deletion that can be undone until it is final.
package struct UndoAct: Sendable, Equatable {
    package enum Kind: Sendable, Equatable {
        case topicDeletion
        /// A client's request is split among the partitions' leaders; `nodes` have received their
        /// part.
        case recordDeletion(nodes: [NodeID])
        /// A mirror has followed a jump of its source's log start.
        case mirrorStart
        /// Retention was shortened, or tiering ended, or both; see ``UndoAct/endsTiering``.
        case retention(previous: [PreviousValue])
        /// `copy` is a kept topic that takes the records before they are compacted. If the limit of
        /// partitions did not allow it, it does not exist, and compaction waits until the act is final.
        case compaction(previous: [PreviousValue], copy: KafkaUUID)
        /// The topic's table is hidden; needs ``FeatureLevel/level6``.
        case tableDeletion(previous: [PreviousValue], folder: String)
    }

    package enum State: Sendable, Equatable {
        case kept
        /// `name` is reserved for the topic that returns, if one does.
        case undoing(name: String?)
        /// The act is final, and its data is being erased.
        case purging(since: ClusterTime)
    }

    /// The value of a topic's key before the act.
    package struct PreviousValue: Sendable, Equatable {
        package let key: String
        package let value: String
        /// False if the value was a default.
        package let wasSet: Bool

        var isLimit: Bool {
            key.hasPrefix("retention.") || DeletingKeys.localRetention.contains(key)
        }
    }

    /// Increases from 1, and is never reused.
    package let id: Int64
    package var kind: Kind
    package let topicID: KafkaUUID
    /// The topic's name at the time.
    package let topic: String
    /// `nil` if a link or the nodes' settings caused the act, rather than a client.
    ///
    /// ``UndoState/principals(of:)`` also has those whose deletions were merged into it.
    package let principal: String?
    package let time: ClusterTime
    /// The time of the last request that was merged into the act; the undo period starts here.
    package var lastTime: ClusterTime
    package var state = State.kept
    /// Whether the bucket may hold the purged data; set by the purge, which may remove the topic.
    package var wasTiered = false

    /// Whether it has moved the log start of a topic that clients still see.
    package var movesStart: Bool {
        switch kind {
        case .recordDeletion, .mirrorStart, .retention: true
        case .topicDeletion, .compaction, .tableDeletion: false
        }
    }

    /// Whether it keeps a remote log that the end of tiering deletes; from feature level 6 on.
    package var endsTiering: Bool {
        previousValues.contains { DeletingKeys.localRetention.contains($0.key) }
    }

    /// Whether the topic's `retention.*` only hides records while the act is kept.
    package var shortensRetention: Bool {
        guard case .retention(let previous) = kind else { return false }
        return !endsTiering || previous.contains { DeletingKeys.retention.contains($0.key) }
    }

    /// The topic that exists only for this act.
    package var keptTopicID: KafkaUUID? {
        switch kind {
        case .topicDeletion: topicID
        case .compaction(_, let copy): copy
        case .recordDeletion, .mirrorStart, .retention, .tableDeletion: nil
        }
    }

    /// The folder of the table that the act keeps without its topic.
    package var deletedTable: String? {
        if case .tableDeletion(_, let folder) = kind { folder } else { nil }
    }

    /// The topic that holds the records which the act keeps; zero if it keeps only a table.
    package var holdingTopicID: KafkaUUID { deletedTable == nil ? keptTopicID ?? topicID : .zero }

    package var previousValues: [PreviousValue] {
        switch kind {
        case .retention(let previous), .compaction(let previous, _),
            .tableDeletion(let previous, _):
            previous
        case .topicDeletion, .recordDeletion, .mirrorStart: []
        }
    }

    package var isPurging: Bool { if case .purging = state { true } else { false } }
    package var isUndoing: Bool { if case .undoing = state { true } else { false } }
}

/// Why an act was removed from the metadata; the raw values are stored.
package enum UndoEnding: UInt8, Sendable, BinaryCodable {
    case undone = 1
    case purged = 2
    case expired = 3
    case freeSpace = 4
    case partitionLimit = 5
    case actLimit = 6
    /// A later deletion in the topic was final, because of `undo.enable`; from feature level 5 on.
    case optedOut = 7

    /// Why the act became final before its time; `nil` if it did not, or on request.
    package var earlyCause: String? {
        switch self {
        case .undone, .purged, .expired: nil
        case .freeSpace: "a disk is low on free space"
        case .partitionLimit: "the cluster is at its limit of partitions"
        case .actLimit: "the cluster or the topic is at its limit of acts"
        case .optedOut: "the topic has \(UndoState.enableKey)=false"
        }
    }
}

/// One change of the ``UndoState`` or of a kept topic; it needs ``FeatureLevel/level4``.
package enum UndoRecord: Sendable, Equatable {
    case act(UndoAct)
    case end(act: Int64, UndoEnding)
    /// Like ``MetadataRecord/topic(id:name:)``, for a topic whose directories have another name.
    case topic(id: KafkaUUID, name: String, directory: String)
    case rename(topicID: KafkaUUID, to: String)
    /// Occurs only in snapshots.
    case nextID(Int64)
    case deferredMarker(act: Int64, DeferredMarker)
    /// Needs ``FeatureLevel/level5``.
    case positions(act: Int64, ActPositions)
    /// Follows the topic's removal; needs ``FeatureLevel/level5``.
    case remains(TopicRemains)
    /// Occurs only in snapshots, from ``FeatureLevel/level5`` on.
    case endedEarly(UndoAct, UndoEnding)
    /// Another principal's deletion was merged into the act; needs ``FeatureLevel/level6``.
    case joined(act: Int64, principal: String)
}

/// It needs ``FeatureLevel/level4``.
package enum UndoCommand: Sendable, Equatable {
    /// Creates or finds the act under which a node hides records; the response is
    /// ``MetadataResult/act(_:)``.
    case deleteRecords(topicID: KafkaUUID, node: NodeID, isMirror: Bool)
    /// Begins an undo; `name` is required for a deleted topic, and for restoring an uncompacted
    /// copy.
    case begin(act: Int64, name: String?)
    /// Like `begin`; needs ``FeatureLevel/level5``, as `setPositions` does.
    case beginWith(UndoChoices, act: Int64, name: String?)
    /// Ignored once an undo has decided on the act's positions.
    case setPositions(act: Int64, ActPositions)
    /// `isTiered`: a replica has objects in the bucket, whatever the metadata leader's defaults say.
    case purge(act: Int64, isTiered: Bool = false)
    /// The rest of the cluster has done its part of an undo or a purge.
    ///
    /// An undo is refused if the act has more deferred markers than the `markers` that were delivered.
    case finish(act: Int64, markers: Int32 = 0)
    /// Makes the expired acts final.
    case expire
    /// Makes an act final because a disk is low on free space.
    case yield(act: Int64)
    /// Ends an undo that was to drop a compaction's copy, because the copy is still needed.
    case keepCopy(act: Int64)
    case deferMarker(act: Int64, DeferredMarker)
    /// Adds a purging act per target; ``MetadataResult/act(_:)`` has the first of their consecutive
    /// ids. Needs ``FeatureLevel/level5``.
    case erase(topic: String, [ErasureTarget])
}
