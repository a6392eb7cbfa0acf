import ControlPlane
import NodeCore
import Partitions
import Platform
import Synchronization

/// Warns in the health and the log of a disk that is almost full, or will be full soon.
package actor DiskWarning: LoopActor {
    private final class Figures: Sendable {
        let secondsUntilFull = Mutex<Double?>(nil)
        let topicsFreeRatio = Mutex<Double?>(nil)
    }

    package nonisolated let loop: EventLoop
    private let cluster: ClusterState
    private let worker: Worker
    private let figures = Figures()
    private let lasting: LastingCondition
    /// The topics directory may be a separate volume.
    private var data: DiskTrend
    private var topics: DiskTrend
    /// On an almost full disk, the most free space since retention was last applied early.
    private var freeSinceRetention: Int?
    private var isStopped = false

    package init(cluster: ClusterState, worker: Worker, metrics: MetricsRegistry) {
        loop = cluster.loop
        self.cluster = cluster
        self.worker = worker
        lasting = LastingCondition(clock: loop.clock)
        let trend = DiskTrend(retentionNanoseconds: cluster.shards[0].expiry.retentionNanoseconds)
        (data, topics) = (trend, trend)
        metrics.collected(
            "chronik_disk_full_in_seconds",
            "Time until the disk is full; +Inf if its use does not grow, and absent while unknown.",
            kind: .gauge,
            labels: []
        ) { [figures] in figures.secondsUntilFull.withLock { $0 }.map { [.init([], $0)] } ?? [] }
        metrics.collected(
            "chronik_topics_disk_free_ratio",
            "The free share of the volume with the topics, which may not be the data directory's.",
            kind: .gauge,
            labels: []
        ) { [figures] in figures.topicsFreeRatio.withLock { $0 }.map { [.init([], $0)] } ?? [] }
    }

    package func start() {
        Task(executorPreference: loop) { [weak self, loop] in
            while await self?.check() == true {
                await loop.sleep(for: .seconds(Int64(DiskTrend.intervalSeconds)))
            }
        }
    }

    package func stop() { isStopped = true }

    /// Returns false once it is stopped.
    private func check() async -> Bool {
        guard !isStopped else { return false }
        let (files, path) = (cluster.dataDisk.files, cluster.dataDisk.dataDirectory)
        let spaces = await worker.run {
            (try? DiskSpace(at: path, in: files), DiskSpace.ofSegments(under: path, in: files))
        }
        guard !isStopped else { return false }
        data.add(spaces.0 ?? .unknown)
        topics.add(spaces.1)
        let seconds = secondsUntilFull
        let ratio = topics.space.total > 0 ? topics.percentFree / 100 : nil
        figures.secondsUntilFull.withLock { $0 = seconds }
        figures.topicsFreeRatio.withLock { $0 = ratio }
        if topics.level > data.level {
            await report(topics, at: path + "/topics")
        } else {
            await report(data, at: path)
        }
        await applyRetentionIfShort()
        return true
    }

    private var secondsUntilFull: Double? {
        let forecasts = [data.forecast, topics.forecast]
        var soonest: Double? = forecasts.contains(.unknown) ? nil : .infinity
        for case .full(let seconds) in forecasts {
            soonest = min(soonest ?? .infinity, Double(seconds))
        }
        return soonest
    }

    /// Applies retention whenever an almost full disk has lost another eighth of its free space, and
    /// at each check while it has none.
    private func applyRetentionIfShort() async {
        guard topics.level == .almostFull else { return freeSinceRetention = nil }
        let (free, most) = (topics.space.free, freeSinceRetention ?? 0)
        guard free < most / 8 * 7 || free == 0 else { return freeSinceRetention = max(most, free) }
        freeSinceRetention = free
        for shard in cluster.shards { await shard.requestEarlyRetention() }
    }

    private func report(_ trend: DiskTrend, at path: String) async {
        let (conditions, log) = (cluster.localNode.conditions, cluster.localNode.log)
        guard trend.level > .normal else {
            conditions.set("disk", to: nil)
            return lasting.ended {
                log.info("the warning of a full disk has ended", ["seconds": $0])
            }
        }
        let kept = await KeptBytes(on: cluster.shards, in: cluster.image).total
        let message = Self.message(for: trend, at: path, keptBytes: kept)
        let condition =
            trend.level == .almostFull
            ? NodeCondition(severity: .warning, kind: "disk_almost_full", message: message)
            : NodeCondition(severity: .warning, kind: "disk_filling_up", message: message)
        conditions.set("disk", to: condition)
        lasting.holds(because: condition.kind) { log.warning(message) }
    }

    private static func message(for trend: DiskTrend, at path: String, keptBytes: Int) -> String {
        let outlook =
            switch trend.forecast {
            case .unknown: "the time until it is full is not known yet"
            case .notGrowing: "its peak use is not growing"
            case .full(let seconds):
                "at this rate it is full in \(TimeUnit.seconds.rounded(seconds))"
            }
        return """
            the disk of \(path) has \(ByteSize.rounded(trend.space.free)) free \
            (\(Int(trend.percentFree))%); \(outlook). Enlarge it, add a node, shorten retention or \
            delete a topic. Deleted data is kept for undo, now \(ByteSize.rounded(keptBytes)) on this \
            node; `chronik undo purge --topic TOPIC` frees it for good
            """
    }
}
