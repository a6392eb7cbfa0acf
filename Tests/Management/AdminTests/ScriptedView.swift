import Platform
import Synchronization

@testable import Admin

/// A node whose responses the test sets.
final class ScriptedView: AdminView, Sendable {
    private struct State {
        var reasonToRestart: String?
        var ready = Readiness.ready
        var health = ClusterHealth()
        var transfer = LeadershipTransfer.transferred
        var point = RecoveryPointOutcome.noStore
        var asked: String?
        var stalls = false
        var stalled: [UnsafeContinuation<Void, Never>] = []
    }

    let metrics = MetricsRegistry()
    private let state = Mutex(State())

    var reasonToRestart: String? {
        get { state.withLock { $0.reasonToRestart } }
        set { state.withLock { $0.reasonToRestart = newValue } }
    }
    var ready: Readiness {
        get { state.withLock { $0.ready } }
        set { state.withLock { $0.ready = newValue } }
    }
    var health: ClusterHealth {
        get { state.withLock { $0.health } }
        set { state.withLock { $0.health = newValue } }
    }
    var transfer: LeadershipTransfer {
        get { state.withLock { $0.transfer } }
        set { state.withLock { $0.transfer = newValue } }
    }
    var point: RecoveryPointOutcome {
        get { state.withLock { $0.point } }
        set { state.withLock { $0.point = newValue } }
    }
    /// The last transfer that was asked for.
    var asked: String? { state.withLock { $0.asked } }

    /// Makes `members` wait until ``release()``.
    func stall() { state.withLock { $0.stalls = true } }

    func release() {
        let waiting = state.withLock { state in
            state.stalls = false
            defer { state.stalled = [] }
            return state.stalled
        }
        for continuation in waiting { continuation.resume() }
    }

    func sampleMetrics() async {}

    func readiness() async -> Readiness { ready }

    func replicaReadiness() async -> Readiness { ready }

    func startChecks() async -> [Int32: StartCheck] { [:] }

    func members() async -> ClusterMembers {
        await withUnsafeContinuation { continuation in
            let waits = state.withLock { state in
                if state.stalls { state.stalled.append(continuation) }
                return state.stalls
            }
            if !waits { continuation.resume() }
        }
        return ClusterMembers(
            clusterID: "c\"1",
            nodeID: 1,
            metadataLeader: 2,
            members: [
                .init(id: 1, kafkaAddress: "a:1", raftAddress: "a:2", rack: "r", isAlive: true),
                .init(id: 2, kafkaAddress: "b:1", isAlive: false),
            ]
        )
    }

    func partitions() async -> [PartitionStatus] {
        [
            PartitionStatus(
                topic: "t",
                partition: 0,
                leader: nil,
                leaderEpoch: -1,
                replicas: [1, 2],
                inSyncReplicas: [],
                highWatermark: 7
            )
        ]
    }

    func health() async -> ClusterHealth { health }

    func takeOverBucket() async -> BucketTakeover { .done(url: "s3://bucket/prefix") }

    func takeRecoveryPoint() async -> RecoveryPointOutcome { point }

    func verifyRecoveryPoint(_ id: String, from position: Int) async -> VerificationOutcome {
        .noStore
    }

    func recoveryPoints() async -> RecoveryPointListing {
        switch point {
        case .written(let summary): .listed([summary], unreadable: ["points/1-1: damaged"])
        case .noStore: .noStore
        case .failed(let reason): .failed(reason: reason)
        }
    }

    func survivorPlans() async -> [SurvivorPlan] {
        await partitions().map {
            SurvivorPlan(topic: $0.topic, partition: $0.partition, replicas: $0.replicas)
        }
    }

    func electSurvivor(
        topic: String,
        partition: Int32,
        node: Int32?,
        isUnclean: Bool
    ) async -> LeadershipTransfer {
        await transferLeadership(topic: topic, partition: partition, to: node ?? -1)
    }

    func replaceNode(_ id: Int32) async -> NodeChangeResult {
        id == 3 ? .done : id == 1 ? .refused(reason: "node 1 is alive") : .unknownNode
    }

    func setDraining(_ isDraining: Bool, of id: Int32) async -> NodeChangeResult {
        await replaceNode(id)
    }

    func removeNode(_ id: Int32) async -> NodeChangeResult { await replaceNode(id) }

    func transferLeadership(
        topic: String,
        partition: Int32,
        to node: Int32
    ) async -> LeadershipTransfer {
        state.withLock { state in
            state.asked = "\(topic) \(partition) \(node)"
            return state.transfer
        }
    }
}
