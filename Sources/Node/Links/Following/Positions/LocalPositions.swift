import Bytes
import ClusterMetadata
import ControlPlane
import Coordination
import Coordinators
import KafkaProtocol
import KafkaWire
import NodeCore
import Platform

/// The positions that this cluster's groups have on some topics of a link.
struct LocalPositions: Sendable {
    var groups: [String: LocalGroup] = [:]
    /// The partitions of `__consumer_offsets` whose leaders did not respond.
    var unread: Set<Int32> = []
    var shardCount: Int32 = 0

    /// `nil` if its coordinator did not respond.
    subscript(group: String) -> LocalGroup? {
        guard
            unread.isEmpty
                || !unread.contains(OffsetsPartitioner.partition(of: group, count: shardCount))
        else { return nil }
        return groups[group] ?? LocalGroup()
    }

    mutating func apply(_ update: GroupUpdate) {
        for change in update.changes {
            groups[update.group, default: LocalGroup()].positions[change.partition] = change.new
            groups[update.group]?.aged.remove(change.partition)
        }
    }
}

/// Reaches this cluster's group coordinators for a link, in few calls per node.
///
/// Below feature level 4 nothing can be read, and positions only move forward.
struct LocalCoordinators: Sendable {
    private static let maxCallBytes = 4 << 20

    let context: LinkContext
    let link: ClusterLink

    var canCompare: Bool { context.image.featureLevel >= .level4 }

    private var cluster: ClusterState { context.cluster }
    private var server: MirroredPositionServer { context.mirroredPositions }

    /// Whether a group has a position in the mirror that the link does not own; `nil` if unknown.
    func haveOwnPositions(in topic: MirroredTopic) async -> Bool? {
        let local = await read(on: [topic.topic.id], isExact: false)
        guard local.unread.isEmpty else { return nil }
        let rules = PositionRules(topics: [topic])
        return local.groups.values.contains { group in
            group.positions.keys.contains { !rules.follows(group, in: $0) }
        }
    }

    func read(on topics: [KafkaUUID], isExact: Bool) async -> LocalPositions {
        guard canCompare,
            let shards = context.image.topic(InternalTopic.consumerOffsets.rawValue)?.partitions
        else { return LocalPositions() }
        var found = LocalPositions(
            unread: Set(shards.map(\.index)),
            shardCount: Int32(shards.count)
        )
        var asked = 0
        while !found.unread.isEmpty, found.unread.count != asked {
            asked = found.unread.count
            let query = PositionQuery(
                linkID: link.id,
                topics: topics,
                shards: found.unread.sorted(),
                isExact: isExact
            )
            let nodes = cluster.nodeIDs.filter(cluster.isLive)
            for case let response? in await cluster.loop.concurrently(
                nodes,
                { await ask($0, query) }
            ) {
                found.unread.subtract(response.shards)
                found.groups.merge(response.groups) { first, _ in first }
            }
        }
        return found
    }

    /// `nil` if the node does not respond; its shards then stay in ``LocalPositions/unread``.
    private func ask(_ node: NodeID, _ query: PositionQuery) async -> ShardPositions? {
        guard node != cluster.nodeID else { return await server.read(query) }
        return try? await cluster.network?.send(
            MirroredPositionServer.readCall,
            query,
            to: node,
            within: .seconds(2)
        )
    }

    /// The groups whose updates were not committed in full, and why.
    func write(
        _ updates: [GroupUpdate],
        at stage: PositionImport.Stage
    ) async -> [String: ErrorCode] {
        guard !updates.isEmpty else { return [:] }
        guard canCompare else { return await moveForward(updates) }
        if context.image.topic(InternalTopic.consumerOffsets.rawValue) == nil {
            // Without it no group has a coordinator, which is reported below.
            try? await server.topics.create(.consumerOffsets)
        }
        let byNode = Dictionary(grouping: updates) { server.groups.coordinator(of: $0.group) ?? -1 }
        let results = await cluster.loop.concurrently(byNode.sorted { $0.key < $1.key }) { share in
            var results: [(String, ErrorCode)] = []
            for call in Self.calls(share.value) {
                let request = PositionImport(linkID: link.id, stage: stage, updates: call)
                results += zip(call.map(\.group), await send(request, to: share.key))
            }
            return results
        }
        return Dictionary(results.joined().filter { $0.1 != .none }) { first, _ in first }
    }

    /// A group is split only at the end of a call, so its parts are never in flight at the same
    /// time.
    static func calls(_ updates: [GroupUpdate], limit: Int = maxCallBytes) -> [[GroupUpdate]] {
        var (calls, bytes): ([[GroupUpdate]], Int) = ([[]], 0)
        for update in updates {
            var part: [GroupUpdate.Change] = []
            for (index, change) in update.changes.enumerated() {
                part.append(change)
                // The size of the resulting record, assuming the longest topic name.
                bytes += 300 + update.group.utf8.count + (change.new?.metadata.utf8.count ?? 0)
                guard bytes >= limit || index == update.changes.count - 1 else { continue }
                calls[calls.count - 1].append(GroupUpdate(of: update.group, use: update.use, part))
                part = []
                guard bytes >= limit else { continue }
                calls.append([])
                bytes = 0
            }
        }
        return calls.filter { !$0.isEmpty }
    }

    private func send(_ request: PositionImport, to node: NodeID) async -> [ErrorCode] {
        guard node != cluster.nodeID else { return await server.perform(request) }
        guard node >= 0,
            let codes = try? await cluster.network?.send(
                MirroredPositionServer.changeCall,
                request,
                to: node,
                within: .seconds(10)
            )
        else { return request.updates.map { _ in .coordinatorNotAvailable } }
        return request.updates.indices.map { $0 < codes.count ? codes[$0] : .unknownServerError }
    }

    private func moveForward(_ updates: [GroupUpdate]) async -> [String: ErrorCode] {
        let image = context.image
        let imports = updates.map { update in
            let offsets = update.changes.compactMap { change -> ImportedOffset? in
                guard let known = MirroredTopics(image).topic(change.partition.topic),
                    let new = change.new
                else { return nil }
                return ImportedOffset(
                    TopicPartition(topic: known.topic.name, partition: change.partition.index),
                    topicID: known.topic.id,
                    offset: new.offset,
                    metadata: new.metadata,
                    wasPrimary: known.mirror.wasPrimary
                )
            }
            return GroupImport(group: update.group, isShareGroup: false, offsets: offsets)
        }
        let refused = await context.positions.commit(imports)
        return Dictionary(refused.map { ($0.group, $0.code) }) { first, _ in first }
    }
}
