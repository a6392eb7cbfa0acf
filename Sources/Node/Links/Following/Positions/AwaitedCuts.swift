import ClusterMetadata
import KafkaProtocol
import Platform

/// States of a source's groups, each waiting until the mirrors have reached its ``SourceCut``.
///
/// The oldest is never dropped, so the state advances also on a link that never catches up.
actor AwaitedCuts<State: Sendable>: LoopActor {
    struct Reached: Sendable {
        let state: State
        /// See ``SourceCut/ends``.
        var ends: [TopicPartition: Offset] = [:]
        /// The partitions that the cut did not wait for.
        var leaderless: [TopicPartition] = []
    }

    struct Progress: Sendable {
        /// The newest state whose cut is reached.
        var reached: Reached?
        /// Why the newest cut is not reached, preferring a cause that needs an operator.
        var holdUp: SourceCut.HoldUp?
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
        // Drop the entry whose neighbours are closest in time, so the rest stay evenly spread.
        func gap(_ index: Int) -> Nanoseconds { entries[index + 1].time - entries[index - 1].time }
        entries.remove(at: (1..<Self.maxCount).min { gap($0) < gap($1) } ?? 1)
    }

    /// Corrects the waiting states after they have become outdated, as by a rewind.
    func update(_ change: @Sendable (inout State) -> Void) {
        for index in entries.indices { change(&entries[index].state) }
    }

    func removeAll() { entries = [] }

    /// Removes the newest state whose cut is reached, and all older ones.
    func takeReached(in scope: ComparisonScope) async -> Progress {
        _ = await loop.concurrently(entries.map(\.cut)) { await $0.resolve(at: scope.source) }
        return await takeReached(by: await scope.reports(), of: scope.link, in: scope.context)
    }

    /// Like ``takeReached(in:)``, but does not ask the source about unresolved partitions.
    func takeReached(
        by reports: [TopicPartition: MirrorReport],
        of link: ClusterLink,
        in context: LinkContext
    ) async -> Progress {
        var progress = Progress(reports: reports)
        for cut in entries.reversed().map(\.cut) {
            let holdUps = await cut.holdUps(by: reports, of: link, in: context)
            progress.holdUp =
                progress.holdUp ?? holdUps.first(where: \.needsOperator) ?? holdUps.first
            guard holdUps.isEmpty else { continue }
            let leaderless = await cut.leaderless
            // A failover and a round may both be here, and the other may have taken the entry.
            guard let index = entries.firstIndex(where: { $0.cut === cut }) else { break }
            progress.reached = Reached(
                state: entries[index].state,
                ends: cut.ends,
                leaderless: leaderless
            )
            entries.removeFirst(index + 1)
            break
        }
        return progress
    }
}
