import ClusterMetadata
import ControlPlane
import KafkaProtocol
import Platform
import ReplicaPlanning

/// Checks that reassignments fit the disks, with one survey for a series of requests.
///
/// Tools send a request for each partition, and a survey asks every node about every replica.
actor SpaceCheck: LoopActor {
    /// Long enough for a series, and too short for a disk to fill unnoticed.
    private static let lifetime = Nanoseconds.milliseconds(500)

    nonisolated let loop: EventLoop
    private let collector: LoadCollector
    private var recent: (ledger: SpaceLedger, validUntil: MonotonicTime)?

    init(_ collector: LoadCollector) {
        (loop, self.collector) = (collector.cluster.loop, collector)
    }

    /// Only a new survey refuses, so that a request that follows a remedy succeeds.
    func shortage(for targets: [(TopicPartition, [NodeID])]) async -> SpaceShortage? {
        if loop.clock.monotonic < recent?.validUntil ?? .min, recent?.ledger.admit(targets) == true
        {
            return nil
        }
        var ledger = SpaceLedger(await collector.survey())
        let shortage = ledger.admit(targets) ? nil : ledger.shortage(for: targets)
        recent = (ledger, loop.clock.monotonic + Self.lifetime)
        return shortage
    }
}

/// The disks of a survey, with the copies that were admitted since.
struct SpaceLedger: Sendable {
    private let survey: ClusterSurvey
    private var disks: [NodeID: DiskCapacity]

    init(_ survey: ClusterSurvey) { (self.survey, disks) = (survey, survey.usage.disks) }

    /// Counts the copies; false if they do not fit, or the survey lacks one of the partitions.
    mutating func admit(_ targets: [(TopicPartition, [NodeID])]) -> Bool {
        let copies = copies(for: targets)
        guard copies.count == targets.count, SpaceShortage(copying: copies, disks: disks) == nil
        else { return false }
        for (bytes, nodes) in copies {
            for node in Set(nodes) { disks[node]?.used += bytes }
        }
        return true
    }

    func shortage(for targets: [(TopicPartition, [NodeID])]) -> SpaceShortage? {
        SpaceShortage(copying: copies(for: targets), disks: disks)
    }

    private func copies(for targets: [(TopicPartition, [NodeID])]) -> [(bytes: Int64, to: [NodeID])]
    {
        targets.compactMap { id, target in
            guard let present = survey.partition(id)?.replicas else { return nil }
            return (survey.bytes(of: id) ?? 0, target.filter { !present.contains($0) })
        }
    }
}
