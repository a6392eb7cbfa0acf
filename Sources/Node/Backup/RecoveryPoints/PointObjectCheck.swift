import ControlPlane
import LogMaintenance
import LogStorage
import ObjectStorage
import Partitions
import Platform

/// Checks, before a point's root is written, that the bucket has the objects with its records.
actor PointObjectCheck: LoopActor {
    enum Verdict {
        case complete
        /// The replicas have uploaded the recoverable objects again, and only a new cut names
        /// those.
        case outdated
        /// The point is written anyway, or one lost object would end the backups of all topics.
        case lacks(first: ObjectName, count: Int)
    }

    private static let uploadTimeout = Nanoseconds.seconds(30)
    /// A bucket that keeps losing objects must not end the points.
    private static let maxRepairs = 3
    private static let pollInterval = Nanoseconds.milliseconds(100)

    nonisolated let loop: EventLoop
    private let sources: CutSession.Sources
    private var audit = ObjectAudit()
    /// The objects that were reported since the last verdict that let a point be written.
    private var reported: Set<ObjectName> = []
    private var repairs = 0

    init(_ sources: CutSession.Sources) {
        self.sources = sources
        loop = sources.cluster.loop
    }

    /// `named` has the minimum size of each object.
    func verdict(on named: [ObjectName: Int]) async throws(ObjectStoreError) -> Verdict {
        let call = sources.lostObjects
        var lost = try await missing(of: named)
        if !named.isEmpty { lost.formUnion(await call.send().objects.filter { named[$0] != nil }) }
        guard lost.isSubset(of: reported) || repairs == Self.maxRepairs else {
            repairs += 1
            reported.formUnion(lost)
            let deadline = loop.clock.monotonic + Self.uploadTimeout
            var state = await call.send(lost)
            while state.isBusy, loop.clock.monotonic < deadline {
                await loop.sleep(for: Self.pollInterval)
                state = await call.send()
            }
            return .outdated
        }
        if !lost.isSubset(of: reported) { _ = await call.send(lost) }
        (reported, repairs) = ([], 0)
        return lost.min().map { .lacks(first: $0, count: lost.count) } ?? .complete
    }

    private func missing(
        of named: [ObjectName: Int]
    ) async throws(ObjectStoreError) -> Set<ObjectName> {
        var running = audit
        defer { audit = running }
        return try await running.missing(of: named, in: sources.bucket.reader)
    }
}
