import Bytes
import ClusterMetadata
import Cryptography
import KafkaMessages
import KafkaProtocol
import ObjectStorage
import Platform
import ServerDefaults
import Simulator
import TestSupport
import Testing

@testable import Backup
@testable import Broker
@testable import NodeCore

/// Recovery points of a cluster, and restores of its nodes.
extension TieredCluster {
    /// A cluster that takes a point every two seconds and keeps `kept` of them.
    static func takingPoints(_ count: Int, seed: UInt64 = 1, kept: Int = 12) throws -> TieredCluster
    {
        try TieredCluster(count, seed: seed) {
            $0.objectStorage?.recoveryIntervalMilliseconds = 2_000
            $0.objectStorage?.keptRecoveryPoints = kept
            $0.broker.options.transactionPartitions = 2
        }
    }

    /// A cluster of empty, stopped nodes whose store has these objects.
    static func empty(
        _ count: Int,
        seed: UInt64 = 1,
        kept: Int = 12,
        objects: [String: ByteSlice]
    ) throws -> TieredCluster {
        let cluster = try takingPoints(count, seed: seed, kept: kept)
        try cluster.destroy()
        cluster.store.objects = objects
        return cluster
    }

    /// Runs until the store has a point whose cut began after this call.
    @discardableResult
    func nextPoint() throws -> RecoveryPoint {
        let (now, incarnation) = (nodes.simulation.clock.wallMilliseconds, claim?.incarnation)
        var found: RecoveryPoint?
        try wait("a recovery point is taken") {
            let newest = store.objects.keys.compactMap(RecoveryPointID.init(key:)).max()
            found = try newest.flatMap { store.objects[$0.key] }.map(RecoveryPoint.init(decoding:))
            return found?.id.incarnation == incarnation && found?.time.rawValue ?? .min > now
        }
        return try unwrap(found)
    }

    var claim: BucketClaim? { nodes.up.first?.image.bucketClaim }

    /// Kills all nodes and empties their disks.
    func destroy() throws {
        for machine in nodes.machines { machine.kill() }
        run(seconds: 4)
        for machine in nodes.machines { machine.disk.replace() }
    }

    /// Runs a body as a process of its own on the disk of a stopped node.
    func withDisk<T>(of machine: Machine, _ body: () throws -> T) rethrows -> T {
        let tool = SimulatedPlatform(nodes.simulation, host: "tool", files: machine.disk)
        defer { tool.end() }
        return try body()
    }

    @discardableResult
    func prepare(
        _ machine: Machine,
        point: RecoveryPointID? = nil,
        key: EncryptionKey? = nil
    ) throws -> RestorePlan {
        try withDisk(of: machine) {
            try nodes.perform { [store] _ in
                try await RestorePreparation.prepare(
                    "/data",
                    from: store,
                    point: point?.description,
                    key: key,
                    files: machine.disk
                )
            }
        }
    }

    /// Prepares and starts all nodes, and runs until the restore is done.
    func restore(point: RecoveryPointID? = nil) throws {
        for machine in nodes.machines { try prepare(machine, point: point) }
        try start(nodes.machines)
        try waitRestored()
    }

    func waitRestored() throws {
        try nodes.eventually("the restore is done") {
            nodes.machines.allSatisfy {
                $0.image.restore?.stage == .done && !$0.disk.exists("/data/restore")
            }
        }
    }

    /// A partition's values, "commit" and "abort" by offset, as its leader serves them from `start` on.
    func served(
        _ topic: String = topic,
        _ index: Int32 = 0,
        from start: Int64 = 0
    ) throws -> [String] {
        var (found, next): ([String], Int64) = ([], start)
        try wait("\(topic)-\(index) is read to its end") {
            let request = FetchRequest(topic, index, from: next)
            let response = try nodes.ask(request, version: 11, of: self[leader(topic, index)])
                .responses[0].partitions[0]
            var rest = response.records?.joined() ?? ByteSlice()
            while let batch = try? RecordBatch.framed(rest) {
                try #require(batch.baseOffset.rawValue == next)
                (rest, next) = (rest.dropFirst(batch.bytes.count), batch.nextOffset.rawValue)
                found +=
                    try TransactionMarker(batch).map { ["\($0.outcome)"] }
                    ?? batch.records().compactMap(\.value).map(Self.text)
            }
            return response.errorCode == 0 && next == response.highWatermark
        }
        return found
    }

    static func text(_ bytes: ByteSlice) -> String {
        bytes.withUnsafeBytes { String(decoding: $0, as: UTF8.self) }
    }

    // MARK: The offsets of one group

    func commit(offset: Int64, in name: String, _ index: Int32 = 0) throws {
        var partition = OffsetCommitRequest.OffsetCommitRequestPartition()
        (partition.partitionIndex, partition.committedOffset) = (index, offset)
        partition.committedMetadata = "at \(offset)"
        var topic = OffsetCommitRequest.OffsetCommitRequestTopic()
        (topic.name, topic.partitions) = (name, [partition])
        var request = OffsetCommitRequest()
        (request.groupId, request.topics) = ("readers", [topic])
        var find = FindCoordinatorRequest()
        find.key = "readers"
        try wait("the offset is committed") {
            _ = try nodes.ask(find, version: 2)
            return try nodes.up.contains {
                try nodes.ask(request, version: 6, of: $0).topics[0].partitions[0].errorCode == 0
            }
        }
    }

    /// As `topic-partition offset metadata`.
    func committedOffsets() throws -> [String] {
        var request = OffsetFetchRequest()
        (request.groupId, request.topics) = ("readers", nil)
        var found: OffsetFetchResponse?
        try wait("a coordinator responds") {
            found = try nodes.up.map { try nodes.ask(request, version: 5, of: $0) }
                .first { $0.errorCode == 0 }
            return found != nil
        }
        return try unwrap(found).topics.flatMap { topic in
            topic.partitions.map {
                "\(topic.name)-\($0.partitionIndex) \($0.committedOffset) \($0.metadata ?? "")"
            }
        }
    }
}
