import ClusterMetadata
import ControlPlane
import KafkaWire
import NodeCore
import Partitions
import Platform
import Synchronization

/// Makes the oldest acts final while this node's disk is low on free space, and reports what is kept.
///
/// Producers that outrun this wait for the space instead of getting an error.
package actor KeptSpaceMonitor: LoopActor, MetadataObserver {
    private final class Figures: Sendable {
        let keptBytes = Atomic(0)
        let yielded = Atomic(0)
    }

    /// The range for the time between checks, which is how soon the fastest producers could use up
    /// the free space.
    private static let intervals = Int64.milliseconds(10)...Int64.milliseconds(500)
    private static let bytesPerNanosecond = 4
    /// Produces wait no longer than this for an act to yield.
    private static let maxHold = Int64.seconds(5)
    /// Measuring visits every partition, so it is rare while the disk has free space.
    private static let measuringInterval = Int64.seconds(5)
    /// The files of an act that has yielded are gone within about this time.
    private static let settlingTime = Int64.seconds(2)

    package nonisolated let loop: EventLoop
    private let cluster: ClusterState
    private let records: KeptRecords
    private let gate: ProduceGate
    private let worker: Worker
    private let figures = Figures()
    private let log: EventLog
    private var lastLogged: Int64?
    private var isWatching = false
    private var isYielding = false
    private var isStopped = false
    /// When the shortage began, or an act last yielded to it; `nil` without one.
    private var lastProgress: Int64?
    private var nextMeasuring = Int64.min
    /// The bytes of acts that have yielded, and whose space may not be free yet.
    private var freeing: (bytes: Int, until: Int64) = (0, .min)

    package init(
        cluster: ClusterState,
        parts: UndoParts,
        gate: ProduceGate,
        worker: Worker,
        metrics: MetricsRegistry
    ) {
        loop = cluster.loop
        self.cluster = cluster
        self.gate = gate
        self.worker = worker
        records = parts.records
        log = EventLog(Logger("undo"), clock: loop.clock)
        lastLogged = cluster.image.undo.recentlyEnded.last?.act.id
        let (figures, published) = (figures, cluster.published)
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

    /// Returns the oldest acts that keep `wanted` bytes here; a topic's bytes count equally for its
    /// acts.
    static func acts(
        freeing wanted: Int,
        of undo: UndoState,
        localBytes: [KafkaUUID: Int]
    ) -> [(id: Int64, bytes: Int)] {
        var chosen: [(id: Int64, bytes: Int)] = []
        var left = wanted
        for act in undo.all where left > 0 && act.state == .kept {
            guard let bytes = localBytes[act.holdingTopicID], bytes > 0 else {
                continue
            }
            let share = act.movesStart ? bytes / undo.acts(of: act.topicID).count : bytes
            chosen.append((act.id, share))
            left -= share
        }
        return chosen
    }

    package func start() async {
        await cluster.metadata.addObserver(WeakObserver(self))
        actsChanged()
    }

    package func stop() { isStopped = true }

    package nonisolated func imageChanged(_ delta: MetadataDelta, in metadata: MetadataService) {
        if delta.actsChanged { onLoop { $0.actsChanged() } }
    }

    private func actsChanged() {
        logEndings()
        let soon = loop.clock.monotonicNanoseconds + Self.intervals.upperBound
        nextMeasuring = min(nextMeasuring, soon)
        guard !isWatching else { return }
        isWatching = true
        Task(executorPreference: loop) { [weak self, loop] in
            while let delay = await self?.check() { await loop.sleep(nanoseconds: delay) }
        }
    }

    private func logEndings() {
        let ended = cluster.image.undo.recentlyEnded
        let known = ended.lastIndex { $0.act.id == lastLogged }
        for (act, ending) in ended.dropFirst(known.map { $0 + 1 } ?? 0) {
            lastLogged = act.id
            if ending.isYield { figures.yielded.add(1, ordering: .relaxed) }
            log.info(Self.message(for: ending), ["act": "\(act.id)", "topic": act.topic])
        }
    }

    private static func message(for ending: UndoEnding) -> String {
        switch ending {
        case .undone: "an act was undone"
        case .purged: "an act was purged, and its records are erased"
        case .expired: "an act is final; its time to be undone is over"
        case .freeSpace: "an act is final early, because a disk is low on free space"
        case .partitionLimit: "an act is final early, because of the limit of partitions"
        case .actLimit: "an act is final early, because of the limit of acts"
        }
    }

    /// Returns the time until the next check; `nil` if there is nothing to watch.
    private func check() async -> Int64? {
        let now = loop.clock.monotonicNanoseconds
        if now >= freeing.until, freeing.bytes > 0 { (freeing.bytes, nextMeasuring) = (0, now) }
        guard !isStopped, cluster.image.undo.count > 0 || freeing.bytes > 0 else {
            figures.keptBytes.store(0, ordering: .relaxed)
            gate.hold(until: nil)
            (isWatching, lastProgress) = (false, nil)
            return nil
        }
        let space = await DiskSpace.measure(in: cluster.environment, on: worker)
        let (free, reserve) = (space.free, space.reserve)
        if free >= reserve { (freeing.bytes, lastProgress) = (0, nil) }
        let wanted = reserve - free - freeing.bytes
        let isNewShortage = wanted > 0 && lastProgress == nil
        if isNewShortage { lastProgress = now }
        // A shortage is examined at once, and then at the longest interval for as long as it lasts.
        if wanted > 0 {
            nextMeasuring = min(
                nextMeasuring,
                isNewShortage ? now : now + Self.intervals.upperBound
            )
        }
        if now >= nextMeasuring, !isYielding { await yield(bytes: wanted, at: now) }
        let isFreeing = isYielding || freeing.bytes > 0
        // Produces wait once a quarter of the reserve is used too.
        let holds = isFreeing && free < reserve / 4 * 3
        gate.hold(until: holds ? lastProgress.map { $0 + Self.maxHold } : nil)
        guard isFreeing || free >= reserve else { return Self.intervals.upperBound }
        let margin = Int64((free - reserve) / Self.bytesPerNanosecond)
        return min(max(margin, Self.intervals.lowerBound), Self.intervals.upperBound)
    }

    /// Measures the bytes kept here, and has acts with `wanted` bytes yield, if there are any.
    private func yield(bytes wanted: Int, at now: Int64) async {
        nextMeasuring = now + Self.measuringInterval
        let localBytes = await records.localBytes()
        figures.keptBytes.store(localBytes.values.reduce(0, +), ordering: .relaxed)
        let acts = Self.acts(freeing: wanted, of: cluster.image.undo, localBytes: localBytes)
        guard !acts.isEmpty else { return }
        isYielding = true
        Task(executorPreference: loop) { await self.finalize(acts) }
    }

    private func finalize(_ acts: [(id: Int64, bytes: Int)]) async {
        defer { (isYielding, nextMeasuring) = (false, .min) }
        for act in acts {
            let command = MetadataCommand(.undo(.yield(act: act.id)))
            guard (try? await cluster.metadata.write(command).requireDone()) != nil else {
                return await loop.sleep(nanoseconds: Self.intervals.upperBound)
            }
            let now = loop.clock.monotonicNanoseconds
            (freeing, lastProgress) = ((freeing.bytes + act.bytes, now + Self.settlingTime), now)
        }
    }
}
