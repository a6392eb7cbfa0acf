import Bytes
import KafkaProtocol

/// A partition goes on from one replica, because its majority is gone.
///
///     pending      the survivor makes itself the only member; all other replicas are stale
///     concluded    it has reported that; each stale node discards its copy, and reports too
///     gone         no node is stale
///
/// A stale copy may hold committed entries that the survivor lacks, which Raft would never replace.
/// So its node hosts nothing of the partition until it has reported, however long it is down.
package struct SurvivorElection: Sendable, Equatable {
    /// The numbers are stored.
    package enum Stage: UInt8, Sendable {
        /// The survivor may lead only if it is complete.
        case pending
        /// An operator has accepted the loss of what it lacks.
        case pendingUnclean
        case concluded
    }

    package var survivor: Int32
    /// The survivor leads above it.
    package var epoch: Int32
    package var stage: Stage
    package var stale: [Int32]

    package var isPending: Bool { stage != .concluded }
}

/// A step of a ``SurvivorElection``.
package enum SurvivorCommand: Sendable, Equatable {
    /// `revision` is that of the assignment for which the survivor was chosen.
    case elect(groupID: UInt64, node: Int32, epoch: Int32, revision: Int32, isUnclean: Bool)
    /// A stale node has discarded its copy; `epoch` is the election's.
    case discarded(groupID: UInt64, node: Int32, epoch: Int32)
}

extension MetadataImage {
    package func checkCanElectSurvivors() throws(MetadataError) {
        guard featureLevel < .level3 else { return }
        throw .init(
            .invalidRequest,
            "a partition without a majority needs feature level 3 to recover; upgrade every node, and"
                + " unset feature.level.max"
        )
    }

    /// The replicas whose data directory was given up, and that may still be members.
    package func lostReplicas(of assignment: ReplicaAssignment) -> [Int32] {
        assignment.replicas.filter {
            assignment.renewing.contains($0) || broker($0)?.mayBeReplaced == true
        }
    }
}

/// Layout: survivor i32, epoch i32, stage u8, the stale brokers.
extension SurvivorElection {
    func write(to writer: inout ByteWriter) {
        writer.write(survivor)
        writer.write(epoch)
        writer.write(stage.rawValue)
        writer.write(brokers: stale)
    }

    init(from reader: inout ByteReader) throws(MalformedBytes) {
        survivor = try reader.read()
        epoch = try reader.read()
        let raw: UInt8 = try reader.read()
        guard let stage = Stage(rawValue: raw) else { throw .unsupportedVersion(Int16(raw)) }
        self.stage = stage
        stale = try reader.readBrokers()
    }
}

/// Layout: group u64, node i32, epoch i32, elects u8, and then revision i32, is unclean u8.
extension SurvivorCommand {
    func write(to writer: inout ByteWriter) {
        switch self {
        case .elect(let groupID, let node, let epoch, _, _),
            .discarded(let groupID, let node, let epoch):
            writer.write(groupID)
            writer.write(node)
            writer.write(epoch)
        }
        guard case .elect(_, _, _, let revision, let isUnclean) = self else {
            return writer.write(flag: false)
        }
        writer.write(flag: true)
        writer.write(revision)
        writer.write(flag: isUnclean)
    }

    static func read(_ reader: inout ByteReader) throws(MalformedBytes) -> SurvivorCommand {
        let groupID: UInt64 = try reader.read()
        let node: Int32 = try reader.read()
        let epoch: Int32 = try reader.read()
        guard try reader.readFlag() else {
            return .discarded(groupID: groupID, node: node, epoch: epoch)
        }
        return .elect(
            groupID: groupID,
            node: node,
            epoch: epoch,
            revision: try reader.read(),
            isUnclean: try reader.readFlag()
        )
    }
}
