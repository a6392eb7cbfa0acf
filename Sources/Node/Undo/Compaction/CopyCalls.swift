import Bytes
import ClusterMetadata
import KafkaProtocol
import KafkaWire
import NodeCore
import Partitions
import Platform
import RaftRuntime
import Synchronization

/// Takes a ``CopyCall`` to the leader of its partition, on this node or another.
final class CopyCalls: NodeCallHandler {
    private static let call = NodeCall(
        .compactionCopies,
        request: CopyCall.layout,
        response: CopyReport.layout
    )
    private static let timeout = Nanoseconds.seconds(10)

    /// The shards keep them alive.
    private struct Member: Sendable {
        weak var copies: ShardCopies?
    }

    private let localNode: LocalNode
    private let members = Mutex<[Member]>([])

    init(_ localNode: LocalNode) { self.localNode = localNode }

    /// In the order of their loops.
    func connect(_ shards: [ShardCopies]) { members.withLock { $0 = shards.map(Member.init) } }

    /// `nil` if no leader responds now.
    func send(
        _ step: CopyCall.Step,
        to topicID: KafkaUUID,
        partition index: Int32,
        offset: Offset = 0
    ) async -> CopyReport? {
        let image = localNode.published.current
        guard let partitions = image.storedTopic(topicID)?.partitions,
            partitions.indices.contains(Int(index)), case let partition = partitions[Int(index)],
            let leader = localNode.leaders.leader(of: partition, in: image)
        else { return nil }
        let call = CopyCall(step: step, group: partition.groupID, offset: offset)
        guard leader != localNode.leaders.nodeID else { return await perform(call) }
        return try? await localNode.calls()?.send(
            Self.call,
            call,
            to: leader,
            within: Self.timeout
        )
    }

    var routes: [any NodeCallRoute] {
        [Self.call.route { request, _ in await self.perform(request) }]
    }

    private func perform(_ call: CopyCall) async -> CopyReport? {
        let copies = members.withLock {
            $0.isEmpty ? nil : $0[Placement.loop(of: call.group, of: $0.count)].copies
        }
        guard let copies else { return nil }
        return await Task(executorPreference: copies.loop) { await copies.perform(call) }.value
    }
}
