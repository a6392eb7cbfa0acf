import Bytes
import KafkaProtocol
import NodeCore
import Platform

/// The node call by which a leader asks how far another node's replicas are clean.
struct CleanedOffsets: NodeCallHandler {
    /// An offset per Raft group of the request, in their order; -1 where no replica is running.
    static let call = NodeCall(
        .cleanedOffsets,
        request: .list(UInt64.layout, count: .uint16.atMost(groupsPerCall)),
        response: .repeated(Offset.layout)
    )
    static let groupsPerCall = 4096

    let maintenance: [ShardMaintenance]

    var routes: [any NodeCallRoute] {
        [Self.call.route { groups, _ in await offsets(of: groups) }]
    }

    private func offsets(of groups: [UInt64]) async -> [Offset] {
        var offsets: [UInt64: Offset] = [:]
        for loop in maintenance {
            let found = await loop.cleaner.cleanedOffsets(of: groups, on: loop.shard)
            offsets.merge(found) { first, _ in first }
        }
        return groups.map { offsets[$0] ?? -1 }
    }
}
