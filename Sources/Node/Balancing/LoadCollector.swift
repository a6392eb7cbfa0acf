import Bytes
import ClusterMetadata
import ControlPlane
import KafkaProtocol
import LogStorage
import NodeCore
import Partitions
import Platform
import ReplicaPlanning

/// A node's disk and its replicas, including those of kept topics.
struct LoadReport: Sendable, Equatable, BinaryCodable {
    struct Replica: Sendable, Equatable, BinaryCodable {
        let group: UInt64
        var bytes: Int64
        var isLeader = false
        /// The bytes since the replica started.
        var produced: Int64 = 0
        var consumed: Int64 = 0

        static let layout = Layout(
            Self.init,
            fields: Field(\.group),
            Field(\.bytes, as: Int64.layout.within(0...ReplicaLayout.Partition.maxAmount)),
            Field(\.isLeader),
            Field(\.produced, as: Int64.layout.nonNegative),
            Field(\.consumed, as: Int64.layout.nonNegative)
        )
    }

    /// 0 if the disk could not be measured.
    var totalBytes: Int64
    var freeBytes: Int64
    var replicas: [Replica]
    /// The node's own values of ``BalancerSettings/nodeKeys``; `nil` below feature level 6.
    var settings: [String: String]?

    var disk: DiskCapacity? { DiskCapacity(total: totalBytes, free: freeBytes) }

    /// Counts the bytes that filling replicas are yet to copy, by Raft group, as if they had them.
    ///
    /// They begin only if all of that leaves the disk its headroom.
    mutating func addMissing(_ missing: [UInt64: Int64]) {
        let available = freeBytes - DiskCapacity.headroom(of: totalBytes)
        guard missing.values.reduce(0, +) <= available else { return }
        for index in replicas.indices {
            guard let bytes = missing[replicas[index].group] else { continue }
            let whole = replicas[index].bytes + bytes
            replicas[index].bytes = min(whole, ReplicaLayout.Partition.maxAmount)
            freeBytes -= bytes
        }
    }

    static let layout = Layout(
        Self.init,
        fields: Field(\.totalBytes),
        Field(\.freeBytes),
        Field(\.replicas),
        Field(
            \.settings,
            as: .trailing(Layout<[String: String]>.dictionary(.shortText, .shortText))
        )
    )
}

/// Collects the ``LoadReport`` of every node that responds, and whose disk has not failed.
struct LoadCollector: NodeCallHandler {
    private static let call = NodeCall(.replicaLoads, request: .nothing, response: .rest)
    private static let timeout = Nanoseconds.seconds(2)

    let cluster: ClusterState
    /// For the work that grows with the number of partitions.
    let worker: Worker
    let disk: TimedWorkers
    let staticConfigs: [String: String]

    var routes: [any NodeCallRoute] { [Self.call.route { _, _ in await ownReport() }] }

    /// Below feature level 5, only this node reports.
    func collect(in image: MetadataImage) async -> [NodeID: LoadReport] {
        let failed = cluster.localNode.failedDisks.nodes
        let nodes = image.brokers.map(\.id).filter { cluster.isLive($0) && !failed.contains($0) }
        let responses = await cluster.loop.mapInTasks(nodes) { node -> ByteSlice? in
            if node == cluster.nodeID { return await ownReport() }
            guard image.featureLevel >= .level5 else { return nil }
            return try? await cluster.network?.send(Self.call, (), to: node, within: Self.timeout)
        }
        return await worker.run {
            zip(nodes, responses).reduce(into: [:]) { reports, next in
                reports[next.0] = next.1.flatMap { try? LoadReport(decoding: $0) }
            }
        }
    }

    func survey() async -> ClusterSurvey {
        let (image, failed) = (cluster.image, cluster.localNode.failedDisks.nodes)
        let reports = await collect(in: image)
        return await worker.run { ClusterSurvey(image, reports, failedDisks: failed) }
    }

    /// `nil` while the disk hangs, so that the node gets no replica.
    private func ownReport() async -> ByteSlice? {
        // Before the disk: bytes that arrive in between then count twice, and never not at all.
        var replicas: [LoadReport.Replica] = []
        var missing: [UInt64: Int64] = [:]
        for shard in cluster.shards { replicas += await self.replicas(on: shard, &missing) }
        let (files, directory) = (cluster.dataDisk.files, cluster.dataDisk.dataDirectory)
        let names = BalancerSettings.nodeKeys.map(\.name)
        let settings =
            cluster.image.featureLevel >= .level6
            ? staticConfigs.filter { names.contains($0.key) } : nil
        return await disk.run(timeout: Self.timeout) { [replicas, missing] in
            let space = DiskSpace.ofSegments(under: directory, in: files)
            var report = LoadReport(
                totalBytes: Int64(space.total),
                freeBytes: Int64(space.free),
                replicas: replicas.sorted { $0.group < $1.group },
                settings: settings
            )
            report.addMissing(missing)
            return report.encoded()
        }
    }

    private func replicas(
        on shard: isolated PartitionShard,
        _ missing: inout [UInt64: Int64]
    ) -> [LoadReport.Replica] {
        shard.partitions.map { group, partition in
            missing[group] = partition.missingRecords?.byteCount.map { Int64($0) }
            let traffic = partition.traffic.current
            return LoadReport.Replica(
                group: group,
                bytes: min(Int64(partition.log.byteCount), ReplicaLayout.Partition.maxAmount),
                isLeader: partition.leaderEpoch != nil,
                produced: traffic.bytesIn,
                consumed: traffic.bytesOut
            )
        }
    }
}
