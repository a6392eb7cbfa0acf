import Bytes
import ClusterMetadata
import ControlPlane
import KafkaProtocol
import KafkaWire
import LogStorage
import NodeCore
import Partitions
import Platform
import Raft
import RaftRuntime

/// Describes and reveals the records that partitions keep for acts, at the partitions' leaders.
///
///     call      u16 count of acts to reveal, each i64; then Raft groups, each u64
///     response  per group a byte 0, or 1 and a ``KeptPartition`` as of after the reveal
package struct KeptRecords: NodeCallHandler {
    package static let operations = [NodeOperation.keptRecords]
    /// Keeps a response below the limit of payloads, whatever the partitions hide.
    private static let maxPartitionsPerCall = 256
    private static let timeout = Int64.seconds(5)

    private let cluster: ClusterState

    package init(cluster: ClusterState, calls: NodeCallRouter) {
        self.cluster = cluster
        calls.register(self)
    }

    /// Per topic and partition; `nil` where no leader responds.
    func describe(_ topics: [MetadataImage.Topic]) async -> [KafkaUUID: [KeptPartition?]] {
        let found = await ask(topics.flatMap(\.partitions), revealing: [])
        return Dictionary(topics.map { ($0.id, $0.partitions.map { found[$0.groupID] }) }) { $1 }
    }

    /// Whether every partition has committed that the acts hide nothing.
    func reveal(_ acts: [Int64], in topic: MetadataImage.Topic) async -> Bool {
        for first in stride(from: 0, to: acts.count, by: HiddenRecords.maxActs) {
            let some = Array(acts[first...].prefix(HiddenRecords.maxActs))
            let found = await ask(Array(topic.partitions), revealing: some)
            guard found.count == topic.partitions.count,
                !found.values.contains(where: { $0.hidden.contains { some.contains($0.act) } })
            else { return false }
        }
        return true
    }

    /// Per topic, what this node's disk holds only for acts: kept topics whole, and hidden records.
    func localBytes() async -> [KafkaUUID: Int] {
        var all: [KafkaUUID: Int] = [:]
        for shard in cluster.shards {
            all.merge(await Self.localBytes(on: shard), uniquingKeysWith: +)
        }
        return all
    }

    private static func localBytes(on shard: isolated PartitionShard) -> [KafkaUUID: Int] {
        var all: [KafkaUUID: Int] = [:]
        let now = shard.loop.clock.wallMilliseconds
        for partition in shard.partitions.values {
            let (log, configuration) = (partition.log, partition.configuration)
            guard configuration.undo.isKept || !configuration.undo.acts.isEmpty else { continue }
            var start = log.visibleStartOffset
            // Also what the next check of retention would have deleted, had it not to hide it.
            if configuration.undo.retention != nil, configuration.hasOwnRetention {
                start = log.visibleStart(
                    retainingBytes: configuration.retentionBytes,
                    milliseconds: configuration.retentionMilliseconds,
                    now: now
                )
            }
            all[partition.topicID, default: 0] +=
                configuration.undo.isKept ? log.byteCount : log.localByteCount(before: start)
        }
        return all
    }

    /// By Raft group, what the leaders that respond say.
    private func ask(
        _ partitions: [MetadataImage.Partition],
        revealing acts: [Int64]
    ) async -> [UInt64: KeptPartition] {
        let (image, leaders) = (cluster.image, cluster.environment.leaders)
        var byNode: [Int32: [UInt64]] = [:]
        for partition in partitions {
            guard let node = leaders.leader(of: partition, in: image) else { continue }
            byNode[node, default: []].append(partition.groupID)
        }
        let calls = byNode.sorted { $0.key < $1.key }.map { node, groups in
            Task(executorPreference: cluster.loop) { await ask(node, groups, revealing: acts) }
        }
        var found: [UInt64: KeptPartition] = [:]
        for call in calls { found.merge(await call.value) { $1 } }
        return found
    }

    private func ask(
        _ node: Int32,
        _ all: [UInt64],
        revealing acts: [Int64]
    ) async -> [UInt64: KeptPartition] {
        var found: [UInt64: KeptPartition] = [:]
        for first in stride(from: 0, to: all.count, by: Self.maxPartitionsPerCall) {
            let groups = all[first...].prefix(Self.maxPartitionsPerCall)
            var out = ByteWriter(capacity: 2 + 8 * (acts.count + groups.count))
            out.write(UInt16(acts.count))
            for act in acts { out.write(act) }
            for group in groups { out.write(group) }
            guard let response = await send(out.finishContiguous(), to: node) else { break }
            var reader = ByteReader(response)
            do {
                for group in groups where try reader.readFlag() {
                    found[group] = try KeptPartition(from: &reader)
                }
            } catch { break }
        }
        return found
    }

    private func send(_ payload: ByteSlice, to node: Int32) async -> ByteSlice? {
        guard node != cluster.nodeID else {
            return await serve(NodeCall(operation: .keptRecords, payload: payload, sender: node))
        }
        return try? await cluster.network?.call(node, .keptRecords, payload, within: Self.timeout)
    }

    package func serve(_ call: NodeCall) async -> ByteSlice? {
        guard let (acts, groups) = try? Self.decode(call.payload) else { return nil }
        // All at once, so that the reveals share their syncs.
        let responses = groups.map { group in
            let shard = cluster.shards[Placement.loop(of: group, of: cluster.shards.count)]
            return Task(executorPreference: shard.loop) {
                await Self.respond(for: group, revealing: acts, on: shard)
            }
        }
        var out = ByteWriter(capacity: 64 * groups.count)
        for response in responses {
            let partition = await response.value
            out.write(flag: partition != nil)
            partition?.write(to: &out)
        }
        return out.finishContiguous()
    }

    private static func decode(
        _ payload: ByteSlice
    ) throws(MalformedBytes) -> (acts: [Int64], groups: [UInt64]) {
        var reader = ByteReader(payload)
        var (acts, groups) = ([Int64](), [UInt64]())
        for _ in 0..<(try reader.readUInt16()) { acts.append(try reader.read()) }
        guard acts.count <= HiddenRecords.maxActs, reader.remaining <= 8 * maxPartitionsPerCall
        else { throw .invalidLength(Int64(payload.count)) }
        while reader.remaining > 0 { groups.append(try reader.read()) }
        return (acts, groups)
    }

    private static func respond(
        for group: UInt64,
        revealing acts: [Int64],
        on shard: isolated PartitionShard
    ) async -> KeptPartition? {
        guard let partition = shard.partition(ofGroup: group), partition.leaderEpoch != nil else {
            return nil
        }
        // Also where the acts have hidden nothing yet: a command of theirs may be on its way.
        if !acts.isEmpty {
            let payload = RaftPayload(PartitionCommand.hiding(.reveal(acts: acts)).encoded())
            guard (try? await partition.replica.proposeAndWait(payload)) != nil else { return nil }
        }
        var found = KeptPartition(partition.log)
        // An uncommitted batch may open a transaction.
        if partition.isKept, partition.nextOffset > partition.log.logEndOffset.rawValue {
            found.hasOpenTransactions = true
        }
        return found
    }
}
