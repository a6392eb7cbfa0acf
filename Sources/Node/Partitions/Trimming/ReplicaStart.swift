import Bytes
import ClusterMetadata
import KafkaProtocol
import LogStorage
import NodeCore
import Platform

/// The response to ``NodeOperation/replicaStart``, whose request is a Raft group as u64.
///
/// Layout: log start i64, is trimmed u8.
struct ReplicaStart: Sendable, Equatable {
    let offset: Offset
    let isTrimmed: Bool

    func encoded() -> ByteSlice {
        var writer = ByteWriter(capacity: 9)
        writer.write(offset.rawValue)
        writer.write(UInt8(isTrimmed ? 1 : 0))
        return writer.finishContiguous()
    }
}

extension ReplicaStart {
    init(decoding bytes: ByteSlice) throws(MalformedBytes) {
        var reader = ByteReader(bytes)
        offset = Offset(try reader.readInt64())
        isTrimmed = try reader.read(UInt8.self) != 0
    }
}

package struct ReplicaStartService: NodeCallHandler {
    package static let operations = [NodeOperation.replicaStart]

    private let shards: [PartitionShard]

    package init(shards: [PartitionShard]) { self.shards = shards }

    package func serve(_ call: NodeCall) async -> ByteSlice? {
        var reader = ByteReader(call.payload)
        guard let group = try? reader.read(UInt64.self) else { return nil }
        return await shards[Placement.loop(of: group, of: shards.count)].start(of: group)?.encoded()
    }
}

extension PartitionShard {
    fileprivate func start(of group: UInt64) -> ReplicaStart? {
        guard let partition = partition(ofGroup: group), !partition.hasFailed else { return nil }
        let log = partition.log
        return ReplicaStart(offset: log.logStartOffset, isTrimmed: log.trimmed != nil)
    }

    /// The log start of another node's replica; `nil` without a response.
    func start(of group: UInt64, on node: Int32) async -> ReplicaStart? {
        var request = ByteWriter(capacity: 8)
        request.write(group)
        guard environment.featureLevel() >= .level4, let calls = environment.calls(),
            calls.livePeers[node] != nil
        else { return nil }
        let bytes = request.finishContiguous()
        let response = try? await calls.call(node, .replicaStart, bytes, within: .seconds(1))
        return response.flatMap { try? ReplicaStart(decoding: $0) }
    }

    /// Whether the node's replica has trimmed records that this one has, and so would not keep leading.
    package func isMoreTrimmed(_ node: Int32, of group: UInt64) async -> Bool {
        guard let other = await start(of: group, on: node), other.isTrimmed,
            let own = start(of: group)
        else { return false }
        return other.offset > own.offset
    }
}
