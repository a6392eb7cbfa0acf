import Bytes
import LogStorage
import NodeCore
import Partitions
import Platform

/// The node call by which the collector asks leaders to move their extents out of some objects.
package struct RepackCall: NodeCallHandler {
    /// The response does not wait for the work.
    private static let call = NodeCall(
        .repack,
        request: .list(ObjectName.layout, count: .uint16),
        response: .nothing
    )
    private static let timeout = Nanoseconds.seconds(1)

    let maintenance: [ShardMaintenance]
    let localNode: LocalNode

    package init(maintenance: [ShardMaintenance], in localNode: LocalNode) {
        self.maintenance = maintenance
        self.localNode = localNode
    }

    /// Asks this node and all live peers; the next collection asks again.
    package func send(_ objects: [ObjectName]) async {
        guard !objects.isEmpty else { return }
        await repack(Set(objects))
        guard let calls = localNode.calls() else { return }
        for node in calls.livePeers.keys.sorted() where node != localNode.leaders.nodeID {
            try? await calls.send(Self.call, objects, to: node, within: Self.timeout)
        }
    }

    package var routes: [any NodeCallRoute] {
        [Self.call.route { objects, _ in await repack(Set(objects)) }]
    }

    private func repack(_ objects: Set<ObjectName>) async {
        for loop in maintenance { await loop.rewriter?.repack(objects, on: loop.shard) }
    }
}
