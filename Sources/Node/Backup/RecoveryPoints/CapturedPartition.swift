import ClusterMetadata
import KafkaProtocol
import LogMaintenance
import LogStorage
import NodeCore
import ObjectStorage
import Partitions
import Platform
import ShareDelivery

/// A partition at a cut, as seen by the node that believed it was the leader.
struct CapturedPartition: Sendable {
    let partition: Partition
    /// The capture counts once leadership in this term is confirmed.
    let epoch: LeaderEpoch
    let state: PartitionManifest.Capture
    let extents: [RemoteExtent]
    let objectsInFlight: [ObjectName]
    let jobs: CapturedJobs?

    /// The objects that the partition may still name; it never names another that existed then.
    var liveObjects: [ObjectName] { extents.compactMap { $0.content?.object } + objectsInFlight }

    fileprivate var isStillLed: Bool { partition.leaderEpoch == epoch }
}

/// A shard's steps of a cut.
struct ShardCut: Sendable {
    /// How many quiesced groups are activated at a time to confirm their leader.
    private static let confirmationsInFlight = 512

    let maintenance: ShardMaintenance

    var shard: PartitionShard { maintenance.shard }

    /// Captures the clients' partitions that this loop leads, without suspending.
    func captureLedPartitions(on shard: isolated PartitionShard) -> [CapturedPartition] {
        shard.partitions.values.sorted { $0.groupID < $1.groupID }.compactMap { partition in
            guard !partition.isInternal, let epoch = partition.leaderEpoch else { return nil }
            return capture(partition, in: epoch, on: shard)
        }
    }

    /// Captures `_schemas` again, now that every node has captured its partitions.
    ///
    /// A schema is registered before the records that name it, so the point then has each of them.
    func recapturingSchemas(
        _ captures: [CapturedPartition],
        on shard: isolated PartitionShard
    ) -> [CapturedPartition] {
        captures.map {
            $0.partition.configuration.holdsSchemas && $0.isStillLed
                ? capture($0.partition, in: $0.epoch, on: shard) : $0
        }
    }

    private func capture(
        _ partition: Partition,
        in epoch: LeaderEpoch,
        on shard: isolated PartitionShard
    ) -> CapturedPartition {
        let state = PartitionManifest.Capture(of: partition.log, isUploading: partition.isUploading)
        maintenance.cleaner.hold(state, of: partition)
        return CapturedPartition(
            partition: partition,
            epoch: epoch,
            state: state,
            extents: partition.log.remote.extents,
            objectsInFlight: maintenance.objectsInFlight(of: partition),
            jobs: state.isUploading ? CapturedJobs(in: partition, on: shard) : nil
        )
    }

    /// The captures of partitions that no other node can have led since they were taken.
    func confirm(
        _ captures: [CapturedPartition],
        on shard: isolated PartitionShard
    ) async -> [CapturedPartition] {
        var confirmed: [CapturedPartition] = []
        for start in stride(from: 0, to: captures.count, by: Self.confirmationsInFlight) {
            let batch = captures[start...].prefix(Self.confirmationsInFlight).filter(\.isStillLed)
            let reads = batch.map { capture in
                Task.immediate(executorPreference: shard.loop) {
                    await capture.partition.confirmsLead()
                }
            }
            for (capture, read) in zip(batch, reads) {
                if await read.value, capture.isStillLed { confirmed.append(capture) }
            }
        }
        return confirmed
    }

    /// Uploads through the captured ends; a partition that can no longer do so is left out.
    func manifests(
        of captures: [CapturedPartition],
        on shard: isolated PartitionShard
    ) async throws -> [RecoveryPart.Partition] {
        var targets = captures.filter(needsUpload)
        while !targets.isEmpty {
            do {
                try await maintenance.upload(targets.map { ($0.partition, $0.state.end) })
                break
            } catch {
                // One deleted topic must not fail the point; the metadata leader distinguishes the
                // cases.
                guard targets.contains(where: { !$0.isStillLed }) else { throw error }
                targets = targets.filter(needsUpload)
            }
        }
        let now = shard.localNode.clusterClock.now
        return captures.compactMap { capture in
            let partition = capture.partition
            guard capture.jobs?.areKept(in: partition.log) != false else { return nil }
            return PartitionManifest(capture.state, of: partition.log, now: now).map {
                .init(topicID: partition.topicID, index: partition.id.partition, manifest: $0)
            }
        }
    }

    private func needsUpload(_ capture: CapturedPartition) -> Bool {
        let log = capture.partition.log
        #if CHRONIK_PLANT
        if PlantedMistake.inForce == .pointNotUploaded { return false }
        #endif
        return capture.isStillLed && capture.state.isUploading
            && log.uploadedEndOffset < capture.state.end
    }
}
