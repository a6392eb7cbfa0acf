import Bytes
import ClusterMetadata
import ControlPlane
import Coordination
import Coordinators
import KafkaMessages
import KafkaProtocol
import NodeCore
import Platform
import ShareDelivery

/// Reads and replaces the delivery state of this cluster's share groups, for a link.
struct DeliveryImporter: NodeCallHandler {
    private static let usesCall = NodeCall(
        .shareGroupUses,
        request: [String].layout.ignoringTrailingBytes,
        response: ShareGroupUses.layout
    )
    private static let importCall = NodeCall(
        .importDeliveries,
        request: DeliveryImport.layout,
        response: ErrorCode.layout.ignoringTrailingBytes
    )
    /// The coordinator commits the states of a call in one batch.
    private static let maxCallBytes = 256 << 10

    let cluster: ClusterState
    let groups: GroupService
    let shares: ShareStateClient
    let topics: any OnDemandTopics

    /// Whether whole states can be read and imported; until then only start offsets, forwards.
    var carriesWholeState: Bool { cluster.image.featureLevel >= .level4 }

    private var hasCoordinators: Bool {
        cluster.image.topic(InternalTopic.consumerOffsets.rawValue) != nil
    }

    var routes: [any NodeCallRoute] {
        [
            Self.usesCall.route { ids, _ in await usesHere(of: ids) },
            Self.importCall.route { request, _ in await commitHere(request) },
        ]
    }

    // MARK: Reading

    /// Returns the use of these groups and of all share groups, omitting those whose coordinator
    /// does not respond.
    func uses(of ids: [String]) async -> ShareGroupUses {
        var all = ShareGroupUses()
        guard carriesWholeState, hasCoordinators else {
            for id in ids { all.shareGroups[id] = ShareGroupUse() }
            return all
        }
        let found = await cluster.loop.concurrently(cluster.nodeIDs.filter(cluster.isLive)) {
            node -> ShareGroupUses? in
            let own = ids.filter { groups.coordinator(of: $0) == node }
            guard node != cluster.nodeID else { return await usesHere(of: own) }
            return try? await cluster.network?.send(
                Self.usesCall,
                own,
                to: node,
                within: .seconds(2)
            )
        }
        for case let node? in found {
            all.shareGroups.merge(node.shareGroups) { $1 }
            all.otherTypes.formUnion(node.otherTypes)
        }
        return all
    }

    private func usesHere(of ids: [String]) async -> ShareGroupUses {
        var uses = ShareGroupUses()
        let known = await groups.readAll { $0.shares.groupIDs } ?? []
        for id in Set(ids + known.joined()).sorted() {
            switch await groups.read(key: id, { $0.shares.use(of: id) }) {
            case let use??: uses.shareGroups[id] = use
            case .some(nil): uses.otherTypes.insert(id)
            case nil: break
            }
        }
        return uses
    }

    /// A result for each partition; no progress where the group has not started.
    func states(
        of group: String,
        in partitions: [SharePartitionID]
    ) async -> [(error: ErrorCode, progress: ShareProgress?)] {
        guard carriesWholeState else {
            return await shares.describe(group: group, partitions, on: cluster.loop).map {
                ($0.error, $0.startOffset < 0 ? nil : ShareProgress(start: $0.startOffset))
            }
        }
        return await shares.readWhole(group: group, partitions, on: cluster.loop).map {
            guard let bytes = $0.progress else { return ($0.error, nil) }
            let progress = try? ShareProgress(decoding: bytes)
            return (progress == nil ? .corruptMessage : .none, progress)
        }
    }

    // MARK: Importing

    func commit(_ whole: DeliveryImport) async -> ErrorCode {
        // Without it no group has a coordinator, which is reported below.
        if !hasCoordinators { try? await topics.create(.consumerOffsets) }
        var rest = whole.states[...]
        while !rest.isEmpty {
            var (part, bytes) = (whole, 0)
            part.states = []
            while bytes < Self.maxCallBytes, let next = rest.popFirst() {
                part.states.append(next)
                bytes += 32 + (next.state.progress?.count ?? 0)
            }
            let code = await send(part)
            guard code == .none else { return code }
        }
        return .none
    }

    private func send(_ asked: DeliveryImport) async -> ErrorCode {
        guard let node = groups.coordinator(of: asked.group) else {
            return .coordinatorNotAvailable
        }
        guard node != cluster.nodeID else { return await commitHere(asked) }
        let code = try? await cluster.network?.send(
            Self.importCall,
            asked,
            to: node,
            within: .seconds(10)
        )
        return code ?? .coordinatorNotAvailable
    }

    /// Reads the group's epoch before checking that the topics are still mirrors.
    ///
    /// If the coordinator then finds that epoch, no worker has joined since, however late the
    /// import is.
    private func commitHere(_ asked: DeliveryImport) async -> ErrorCode {
        let id = asked.group
        guard let epoch = await groups.read(key: id, { $0.shares.epoch(of: id) }) else {
            return .notCoordinator
        }
        guard let image = try? await cluster.metadata.linearizableImage() else {
            return .requestTimedOut
        }
        guard asked.states.allSatisfy({ asked.isAllowed(in: image.links.mirror(of: $0.topicID)) })
        else { return .fencedStateEpoch }
        let reply = await groups.request(key: id) { shard, token, now in
            shard.shares.importDeliveries(
                asked.states,
                of: id,
                inEpoch: epoch,
                token: token,
                now: now
            )
        }
        guard case .shareOffsetsAltered(let response) = reply else { return .notCoordinator }
        return PositionImporter.firstError([response.errorCode])
    }

    /// For the call of feature level 3: only start offsets, only forwards, and only without members.
    func moveStartOffsets(_ asked: GroupImport) async -> ErrorCode {
        let partitions = asked.offsets.map {
            SharePartitionID(topicID: $0.topicID, partition: $0.partition.partition)
        }
        // Read first: the starts below are altered only if nobody has altered them since.
        let led = await groups.read(key: asked.group) { shard in
            shard.shares.stateVersion(
                of: asked.group,
                in: asked.offsets.map { ($0.topicID, $0.partition.partition) }
            )
        }
        guard let led else { return .notCoordinator }
        guard let version = led else { return .fencedStateEpoch }
        let states = await shares.describe(group: asked.group, partitions, on: cluster.loop)
        if let failed = states.first(where: { $0.error != .none }) { return failed.error }
        var request = AlterShareGroupOffsetsRequest()
        request.groupId = asked.group
        for (position, state) in zip(asked.offsets, states)
        where state.startOffset < position.offset {
            if request.topics.last?.topicName != position.partition.topic {
                request.topics.append(.init())
                request.topics[request.topics.count - 1].topicName = position.partition.topic
            }
            var partition = AlterShareGroupOffsetsRequest.AlterShareGroupOffsetsRequestPartition()
            partition.partitionIndex = position.partition.partition
            partition.startOffset = position.offset.rawValue
            request.topics[request.topics.count - 1].partitions.append(partition)
        }
        guard !request.topics.isEmpty else { return .none }
        let reply = await groups.request(key: asked.group) { [request] shard, token, now in
            shard.shares.alterOffsets(request, ifUnchangedSince: version, token: token, now: now)
        }
        guard case .shareOffsetsAltered(let response) = reply else { return .notCoordinator }
        return PositionImporter.firstError(
            [response.errorCode] + response.responses.flatMap(\.partitions).map(\.errorCode)
        )
    }
}

extension ShareProgress {
    /// Outside a partition, where a state has no epoch.
    init(start: Offset) { self.init(stateEpoch: 0, start: start) }
}
