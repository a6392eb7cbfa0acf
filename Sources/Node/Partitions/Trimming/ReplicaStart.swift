import Bytes
import ClusterMetadata
import KafkaProtocol
import LogStorage
import NodeCore
import Platform

/// Where a replica's log starts.
struct ReplicaStart: Sendable, Equatable, BinaryCodable {
    let offset: Offset
    let isTrimmed: Bool

    static let layout = Layout(
        Self.init,
        fields: Field(\.offset),
        Field(\.isTrimmed, as: .nonZero)
    ).ignoringTrailingBytes
}

package struct ReplicaStartService: NodeCallHandler {
    /// The request is a Raft group.
    fileprivate static let call = NodeCall(
        .replicaStart,
        request: UInt64.layout.ignoringTrailingBytes,
        response: ReplicaStart.layout
    )

    private let shards: [PartitionShard]

    package init(shards: [PartitionShard]) { self.shards = shards }

    package var routes: [any NodeCallRoute] {
        [
            Self.call.route { group, _ in
                await shards[Placement.loop(of: group, of: shards.count)].start(of: group)
            }
        ]
    }
}

extension PartitionShard {
    fileprivate func start(of group: UInt64) -> ReplicaStart? {
        guard let partition = partition(ofGroup: group), !partition.hasFailed else { return nil }
        let log = partition.log
        return ReplicaStart(offset: log.logStartOffset, isTrimmed: log.trimmed != nil)
    }

    /// The log start of another node's replica; `nil` without a response.
    func start(of group: UInt64, on node: NodeID) async -> ReplicaStart? {
        guard localNode.featureLevel() >= .level4, let calls = localNode.calls(),
            calls.livePeers[node] != nil
        else { return nil }
        return try? await calls.send(ReplicaStartService.call, group, to: node, within: .seconds(1))
    }

    /// Whether the node's replica has trimmed records that this one has, and so would not keep leading.
    package func isMoreTrimmed(_ node: NodeID, of group: UInt64) async -> Bool {
        guard let other = await start(of: group, on: node), other.isTrimmed,
            let own = start(of: group)
        else { return false }
        return other.offset > own.offset
    }
}
