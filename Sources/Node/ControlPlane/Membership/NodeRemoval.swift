import Admin
import ClusterMetadata
import KafkaProtocol
import NodeCore
import Platform
import RaftRuntime
import Security

/// Replaces, drains and removes nodes at an operator's request.
package struct NodeRemoval: Sendable {
    /// Shorter than the timeout of an admin request.
    private static let timeout = Nanoseconds.milliseconds(4_000)
    private static let pause = Nanoseconds.milliseconds(20)

    private let cluster: ClusterState
    /// The client on whose behalf the metadata is changed; `nil` for the admin port, which has
    /// authorized the request.
    package var client: ClientIdentity?

    package init(cluster: ClusterState) { self.cluster = cluster }

    private var image: MetadataImage { cluster.image }

    package func replaceNode(_ id: NodeID) async -> NodeChangeResult {
        guard let known = image.broker(id) else { return .unknownNode }
        let directoryID = known.registration.directoryID
        return await write(.replaceBroker(id: id, directoryID: directoryID))
    }

    /// Removes the node as a metadata voter first, since an absent voter counts towards the quorum
    /// size.
    package func removeNode(_ id: NodeID) async -> NodeChangeResult {
        guard image.broker(id) != nil else { return .unknownNode }
        let isMovingKept = await drainKeptReplicas(of: id)
        let image = image
        do {
            try PlacementRules(image).checkWithoutReplicas(id)
        } catch {
            return isMovingKept
                ? .movingKeptReplicas(reason: error.message) : .refused(reason: error.message)
        }
        if let known = image.broker(id),
            known.status == .leaving || (known.isDraining && !known.isFenced)
        {
            return await removeDrained(id)
        }
        let given = await replaceNode(id)
        guard given == .done else { return given }
        let deadline = cluster.loop.clock.monotonic + Self.timeout
        while await isInQuorum(id) {
            guard cluster.loop.clock.monotonic < deadline else {
                return .unavailable(reason: "node \(id) is still in the metadata quorum; ask again")
            }
            await cluster.loop.sleep(for: Self.pause)
        }
        return await write(.unregisterBroker(id: id))
    }

    /// Waits briefly for a node's last replicas to move, if they belong to kept topics, which only
    /// a drain moves.
    ///
    /// - Returns: Whether only such replicas remained and the node is draining.
    private func drainKeptReplicas(of id: NodeID) async -> Bool {
        let image = image
        guard let known = image.broker(id), known.isDraining || known.isFenced,
            case let kept = KeptTopics(image).replicaCount(on: id), kept > 0,
            kept == image.topics.loads[id]?.replicas,
            await setDraining(true, of: id) == .done
        else { return false }
        await wait(Self.timeout / 8) { $0.topics.loads[id]?.replicas ?? 0 == 0 }
        return true
    }

    package func setDraining(_ isDraining: Bool, of id: NodeID) async -> NodeChangeResult {
        guard image.broker(id) != nil else { return .unknownNode }
        do {
            // A leader of an earlier release could not read the command.
            try PlacementRules(image).checkCanDrain()
        } catch {
            return .refused(reason: error.message)
        }
        return await write(.setBrokerStatus(id: id, isDraining ? .draining : .active))
    }

    /// The metadata leader completes the removal, whether or not anybody waits for it.
    private func removeDrained(_ id: NodeID) async -> NodeChangeResult {
        guard id != cluster.nodeID else {
            return .refused(reason: "node \(id) cannot remove itself; ask another node")
        }
        let begun = await write(.setBrokerStatus(id: id, .leaving))
        guard begun == .done else { return image.broker(id) == nil ? .done : begun }
        await wait(Self.timeout) { $0.broker(id) == nil }
        return image.broker(id) == nil
            ? .done : .unavailable(reason: "node \(id) is being removed; ask again")
    }

    /// The caller may be on any loop, and a timer is set only from its own.
    private func wait(
        _ nanoseconds: Nanoseconds,
        until holds: @escaping @Sendable (MetadataImage) -> Bool
    ) async {
        await Task(executorPreference: cluster.loop) { [cluster] in
            await cluster.published.wait(on: cluster.loop, nanoseconds: nanoseconds, until: holds)
        }.value
    }

    /// Whether the node is a metadata voter or learner, according to this node's copy of the log.
    private func isInQuorum(_ id: NodeID) async -> Bool {
        guard let group = await cluster.metadata.view().group else { return true }
        return GroupMembers(group.membership).contains(id)
    }

    private func write(_ change: MetadataCommand.Request) async -> NodeChangeResult {
        do {
            try await cluster.metadata.write(MetadataCommand(change), for: client).requireDone()
            return .done
        } catch {
            return error.code == .invalidRequest || error.code == .clusterAuthorizationFailed
                ? .refused(reason: error.message) : .unavailable(reason: error.message)
        }
    }
}
