import Bytes
import KafkaProtocol

/// Continues a partition from one replica, because its majority is lost.
///
///     pending      the survivor makes itself the only member; all other replicas are stale
///     concluded    it has reported that; each stale node discards its copy, and reports too
///     gone         no node is stale
///
/// A stale copy may hold committed entries that the survivor lacks, which Raft would never replace.
/// So a stale node does not host the partition until it has reported, however long it is down.
package struct SurvivorElection: Sendable, Equatable {
    /// The raw values are stored.
    package enum Stage: UInt8, Sendable, BinaryCodable {
        /// The survivor may lead only if its log is complete.
        case pending
        /// An operator has accepted the loss of the records that the survivor lacks.
        case pendingUnclean
        case concluded
    }

    package var survivor: NodeID
    /// The survivor leads in a term above this epoch.
    package var epoch: LeaderEpoch
    package var stage: Stage
    package var stale: [NodeID]

    package var isPending: Bool { stage != .concluded }

    package static func checkCanElectSurvivors(in image: MetadataImage) throws(MetadataError) {
        guard image.featureLevel < .level3 else { return }
        throw .init(
            .invalidRequest,
            "a partition without a majority needs feature level 3 to recover; upgrade every node, and"
                + " unset feature.level.max"
        )
    }
}

/// A step of a ``SurvivorElection``.
package enum SurvivorCommand: Sendable, Equatable {
    /// `revision` is that of the assignment for which the survivor was chosen.
    case elect(groupID: UInt64, node: NodeID, epoch: LeaderEpoch, revision: Int32, isUnclean: Bool)
    /// A stale node has discarded its copy; `epoch` is the election's.
    case discarded(groupID: UInt64, node: NodeID, epoch: LeaderEpoch)
}

extension SurvivorElection: BinaryCodable {
    package static let layout = Layout(Self.init, \.survivor, \.epoch, \.stage, \.stale)
}

/// The common fields come first, and a flag in place of a tag.
extension SurvivorCommand: BinaryCodable {
    package static let layout = Layout(
        Self.init(groupID:node:epoch:election:),
        fields: Field(\.fields.groupID),
        Field(\.fields.node),
        Field(\.fields.epoch),
        Field(\.fields.election, as: .optional(.pair(.standard, .standard)))
    )

    private init(groupID: UInt64, node: NodeID, epoch: LeaderEpoch, election: (Int32, Bool)?) {
        guard let (revision, isUnclean) = election else {
            self = .discarded(groupID: groupID, node: node, epoch: epoch)
            return
        }
        self = .elect(
            groupID: groupID,
            node: node,
            epoch: epoch,
            revision: revision,
            isUnclean: isUnclean
        )
    }

    private var fields:
        (groupID: UInt64, node: NodeID, epoch: LeaderEpoch, election: (Int32, Bool)?)
    {
        switch self {
        case .elect(let groupID, let node, let epoch, let revision, let isUnclean):
            (groupID, node, epoch, (revision, isUnclean))
        case .discarded(let groupID, let node, let epoch): (groupID, node, epoch, nil)
        }
    }
}
