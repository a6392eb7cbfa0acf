import ClusterMetadata
import KafkaProtocol
import Platform

/// Readings of a source's state that wait for the mirrors to reach their cuts.
///
/// The oldest is never dropped, so the state advances also on a link that never catches up.
actor AwaitedCuts<State: Sendable>: LoopActor {
    struct Progress: Sendable {
        /// The newest state whose cut is reached, and the partitions that this cut left out.
        var reached: (state: State, leaderless: [TopicPartition])?
        /// The ends of that cut.
        var ends: [TopicPartition: Offset] = [:]
        /// The hold-ups of the newest cut; empty if no cut is waiting.
        var holdUps: [SourceCut.HoldUp] = []
        var reports: [TopicPartition: MirrorReport] = [:]
    }

    private struct Entry {
        var state: State
        let cut: SourceCut
        let time: MonotonicTime
    }

    private static var maxCount: Int { 8 }

    nonisolated let loop: EventLoop
    /// Oldest first.
    private var entries: [Entry] = []

    init(on loop: EventLoop) { self.loop = loop }

    func add(_ state: State, _ cut: SourceCut) {
        entries.append(Entry(state: state, cut: cut, time: loop.clock.monotonic))
        guard entries.count > Self.maxCount else { return }
        func gap(_ index: Int) -> Int64 { entries[index + 1].time - entries[index - 1].time }
        entries.remove(at: (1..<Self.maxCount).min { gap($0) < gap($1) } ?? 1)
    }

    /// Corrects the waiting states after they have become outdated, as by a rewind.
    func update(_ change: @Sendable (inout State) -> Void) {
        for index in entries.indices { change(&entries[index].state) }
    }

    func removeAll() { entries = [] }

    /// Forgets the state that it returns, and all before it.
    func takeReached(in scope: ComparisonScope) async -> Progress {
        _ = await loop.concurrently(entries.map(\.cut)) { await $0.resolve(at: scope.source) }
        return await takeReached(by: await scope.reports(), of: scope.link, in: scope.context)
    }

    /// The same without the source.
    func takeReached(
        by reports: [TopicPartition: MirrorReport],
        of link: ClusterLink,
        in context: LinkContext
    ) async -> Progress {
        var progress = Progress(reports: reports)
        for cut in entries.reversed().map(\.cut) {
            let holdUps = await cut.holdUps(by: reports, of: link, in: context)
            if progress.holdUps.isEmpty { progress.holdUps = holdUps }
            guard holdUps.isEmpty else { continue }
            let leaderless = await cut.leaderless
            guard let index = entries.firstIndex(where: { $0.cut === cut }) else { break }
            progress.reached = (entries[index].state, leaderless)
            progress.ends = cut.ends
            entries.removeFirst(index + 1)
            break
        }
        return progress
    }
}
