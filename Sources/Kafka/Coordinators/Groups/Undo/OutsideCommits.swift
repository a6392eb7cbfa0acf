import KafkaProtocol
import Platform

/// Decides which act saves a commit from outside an empty group; only the leader has this state.
///
/// Tools that reset offsets and consumers that assign their own partitions send the same request. So
/// each such commit is an act, until its connection has made a run of commits that only move forward.
/// Then that run's acts are replaced by the group's one act of kind `commits`, and the connection's
/// further commits write nothing extra. A move backward is always an act, and ends the run.
struct OutsideCommits {
    struct Move {
        let partition: PositionAct.PartitionKey
        let old: CommittedOffset?
        let new: CommittedOffset

        var distance: Int64 {
            let (difference, overflows) = new.offset.rawValue.subtractingReportingOverflow(
                old?.offset.rawValue ?? 0
            )
            return overflows ? .max : Int64(clamping: difference.magnitude)
        }
    }

    private struct Run {
        /// The numbers of its acts; `nil` once it counts as a consumer's.
        var acts: [Int64]? = []
        var lastTime: Uptime
    }

    /// Forward commits of a run that are acts of their own.
    private static let separateCommits = 8
    /// Milliseconds without a commit that end a run.
    private static let runTimeout: Milliseconds = 900_000
    /// Each commit of a further connection is an act.
    private static let maxRuns = 16_384

    /// By group and connection.
    private var runs: [String: [String: Run]] = [:]
    private var runCount = 0
    /// The number of each group's act of kind `commits`, which may still be in flight.
    private var merged: [String: Int64] = [:]

    /// The records that precede the commit; `isBusy` if earlier commits of the group are in flight.
    mutating func save(
        _ moves: [Move],
        of group: String,
        by requester: Requester,
        isBusy: Bool,
        in acts: PositionActs,
        now: Uptime
    ) -> [CoordinatorRecord] {
        let isBackward = moves.contains { $0.new.offset < $0.old?.offset ?? .min }
        var run = Run(lastTime: now)
        if !isBackward, let connection = requester.connection, let known = runs[group]?[connection],
            now - known.lastTime < Self.runTimeout
        {
            run.acts = known.acts
        }
        defer { if let connection = requester.connection { store(run, of: connection, in: group) } }
        guard isBusy || moves.contains(where: { $0.new.offset != $0.old?.offset }) else {
            return []
        }
        guard let separate = run.acts, separate.count < Self.separateCommits else {
            let replaced = run.acts.take() ?? []
            return merge(moves, replaced, of: group, by: requester, isBusy: isBusy, in: acts)
        }
        guard var act = acts.begin(.reset, of: group, by: requester) else { return [] }
        act.distance = 0
        for move in moves {
            act.positions[move.partition] = .current
            act.distance += min(move.distance, .max - act.distance)
        }
        if !isBackward { run.acts = separate + [act.number] }
        return acts.save(act)
    }

    private mutating func merge(
        _ moves: [Move],
        _ replaced: [Int64],
        of group: String,
        by requester: Requester,
        isBusy: Bool,
        in acts: PositionActs
    ) -> [CoordinatorRecord] {
        let existing = acts[group].last { $0.kind == .commits }
        var added: [PositionAct.PartitionKey: PositionAct.Position] = [:]
        for move in moves where existing?.positions[move.partition] == nil {
            added[move.partition] = .current
        }
        for act in acts[group].reversed() where replaced.contains(act.number) {
            added.merge(act.positions.filter { existing?.positions[$0.key] == nil }) { $1 }
        }
        if var act = existing {
            act.positions = added
            let ended = replaced.map { PositionAct.tombstone($0, of: group) }
            return added.isEmpty ? ended : act.records + ended
        }
        let number = isBusy ? merged[group] : nil
        guard var act = acts.begin(.commits, of: group, by: requester, number: number) else {
            return []
        }
        (act.positions, act.distance, merged[group]) = (added, 0, act.number)
        return acts.save(act, replacing: replaced)
    }

    private mutating func store(_ run: Run, of connection: String, in group: String) {
        guard runCount < Self.maxRuns || runs[group]?[connection] != nil else { return }
        if runs[group, default: [:]].updateValue(run, forKey: connection) == nil { runCount += 1 }
    }

    /// A member has committed, so whoever commits from outside next is likely a tool.
    mutating func endRuns(of group: String) {
        guard runCount > 0, let ended = runs.removeValue(forKey: group) else { return }
        runCount -= ended.count
        precondition(runCount >= runs.count, "\(runCount) runs are counted in \(runs.count) groups")
        merged[group] = nil
    }

    mutating func removeIdleRuns(now: Uptime) {
        runs = runs.mapValues { $0.filter { now - $1.lastTime < Self.runTimeout } }
            .filter { !$1.isEmpty }
        runCount = runs.values.reduce(0) { $0 + $1.count }
        merged = merged.filter { runs[$0.key] != nil }
    }
}
