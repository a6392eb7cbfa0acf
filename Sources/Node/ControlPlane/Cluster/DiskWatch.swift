import Bytes
import KafkaProtocol
import NodeCore
import Partitions
import Platform
import WriteAheadLog

/// Notices that this node's disk has failed or hangs, and reports that to all nodes' ``FailedDisks``.
///
/// The node goes on running: its replicas can still be read, and a disk that hangs may return.
package actor DiskWatch: LoopActor, NodeCallHandler {
    private struct Report: Sendable {
        let reason: String
        let nanoseconds: Nanoseconds
    }

    /// Time is counted in ticks, so that a pause of the whole process is not taken for a hang.
    private enum Probe {
        case idle(ticksLeft: Int)
        case running(ticks: Int)
    }

    private static let call = NodeCall(
        .diskFailure,
        request: Layout(
            Report.init,
            fields: Field(\.reason, as: .shortText),
            Field(
                \.nanoseconds,
                as: Int64.layout.within(0...Int64.max / 4).typed(as: Nanoseconds.self)
            )
        ),
        response: .nothing
    )
    private static let tick = Nanoseconds.seconds(1)
    private static let ticksBetweenProbes = 5

    package nonisolated let loop: EventLoop
    private let cluster: ClusterState
    private let worker: Worker
    private let timeoutTicks: Int
    private let log = Logger("cluster")
    private var diskProbe: DiskProbe
    private var probe = Probe.idle(ticksLeft: 0)
    /// The errors of the last two probes, as far as they failed in a row; one error may be chance.
    private var errors: [String] = []
    private var failedSince: MonotonicTime?
    private var timer: LoopTimer?

    package init(
        _ cluster: ClusterState,
        walDirectory: String,
        timeoutMilliseconds: Milliseconds,
        worker: Worker,
        metrics: MetricsRegistry
    ) {
        (loop, self.cluster, self.worker) = (cluster.loop, cluster, worker)
        timeoutTicks = Int(
            (timeoutMilliseconds.inNanoseconds + Self.tick - 1).divided(by: Self.tick)
        )
        diskProbe = DiskProbe(
            walDirectory: walDirectory,
            dataDirectory: cluster.dataDisk.dataDirectory,
            files: cluster.dataDisk.files
        )
        metrics.sampled(
            "chronik_disk_failed",
            "1 while this node's disk has failed or hangs; only in a cluster.",
            kind: .gauge
        ) { [failed = cluster.localNode.failedDisks, id = cluster.nodeID] in
            failed.contains(id) ? 1 : 0
        }
    }

    package nonisolated var routes: [any NodeCallRoute] {
        [
            Self.call.route { [failed = cluster.localNode.failedDisks] report, sender in
                failed.note(report.reason, of: sender, lasting: report.nanoseconds)
            }
        ]
    }

    package func start() {
        timer = loop.schedule(in: Self.tick) { [weak self] in self?.onLoop { $0.check() } }
    }

    package func stop() {
        timer?.cancel()
        timer = nil
    }

    private func check() {
        guard timer != nil else { return }
        start()
        switch probe {
        case .idle(let ticksLeft) where ticksLeft > 1: probe = .idle(ticksLeft: ticksLeft - 1)
        case .idle: beginProbe()
        case .running(let ticks): probe = .running(ticks: ticks + 1)
        }
        if let failure { return report(failure) }
        if failedSince.take() != nil { log.info("the disk works again") }
    }

    private var failure: String? {
        #if CHRONIK_PLANT
        if PlantedMistake.inForce == .failedDiskIgnored { return nil }
        #endif
        if cluster.dataDisk.wal.isPoisoned { return "the write-ahead log cannot be written" }
        if case .running(let ticks) = probe, ticks >= timeoutTicks {
            #if CHRONIK_PLANT
            if PlantedMistake.inForce == .hangingDiskIgnored { return nil }
            #endif
            return "a write has not ended within disk.timeout.ms"
        }
        return errors.count > 1 ? errors.last : nil
    }

    private func beginProbe() {
        probe = .running(ticks: 0)
        worker.execute { [weak self, loop, diskProbe] in
            var next = diskProbe
            let error = next.run()
            loop.execute { [weak self, next] in self?.onLoop { $0.endProbe(next, error) } }
        }
    }

    private func endProbe(_ next: DiskProbe, _ error: String?) {
        diskProbe = next
        errors = error.map { errors.suffix(1) + [$0] } ?? []
        probe = .idle(ticksLeft: errors.isEmpty ? Self.ticksBetweenProbes : 0)
    }

    private func report(_ reason: String) {
        let now = loop.clock.monotonic
        if failedSince == nil {
            log.error(
                "the disk has failed; the node hands its leaderships over, and gets no replicas",
                ["reason": reason]
            )
        }
        let since = failedSince ?? now
        failedSince = since
        let report = Report(reason: reason, nanoseconds: now - since)
        cluster.localNode.failedDisks.note(reason, of: cluster.nodeID, lasting: report.nanoseconds)
        guard let network = cluster.network else { return }
        for node in network.livePeers.keys.sorted() {
            // A report that is lost is repeated with the next tick.
            Task.immediate(executorPreference: loop) {
                try? await network.send(Self.call, report, to: node, within: Self.tick)
            }
        }
    }
}
