import Bytes
import ClusterMetadata
import ControlPlane
import Coordination
import Coordinators
import KafkaProtocol
import NodeCore
import Platform
import ShareDelivery

/// Serves the calls of ``SavedPositions`` with the group coordinators that this node leads.
///
/// Only coordinators that confirm their leadership respond, so the caller can detect which are
/// missing.
struct PositionServer: NodeCallHandler {
    private typealias Leader = CoordinatorLeader<GroupDriver>

    static let call = NodeCall(
        .savedPositions,
        request: PositionRequest.layout,
        response: [PositionResponse].layout.ignoringTrailingBytes
    )
    static let rewindCall = NodeCall(
        .rewindPositions,
        request: PositionRequest.layout,
        response: Layout<[PositionResponse]>.list(PositionResponse.rewindLayout)
            .ignoringTrailingBytes
    )
    /// How long to wait for this node's image to catch up with the caller's.
    private static let imageTimeout = Nanoseconds.seconds(2)
    /// Above the default interval of heartbeats in every protocol.
    private static let noticeTimeout = Nanoseconds.seconds(6)
    /// The size limit for the acts in one response, which has the latest acts of each coordinator.
    private static let maxListBytes = 4 << 20
    /// Per coordinator, so that an undo does not delay the commits of other groups for long.
    private static let maxConcurrentRewinds = 256
    /// A second one is needed if the members had commits in flight, and a third if one joined meanwhile.
    private static let rewindAttempts = 3

    let cluster: ClusterState
    let groups: GroupService
    let shares: ShareStateClient

    var routes: [any NodeCallRoute] {
        [Self.call, Self.rewindCall].map { $0.route { request, _ in await respond(to: request) } }
    }

    func respond(to request: PositionRequest) async -> [PositionResponse] {
        let act = await act(of: request)
        if case .save(let moves) = request, await !knowsActs(of: moves) { return [] }
        let wanted = Self.offsetsPartitions(of: request.group, in: cluster.image)
        let leaders = await groups.currentLeaders().filter { wanted.contains($0.partition) }
        let listBytes = Self.maxListBytes / max(1, leaders.count)
        let responses = await cluster.loop.mapInTasks(leaders) {
            leader -> PositionResponse? in
            if request.needsConfirmedLeader, await !leader.isConfirmed() { return nil }
            switch request {
            case .save(let moves):
                await awaitCommits(at: leader)
                return await write(at: leader) { shard, token, _ in
                    GroupRewind(shard).save(before: moves, token: token)
                }
            case .planRewind(let scope): return act == nil ? nil : await plan(scope, at: leader)
            case .rewind(let scope): return act == nil ? nil : await rewind(scope, at: leader)
            case .keptJobs(let group):
                guard await cluster.metadata.isCurrent() else { return nil }
                return await leader.read {
                    PositionResponse(
                        partition: leader.partition,
                        firstKeptJobs: $0.groupActs.firstKeptJobs(of: group)
                    )
                }
            case .list(let group):
                return await list(maxBytes: listBytes, at: leader) { $0.list(of: group) }
            case .shortList:
                // One more than is shown, so that the caller notices that some are left out.
                return await list(maxBytes: listBytes, at: leader) {
                    $0.list(rewinds: GroupAct.maxListedRewinds + 1)
                }
            case .plan(let group, let number):
                // Which positions can return, and under which names, depends on the topics.
                guard await cluster.metadata.isCurrent() else { return nil }
                return await plan(number, of: group, at: leader)
            case .undo(let group, let number, let principal):
                guard await cluster.metadata.isCurrent() else { return nil }
                return await write(at: leader) {
                    $0.groupActs.undo(number, of: group, by: principal, token: $1, now: $2)
                }
            case .purge(let group, let number):
                return await write(at: leader) { shard, token, _ in
                    shard.groupActs.purge(number, of: group, token: token)
                }
            case .groups:
                guard let act, let found = await leader.read({ $0.topicPositions.groups(of: act) })
                else { return nil }
                let undo = GroupUndo(missing: found.missing)
                return .init(partition: leader.partition, groups: found.groups, undo: undo)
            case .restore(_, let name):
                guard let act else { return nil }
                return await restore(act, as: name, at: leader)
            }
        }
        return responses.compactMap { $0 }
    }

