import ControlPlane
import KafkaMessages
import KafkaServer
import Partitions
import Platform
import Synchronization

/// Keeps the last minutes of a node's throughput, latency and errors, for the console's plots.
///
/// Its ticks also end the intervals of the ``ClusterHistory``.
package final class ActivityRecorder: Sendable {
    private struct Totals {
        let nanoseconds: MonotonicTime
        let bytesIn: UInt64
        let bytesOut: UInt64
        let records: UInt64
        let latencies: [UInt64]
        let errors: [RequestErrors.Kind: Int64]
    }

    private let router: RequestRouter
    private let server: SocketServer
    private let records: Counter
    private let loop: EventLoop
    private let statistics: ClusterStatistics
    private let history: ClusterHistory
    private let metrics: MetricsRegistry
    private let began: MonotonicTime
    private let activity = Mutex(NodeActivity())
    private let errors = Mutex<[ErrorSample]>([])
    private let traffic = Mutex<[BilledTraffic.Reading]>([])

    init(
        router: RequestRouter,
        server: SocketServer,
        statistics: ClusterStatistics,
        history: ClusterHistory,
        cluster: ClusterState,
        metrics: MetricsRegistry
    ) {
        self.router = router
        self.server = server
        records = cluster.localNode.producedRecords
        loop = cluster.loop
        self.statistics = statistics
        self.history = history
        self.metrics = metrics
        began = loop.clock.monotonic
    }

    /// Takes samples until the recorder is deallocated.
    package func start(release: String) {
        activity.withLock { $0.release = release }
        Task(executorPreference: loop) { [weak self, loop] in
            let interval = NodeActivity.intervalMilliseconds
            var earlier = self?.totals
            self?.readTraffic()
            await self?.history.begin()
            while let before = earlier {
                let now = loop.clock.wall
                await loop.sleep(
                    for: (interval - Milliseconds(now.rawValue % interval.rawValue)).inNanoseconds
                )
                earlier = await self?.sample(since: before)
            }
        }
    }

    func current() async -> NodeActivity {
        let now = loop.clock.monotonic
        var current = activity.withLock { $0 }
        if let space = await statistics.diskSpace() {
            (current.freeBytes, current.totalBytes) = (Int64(space.free), Int64(space.size))
        }
        current.uptimeMilliseconds = (now - began).inMilliseconds
        current.connections = server.connectionCount.current
        return current
    }

    var recentErrors: [ErrorSample] { errors.withLock { $0 } }

    var trafficRates: BilledTraffic { BilledTraffic(over: traffic.withLock { $0 }) }

    private func readTraffic() {
        let reading = BilledTraffic.Reading(of: metrics, at: loop.clock.monotonic)
        let intervals = Int(
            BilledTraffic.windowMilliseconds.divided(by: NodeActivity.intervalMilliseconds)
        )
        traffic.withLock { $0 = Array($0.suffix(intervals)) + [reading] }
    }

    private var totals: Totals {
        Totals(
            nanoseconds: loop.clock.monotonic,
            bytesIn: router.traffic.received.current,
            bytesOut: router.traffic.sent.current,
            records: records.current,
            latencies: router.latency(of: .produce)?.counts ?? [],
            errors: router.traffic.errors.totals
        )
    }

    private func sample(since before: Totals) async -> Totals {
        let interval = NodeActivity.intervalMilliseconds
        let time = WallTime(
            (loop.clock.wall + interval / 2).rawValue / interval.rawValue * interval.rawValue
        )
        // A timer that fires early must not end the same interval twice.
        guard activity.withLock({ $0.samples.last?.time }) != time else { return before }
        let now = totals
        let counts = zip(now.latencies, before.latencies).map { $0 &- $1 }
        func microseconds(_ quantile: Double) -> Int64 {
            LatencyHistogram.nanoseconds(atQuantile: quantile, of: counts).map { $0 / 1_000 } ?? -1
        }
        // Counts that added up over missed ticks are averaged, or they would show as a spike.
        let elapsed = (now.nanoseconds - before.nanoseconds).inMilliseconds
        let intervals = max(1, (elapsed + interval / 2).divided(by: interval))
        let sample = NodeActivity.Sample(
            time: time,
            bytesIn: Int64(clamping: now.bytesIn &- before.bytesIn) / intervals,
            bytesOut: Int64(clamping: now.bytesOut &- before.bytesOut) / intervals,
            recordsIn: Int64(clamping: now.records &- before.records) / intervals,
            median: microseconds(0.5),
            p99: microseconds(0.99)
        )
        errors.withLock {
            $0 = $0.filter { $0.time < time }.suffix(NodeActivity.maxSamples - 1)
            $0.append(.growth(from: before.errors, to: now.errors, at: time, intervals: intervals))
        }
        activity.withLock {
            // The clock may have been set back.
            $0.samples = $0.samples.filter { $0.time < time }.suffix(NodeActivity.maxSamples - 1)
            $0.samples.append(sample)
        }
        readTraffic()
        await history.record(at: time)
        return now
    }
}
