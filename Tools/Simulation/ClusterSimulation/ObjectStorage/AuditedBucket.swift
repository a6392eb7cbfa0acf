import Bytes
import KafkaHistory
import ObjectStorage
import Platform
import Simulator

/// The bucket of a run, which outlives its clusters, and the checks of each change to it.
///
/// Invariant: no object changes, and none is missing that a kept recovery point names. The kept
/// points are the newest and its predecessors.
final class AuditedBucket: @unchecked Sendable {
    // Unchecked: the simulation runs on one thread.
    let store: SimulatedObjectStore
    let faults: StoreFaults
    /// The cluster that is to own the prefix, and that violations are reported to.
    weak var world: ClusterWorld?
    /// Every point whose root has arrived, oldest first.
    private(set) var points: [WrittenPoint] = []
    /// The points that a copy of the cluster has tried to write, which its history does not
    /// describe.
    var pointsOfCopies: Set<RecoveryPointID> = []
    /// By key, when an object was deleted.
    private var deletions: [String: Int64] = [:]

    init(_ simulation: Simulation, _ plan: ObjectStoragePlan) {
        store = SimulatedObjectStore(simulation)
        store.pageKeys = plan.pageKeys
        faults = StoreFaults(store, simulation)
        store.onChange = { [weak self] in self?.changed($0, from: $1) }
    }

    var keptPoints: [WrittenPoint] {
        guard let newest = points.last else { return [] }
        let ids = Set(newest.root.predecessors)
        return points.filter { ids.contains($0.root.id) } + [newest]
    }

    func report(_ rule: HistoryViolation.Rule, _ what: String) { world?.report(rule, what) }

    func holds(_ bytes: [UInt8]) -> Bool {
        store.objects.values.contains { $0.array.firstRange(of: bytes) != nil }
    }

    /// Whether an object did not exist at that time, and has not since.
    func isMissing(_ key: String, since time: Int64) -> Bool {
        store.objects[key] == nil && deletions[key] ?? .min < time
    }

    /// A point, and so each later one, has what was acknowledged before this event of the history.
    func expect(_ id: RecoveryPointID, requestedAt: Int) {
        guard let index = points.firstIndex(where: { $0.root.id == id }) else {
            return report(
                .objectLost,
                "recovery point \(id) is acknowledged, and not in the bucket"
            )
        }
        for later in index..<points.count where points[later].root.id.incarnation == id.incarnation
        {
            points[later].requestedAt = max(points[later].requestedAt, requestedAt)
        }
    }

    private func changed(_ key: String, from old: ByteSlice?) {
        guard let world else { return }
        guard let new = store.objects[key] else {
            deletions[key] = world.simulation.clock.monotonicNanoseconds
            guard let point = keptPoints.last(where: { $0.keys.contains(key) }) else { return }
            return report(
                .objectLost,
                "\(key) is deleted while recovery point \(point.root.id) is kept"
            )
        }
        if let old, old != new { report(.objectLost, "\(key) is overwritten") }
        guard let id = RecoveryPointID(key: key), id.incarnation <= world.incarnation,
            !points.contains(where: { $0.root.id == id })
        else { return }
        do {
            var root = try RecoveryPoint(decoding: new)
            // Only the key says how the id is spelled there.
            if root.id == id { root.id = id }
            try add(root, of: world)
        } catch {
            report(.objectLost, "recovery point \(id) cannot be read: \(error)")
        }
    }

    private func add(_ root: RecoveryPoint, of world: ClusterWorld) throws(MalformedBytes) {
        let index = points.lastIndex { $0.root.id < root.id }.map { $0 + 1 } ?? 0
        let earlier = points[..<index].last { $0.root.id.incarnation == root.id.incarnation }
        let point = try WrittenPoint(
            root,
            in: store.objects,
            requestedAt: max(
                earlier?.requestedAt ?? 0,
                world.eventCount(before: root.time.rawValue)
            ),
            writtenAt: world.history.count
        )
        points.insert(point, at: index)
        world.narrate(
            "recovery point \(root.id) is written, and keeps \(root.predecessors.suffix(4))"
        )
        for kept in keptPoints where store.objects[kept.root.id.key] != nil {
            guard let key = kept.keys.filter({ store.objects[$0] == nil }).min() else { continue }
            report(.objectLost, "recovery point \(kept.root.id) is kept, and lacks \(key)")
        }
    }
}
