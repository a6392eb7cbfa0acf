import ClusterMetadata
import ControlPlane
import Coordinators
import KafkaWire
import NodeCore
import Partitions
import Platform
import Synchronization

/// Makes acts final while this node's disk is low on free space, and reports what is kept.
///
/// Producers that outrun this wait for the space instead of getting an error.
package actor KeptSpaceMonitor: LoopActor, MetadataObserver {
    private final class Figures: Sendable {
        let keptBytes = Atomic(0)
        let yielded = Atomic(0)
    }

    private enum State {
        /// There is no act, and no space is being freed.
        case idle
        /// One task checks the disk.
        case watching(Watch)
    }

    private struct Watch {
        /// Since when produces could be waiting for an act to yield; `nil` if none is about to.
        var lastProgress: MonotonicTime?
        /// The free space when acts were last chosen; `nil` without a shortage.
        var examinedFree: Int?
        /// The bytes of acts that have become final, and whose space may not be free yet.
        var freeing: (bytes: Int, until: MonotonicTime)?

        var freeingBytes: Int { freeing?.bytes ?? 0 }
    }

    /// The range for the time between checks, which is how soon the fastest producers could use up
    /// the free space.
    private static let intervals = Nanoseconds.milliseconds(10)...Nanoseconds.milliseconds(500)
    private static let bytesPerNanosecond = 4
    /// Produces wait no longer than this for an act to yield.
    private static let maxHold = Nanoseconds.seconds(5)
    /// Measuring visits every partition, so it is rare while the disk has free space.
    private static let measuringInterval = Nanoseconds.seconds(5)
    /// The files of an act that has yielded are gone within about this time.
    private static let settlingTime = Nanoseconds.seconds(2)

    package nonisolated let loop: EventLoop
    private let cluster: ClusterState
    private let gate: ProduceGate
    private let worker: Worker
    private let figures = Figures()
    private let log: EventLog
    private var lastLogged: Int64?
    private var state = State.idle
    /// Commands that make acts final are under way; they may outlast the watch.
    private var isYielding = false
    private var isStopped = false
    private var lastFree = Int.max
    /// The last measured ``KeptBytes/byAct``.
    private var sizes: [Int64: Int] = [:]
    private var nextMeasuring = MonotonicTime.min

    private var watch: Watch {
        get {
            guard case .watching(let watch) = state else {
                preconditionFailure("the disk is checked without a watch")
            }
            return watch
        }
        set { state = .watching(newValue) }
    }

    package init(
        cluster: ClusterState,
        droppedPositions: DroppedPositions,
        gate: ProduceGate,
        worker: Worker,
        metrics: MetricsRegistry
    ) {
        loop = cluster.loop
        self.cluster = cluster
        self.gate = gate
        self.worker = worker
        log = EventLog(Logger("undo"), clock: loop.clock)
        lastLogged = cluster.image.undo.recentlyEnded.last?.act.id
        let (figures, published) = (figures, cluster.published)
        cluster.localNode.conditions.sample { [clock = cluster.localNode.clusterClock] in
            EarlyEnds(published.current).warning(of: droppedPositions, at: clock.now)
        }
        metrics.sampled(
            "chronik_undo_acts",
            "Acts on topics that can be undone, or are being undone or purged.",
            kind: .gauge
        ) { Double(published.read { $0.undo.count }) }
        metrics.sampled(
            "chronik_undo_kept_bytes",
            "Size of the records that this node keeps only so that an act can be undone.",
            kind: .gauge
        ) { Double(figures.keptBytes.load(ordering: .relaxed)) }
        metrics.sampled(
            "chronik_undo_yielded_total",
            "Acts that became final early, for free space or because of a limit.",
            kind: .counter
        ) { Double(figures.yielded.load(ordering: .relaxed)) }
    }

    package func start() async {
        await cluster.metadata.addObserver(WeakObserver(self))
        actsChanged(final: [])
    }

    package func stop() { isStopped = true }

    package nonisolated func imageChanged(_ delta: MetadataDelta, in metadata: MetadataService) {
        if delta.actsChanged { onLoop { $0.actsChanged(final: delta.finalActs) } }
    }

    private func actsChanged(final: [Int64]) {
        logEndings()
        let now = loop.clock.monotonic
        if case .idle = state { beginWatch() }
        // Acts that other nodes have ended count too, or each low disk would end one of its own.
        let freed = final.reduce(0) { $0 + (sizes.removeValue(forKey: $1) ?? 0) }
        if freed > 0 {
            watch.freeing = (watch.freeingBytes + freed, now + Self.settlingTime)
            watch.lastProgress = now
        }
        nextMeasuring = min(nextMeasuring, now + Self.intervals.upperBound)
    }

    private func beginWatch() {
        state = .watching(Watch())
        Task(executorPreference: loop) { [weak self, loop] in
            while let delay = await self?.check() { await loop.sleep(for: delay) }
        }
    }

    private func logEndings() {
        let ended = cluster.image.undo.recentlyEnded
        let known = ended.lastIndex { $0.act.id == lastLogged }
        for (act, ending) in ended.dropFirst(known.map { $0 + 1 } ?? 0) {
            lastLogged = act.id
            if ending.earlyCause != nil { figures.yielded.add(1, ordering: .relaxed) }
            log.info(Self.message(for: ending), ["act": "\(act.id)", "topic": act.topic])
        }
    }

    private static func message(for ending: UndoEnding) -> String {
        switch ending {
        case .undone: "an act was undone"
        case .purged: "an act was purged, and its records are erased"
        case .expired: "an act is final; its time to be undone is over"
        case .freeSpace, .partitionLimit, .actLimit, .optedOut:
            "an act is final early, because \(ending.earlyCause ?? "")"
        }
    }

    /// Returns the time until the next check; `nil` if there is nothing to watch.
    private func check() async -> Nanoseconds? {
        let now = loop.clock.monotonic
        if let freeing = watch.freeing, now >= freeing.until {
            watch.freeing = nil
            nextMeasuring = now
        }
        guard !isStopped, cluster.image.undo.count > 0 || watch.freeing != nil else {
            report(nil)
            gate.hold(until: nil)
            state = .idle
            return nil
        }
        let space = await measureDisk()
        let (free, reserve) = (space.free, space.reserve)
        if free >= reserve { watch = Watch(lastProgress: watch.lastProgress) }
        // What could not help a moment ago may help now: an act may be new, or have grown.
        let hasFallen = free < reserve && free < (watch.examinedFree ?? .max) / 8 * 7
        if hasFallen || now >= nextMeasuring, !isYielding {
            // Measuring waits for every loop, and producers would not.
            if hasFallen { holdProduces(at: space, now: now) }
            await examine(space, at: now)
        }
        guard isYielding || watch.freeing != nil else {
            watch.lastProgress = nil
            gate.hold(until: nil)
            return Self.time(toUse: free >= reserve ? free - reserve : free / 4)
        }
        holdProduces(at: space, now: now)
        return Self.intervals.lowerBound
    }

    /// On a busy machine the worker may be late; produces then wait, instead of filling the disk unseen.
    private func measureDisk() async -> DiskSpace {
        let delay = max(
            Nanoseconds(Int64(lastFree / 4 / Self.bytesPerNanosecond)),
            Self.intervals.lowerBound
        )
        var timer: LoopTimer?
        if delay < Self.maxHold {
            let deadline = (watch.lastProgress ?? loop.clock.monotonic) + Self.maxHold
            timer = loop.schedule(in: delay) { [gate] in gate.hold(until: deadline) }
        }
        let space = await DiskSpace.measure(in: cluster.dataDisk, on: worker)
        timer?.cancel()
        lastFree = space.free
        return space
    }

    private static func time(toUse bytes: Int) -> Nanoseconds {
        min(
            max(Nanoseconds(Int64(bytes / bytesPerNanosecond)), intervals.lowerBound),
            intervals.upperBound
        )
    }

    /// Produces wait once a quarter of the reserve is used too.
    private func holdProduces(at space: DiskSpace, now: MonotonicTime) {
        let since = watch.lastProgress ?? now
        watch.lastProgress = since
        gate.hold(until: space.free < space.reserve / 4 * 3 ? since + Self.maxHold : nil)
    }

    /// Measures the bytes kept here, and has acts yield if that helps a low disk.
    private func examine(_ space: DiskSpace, at now: MonotonicTime) async {
        let isLow = space.free < space.reserve
        nextMeasuring = now + (isLow ? Self.intervals.upperBound : Self.measuringInterval)
        watch.examinedFree = isLow ? space.free : nil
        report(await KeptBytes(on: cluster.shards, in: cluster.image))
        guard isLow else { return }
        let acts = ActYield(
            of: cluster.image.undo.all,
            bytes: sizes,
            free: space.free + watch.freeingBytes,
            reserve: space.reserve
        ).ending
        guard !acts.isEmpty else { return }
        precondition(!isYielding, "acts \(acts) are chosen while earlier ones still yield")
        isYielding = true
        Task(executorPreference: loop) { await self.finalize(acts) }
    }

    private func report(_ kept: KeptBytes?) {
        sizes = kept?.byAct ?? [:]
        figures.keptBytes.store(kept?.total ?? 0, ordering: .relaxed)
        let warning = EarlyEnds(cluster.image).warning(ofIncomplete: kept?.incomplete ?? [])
        cluster.localNode.conditions.set("undo", to: warning)
    }

    private func finalize(_ acts: [Int64]) async {
        defer { (isYielding, nextMeasuring) = (false, .min) }
        for act in acts {
            let command = MetadataCommand(.undo(.yield(act: act)))
            guard (try? await cluster.metadata.write(command).requireDone()) != nil else {
                // The next check chooses again, and the disk's own warning reports the shortage.
                return await loop.sleep(for: Self.intervals.upperBound)
            }
        }
    }
}
