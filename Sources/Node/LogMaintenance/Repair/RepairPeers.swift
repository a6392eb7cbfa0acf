import Bytes
import KafkaProtocol
import LogStorage
import NodeCore
import Partitions
import Platform
import RaftRuntime

/// The calls that one replica makes to another about damage; they belong to feature level 2.
struct RepairPeers: Sendable {
    static let statusTimeout = Nanoseconds.seconds(1)
    /// The peer reads within its budget for background work.
    private static let readTimeout = Nanoseconds.seconds(20)

    /// `nil` on a standalone node, and below feature level 2.
    let calls: (any NodeCalls)?

    var mayBeCalled: Bool { calls != nil }

    /// `nil` without a valid response.
    func read(_ request: RangeRequest, from node: NodeID) async -> RangeResponse? {
        await send(RangeService.readCall, request, to: node, within: Self.readTimeout)
    }

    /// `nil` if the node does not send it.
    func remoteLog(of partition: PartitionReference, on node: NodeID) async -> RemoteLog? {
        await send(RangeService.remoteLogCall, partition, to: node, within: Self.statusTimeout)
            .flatMap { try? RemoteLog(decoding: $0) }
    }

    /// `nil` unless the node leads the partition; from feature level 6 on.
    func deleted(in partition: PartitionReference, on node: NodeID) async -> DeletedOffsets? {
        await send(RangeService.deletedCall, partition, to: node, within: Self.statusTimeout)
    }

    private func send<Request, Response>(
        _ call: NodeCall<Request, Response>,
        _ request: Request,
        to node: NodeID,
        within timeout: Nanoseconds
    ) async -> Response? {
        guard let calls, calls.livePeers[node] != nil else { return nil }
        return try? await calls.send(call, request, to: node, within: timeout)
    }
}

extension LocalNode {
    /// Repairs write data that release 0.1.0 cannot read.
    var mayRepair: Bool { logFormat() != .initial }

    var repairPeers: RepairPeers { RepairPeers(calls: mayRepair ? calls() : nil) }
}
