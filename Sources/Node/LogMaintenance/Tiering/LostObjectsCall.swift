import Bytes
import ClusterMetadata
import LogStorage
import NodeCore
import Partitions
import Platform

/// The node call that reports objects as missing or damaged, and asks which ones are still lost.
package struct LostObjectsCall: NodeCallHandler {
    package struct Message: Sendable, Equatable, BinaryCodable {
        private static let maxObjects = 100_000

        package var objects: Set<ObjectName> = []
        /// In a response: reported objects are still being read or uploaded again.
        package var isBusy = false

        package static let layout = Layout(
            { Self(objects: Set($1), isBusy: $0) },
            fields: Field(\.isBusy),
            Field { Array($0.objects.sorted().suffix(maxObjects)) }
        ).ignoringTrailingBytes

        fileprivate mutating func add(_ other: Message) {
            objects.formUnion(other.objects)
            isBusy = isBusy || other.isBusy
        }
    }

    private static let call = NodeCall(
        .lostObjects,
        request: Message.layout,
        response: Message.layout
    )
    private static let timeout = Nanoseconds.seconds(1)

    let maintenance: [ShardMaintenance]
    let localNode: LocalNode
    let loop: EventLoop

    package init(
        maintenance: [ShardMaintenance],
        in localNode: LocalNode,
        on loop: EventLoop
    ) {
        self.maintenance = maintenance
        self.localNode = localNode
        self.loop = loop
    }

    /// Asks this node and all live peers, and merges their responses.
    @discardableResult
    package func send(_ objects: Set<ObjectName> = []) async -> Message {
        var sum = await respond(to: objects)
        guard localNode.logFormat() >= .level3, let calls = localNode.calls() else {
            return sum
        }
        let request = Message(objects: objects)
        let others = calls.livePeers.keys.sorted().filter { $0 != localNode.leaders.nodeID }
        let responses = await loop.mapInTasks(others) { node in
            try? await calls.send(Self.call, request, to: node, within: Self.timeout)
        }
        for case let response? in responses { sum.add(response) }
        return sum
    }

    package var routes: [any NodeCallRoute] {
        [Self.call.route { message, _ in await respond(to: message.objects) }]
    }

    private func respond(to objects: Set<ObjectName>) async -> Message {
        var sum = Message()
        for loop in maintenance {
            sum.add(await respond(to: objects, with: loop.rewriter, on: loop.shard))
        }
        return sum
    }

    private func respond(
        to objects: Set<ObjectName>,
        with rewriter: ExtentRewriter?,
        on shard: isolated PartitionShard
    ) -> Message {
        guard let rewriter else { return .init() }
        rewriter.replaceLost(objects)
        return .init(
            objects: Set(rewriter.lost.ofLeaders.map(\.object)),
            isBusy: rewriter.isReplacingLost
        )
    }
}
