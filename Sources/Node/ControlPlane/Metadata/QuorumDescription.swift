import Bytes
import ClusterMetadata
import KafkaProtocol
import NodeCore
import Partitions
import Platform
import Raft
import RaftRuntime

/// The state of the metadata's Raft group; positions are Raft indexes.
package struct QuorumDescription: Sendable, Equatable, BinaryCodable {
    package struct Replica: Sendable, Equatable, BinaryCodable {
        package let node: NodeID
        package let isVoter: Bool
        /// -1 if unknown, like the two times.
        package var logEnd: Int64 = -1
        package var lastContact: ClusterTime = -1
        package var lastCaughtUp: ClusterTime = -1

        package static let layout = Layout(
            Self.init,
            \.node,
            \.isVoter,
            \.logEnd,
            \.lastContact,
            \.lastCaughtUp
        )
    }

    package let leader: NodeID
    package let epoch: LeaderEpoch
    package let commit: Int64
    /// Sorted by node.
    package let replicas: [Replica]

    package static let layout = Layout(Self.init, \.leader, \.epoch, \.commit, \.replicas)
        .version(0)
        .ignoringTrailingBytes
}

extension QuorumDescription {
    /// Describes the quorum as one replica sees it; only the leader knows the others' progress.
    init(_ status: RaftStatus, leader: NodeID, linked peers: PeerView, now: ClusterTime) {
        self.leader = leader
        epoch = LeaderEpoch(status.term)
        commit = Int64(clamping: status.commit.rawValue)
        replicas = status.membership.members.map { id in
            var replica = Replica(node: id.node, isVoter: status.membership.isVoter(id))
            let isOwn = id == status.id
            let match = isOwn ? status.lastIndex : status.peers.first { $0.id == id }?.match
            guard let match, match > .zero else {
                // The leader has at least what it has committed.
                if id.node == leader { replica.logEnd = Int64(clamping: status.commit.rawValue) }
                return replica
            }
            replica.logEnd = Int64(clamping: match.rawValue)
            guard isOwn || peers.isLinked(id) else { return replica }
            replica.lastContact = now
            if match >= status.commit { replica.lastCaughtUp = now }
            return replica
        }.sorted { $0.node < $1.node }
    }

    private static let timeout = Nanoseconds.seconds(5)

    /// The quorum as its confirmed leader sees it; `nil` if there is no such leader in time.
    package static func current(in metadata: isolated MetadataService) async -> QuorumDescription? {
        let deadline = metadata.clock.system.monotonic + timeout
        while metadata.clock.system.monotonic < deadline {
            if let description = await askLeader(in: metadata, until: deadline) {
                return description
            }
            await metadata.loop.sleep(for: MetadataService.pause)
        }
        return nil
    }

    private static func askLeader(
        in metadata: isolated MetadataService,
        until deadline: MonotonicTime
    ) async -> QuorumDescription? {
        guard let network = metadata.network, let leader = metadata.leader,
            leader != metadata.nodeID
        else { return await confirmed(in: metadata) }
        let left = max(1, deadline - metadata.clock.system.monotonic)
        do {
            let call = MetadataCallHandler.quorumCall
            let response = try await network.send(call, (), to: leader, within: left)
            return try? QuorumDescription(decoding: response)
        } catch {
            // A leader of release 0.1.0 refuses the call, but can confirm what this node knows.
            guard case .failed(.refused) = error, await metadata.isCurrent() else { return nil }
            return local(in: metadata)
        }
    }

    /// `nil` unless a majority confirms that this node leads.
    static func confirmed(in metadata: isolated MetadataService) async -> QuorumDescription? {
        guard (try? await metadata.confirmLeading()) != nil else { return nil }
        return local(in: metadata)
    }

    private static func local(in metadata: isolated MetadataService) -> QuorumDescription? {
        guard let replica = metadata.partition?.replica, let leader = metadata.leader else {
            return nil
        }
        return QuorumDescription(
            replica.status,
            leader: leader,
            linked: replica.manager.peers,
            now: metadata.clock.now
        )
    }
}