    /// The metadata's act that a request names, once this node's image shows it as the request needs it.
    private func act(of request: PositionRequest) async -> UndoAct? {
        let find: @Sendable (MetadataImage) -> UndoAct?
        switch request {
        case .groups(let id): find = { $0.undo[id] }
        case .restore(let id, let name):
            find = { $0.undo[id].flatMap { $0.state == .undoing(name: name) ? $0 : nil } }
        case .planRewind(let scope): find = { $0.undo[scope.acts.first ?? 0] }
        case .rewind(let scope):
            find = { $0.undo[scope.acts.first ?? 0].flatMap { $0.isUndoing ? $0 : nil } }
        case .list, .shortList, .plan, .undo, .purge, .save, .keptJobs: return nil
        }
        await cluster.published.wait(on: cluster.loop, nanoseconds: Self.imageTimeout) {
            find($0) != nil
        }
        return find(cluster.image)
    }

    /// Once the image has an act, the coordinators note the groups that commit for the first time.
    private func knowsActs(of moves: [StartMove]) async -> Bool {
        let last = moves.map(\.act).max() ?? 0
        await cluster.published.wait(on: cluster.loop, nanoseconds: Self.imageTimeout) {
            last < $0.undo.nextID
        }
        return last < cluster.image.undo.nextID
    }

    private func awaitCommits(at leader: Leader) async {
        let busy = await leader.read { FollowedOffsets($0).busyGroups } ?? []
        _ = await cluster.loop.mapInTasks(busy) { group in
            await leader.request { shard, token, _ in shard.awaitCommits(of: group, token: token) }
        }
    }

    private func plan(_ scope: RewindScope, at leader: Leader) async -> PositionResponse? {
        await awaitCommits(at: leader)
        return await leader.read {
            PositionResponse(
                partition: leader.partition,
                rewinds: GroupRewind($0).plan(scope),
                hasLostOffsets: GroupRewind($0).hasLostOffsets(in: scope)
            )
        }
    }

    private func rewind(_ scope: RewindScope, at leader: Leader) async -> PositionResponse? {
        await awaitCommits(at: leader)
        guard let groups = await leader.read({ GroupRewind($0).pendingGroups(in: scope) }) else {
            return nil
        }
        guard !groups.isEmpty else { return PositionResponse(partition: leader.partition) }
        for first in stride(from: 0, to: groups.count, by: Self.maxConcurrentRewinds) {
            let names = groups[first...].prefix(Self.maxConcurrentRewinds).map(\.group)
            let responses = await cluster.loop.mapInTasks(names) {
                await rewind($0, in: scope, at: leader)
            }
            for response in responses where response == nil || response?.failure != nil {
                return response
            }
        }
        let response = await write(at: leader) { shard, token, _ in
            GroupRewind(shard).finish(scope, token: token)
        }
        if case .topic = scope.subject { await awaitNotice(by: groups, at: leader) }
        return response
    }

    /// `nil` also if the group always had commits in flight; the keeper then repeats the step.
    private func rewind(
        _ group: String,
        in scope: RewindScope,
        at leader: Leader
    ) async -> PositionResponse? {
        for _ in 0..<Self.rewindAttempts {
            let reply = await leader.request {
                GroupRewind($0).rewind(group, in: scope, token: $1, now: $2)
            }
            if case .undo(let failure) = reply {
                return PositionResponse(partition: leader.partition, failure: failure)
            }
            guard case .commitsEnded = reply else { break }
        }
        return nil
    }

    /// A member that has yet to notice its removal would read the topic at another topic's offsets.
    ///
    /// That loses nothing, since it cannot commit, so the undo does not wait long for a dead one.
    private func awaitNotice(by groups: [RewindSummary], at leader: Leader) async {
        let deadline = cluster.loop.clock.monotonic + Self.noticeTimeout
        while cluster.loop.clock.monotonic < deadline,
            await leader.read({ groups.allSatisfy(GroupRewind($0).haveMembersNoticed) }) == false
        {
            await cluster.loop.sleep(for: .milliseconds(50))
        }
    }

    private func list(
        maxBytes: Int,
        at leader: Leader,
        _ select: @escaping @Sendable (GroupActUndo) -> [PositionAct]
    ) async -> PositionResponse? {
        guard let acts = await leader.read({ select($0.groupActs) }) else { return nil }
        var bytes = 0
        let latest = acts.reversed().prefix {
            bytes += 64 + $0.group.utf8.count + ($0.principal?.utf8.count ?? 0)
            return bytes <= maxBytes
        }
        var response = PositionResponse(partition: leader.partition)
        response.acts = latest.reversed().map { GroupAct($0, in: leader.partition) }
        if latest.count < acts.count {
            response.failure = .init(.messageTooLarge, "there are too many acts; name a group")
        }
        return response
    }

    private func plan(
        _ number: Int64,
        of group: String,
        at leader: Leader
    ) async -> PositionResponse? {
        let result = await leader.read { shard in
            Result { () throws(MetadataError) in try shard.groupActs.plan(number, of: group) }
        }
        guard case .success(let plan) = result else {
            guard case .failure(let failure) = result else { return nil }
            return PositionResponse(partition: leader.partition, failure: failure)
        }
        var changes = plan.changes.map {
            GroupUndo.Change(
                topic: $0.topic,
                partition: $0.partition,
                current: $0.current,
                restored: $0.restored
            )
        }
        if plan.isOfShareGroup {
            let ids = plan.changes.map {
                SharePartitionID(topicID: $0.topicID, partition: $0.partition)
            }
            let summaries = await shares.describe(group: group, ids, on: cluster.loop)
            for (index, summary) in summaries.enumerated() {
                guard summary.error == .none else {
                    let name = "\(changes[index].topic)-\(changes[index].partition)"
                    let message = "the leader of \(name) does not respond; try again"
                    return .init(
                        partition: leader.partition,
                        failure: .init(.leaderNotAvailable, message)
                    )
                }
                changes[index].current = summary.startOffset < 0 ? nil : summary.startOffset
            }
        }
        let undo = GroupUndo(changes: changes, missing: plan.missing)
        return PositionResponse(partition: leader.partition, undo: undo)
    }

    private func restore(
        _ act: UndoAct,
        as name: String,
        at leader: Leader
    ) async -> PositionResponse? {
        guard case .compaction = act.kind else {
            return await write(at: leader) { shard, token, _ in
                shard.topicPositions.restore(act, as: name, token: token)
            }
        }
        guard let pending = await leader.read({ $0.topicPositions.sharesToCopy(for: act) }) else {
            return nil
        }
        for (group, partitions) in pending {
            let ids = partitions.map { SharePartitionID(topicID: act.topicID, partition: $0) }
            let results = await shares.read(group: group, ids, on: cluster.loop)
            guard results.allSatisfy({ $0.error == .none }) else { return nil }
            let states = Dictionary(uniqueKeysWithValues: zip(partitions, results.map(\.state)))
                .compactMapValues { $0 }
            let response = await write(at: leader) {
                $0.topicPositions.copyShares(states, of: group, for: act, token: $1, now: $2)
            }
            guard let response, response.failure == nil else { return response }
        }
        return await write(at: leader) { shard, token, _ in
            shard.topicPositions.copy(act, as: name, token: token)
        }
    }

    private func write(
        at leader: Leader,
        _ body: CoordinatorRuntime<GroupDriver>.Request
    ) async -> PositionResponse? {
        guard case .undo(let failure) = await leader.request(body) else { return nil }
        return PositionResponse(partition: leader.partition, failure: failure)
    }

    /// The partition of `__consumer_offsets` that has the group, or all of them; none without that topic.
    static func offsetsPartitions(of group: String?, in image: MetadataImage) -> Range<Int32> {
        let count = Int32(
            image.topic(InternalTopic.consumerOffsets.rawValue)?.partitions.count ?? 0
        )
        guard let group, count > 0 else { return 0..<count }
        let index = OffsetsPartitioner.partition(of: group, count: count)
        return index..<index + 1
    }
}
