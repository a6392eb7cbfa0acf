import Platform

/// The batches that wait to be written, and the schedule of the worker's runs.
///
/// | phase | a run is | left when |
/// |---|---|---|
/// | idle | not planned | a batch is submitted |
/// | scheduled | planned or under way | the run found nothing, or everything is written |
/// | gathering | planned for the end of the wait | enough has arrived, or the wait ends |
/// | stalled | planned for the next attempt | the disk has free space again |
/// | checking | planned, to look for free space or to confirm the end | a batch is submitted, or the run begins |
/// | blocked | planned at most for the next start | a commit in flight ends, or the next may start |
/// | ended | not planned | never |
///
/// A delayed run has a ticket, which the next plan invalidates. While the phase is `scheduled` no
/// other plan is made, so that run needs no ticket.
struct Intake {
    enum Phase: Equatable {
        case idle
        case scheduled
        case gathering
        case stalled
        case checking
        case blocked
        case ended(WALError)
    }

    /// The action that the caller must take after a change.
    enum Action {
        case nothing
        case runNow
        case run(ticket: UInt64, after: Int64)
        case refuse(WALError)
    }

    /// The work of a run.
    enum Step {
        case nothing
        /// Commit ``takeGroup()``; an empty group only looks for free space and confirms the end.
        case commit(isSmall: Bool)
        /// Start ``takeGroup()`` in the pipeline, after `overlap` commits in flight.
        case start(overlap: Int)
        /// A commit in the pipeline has failed, and all have ended.
        case fail(WALError)
        case wait(ticket: UInt64, nanoseconds: Int64)
        case close
    }

    private static let firstRetry = Int64.milliseconds(5)
    private static let lastRetry = Int64.milliseconds(500)
    /// After overlapping commits, a log that is idle for this long records that they are durable.
    static let confirmationDelay = Int64.milliseconds(5)

    private(set) var phase = Phase.idle
    private(set) var policy: GatherPolicy
    private let maxGroupBytes: Int
    private var pending: [WALBatch] = []
    /// The last group's array, emptied.
    private var spare: [WALBatch] = []
    private var records = 0
    private(set) var bytes = 0
    private var ticket: UInt64 = 0
    private var retryDelay = Intake.firstRetry
    private(set) var isClosing = false
    private var overlapPolicy = OverlapPolicy()
    /// Commits in the pipeline.
    private var inFlight = 0
    private var pipelineFailure: WALError?

    init(_ profile: WALProfile) {
        policy = GatherPolicy(profile)
        maxGroupBytes = profile.maxGroupBytes
    }

    // MARK: From any thread

    mutating func accept(_ batch: WALBatch) -> Action {
        if case .ended(let error) = phase { return .refuse(error) }
        guard !isClosing else { return .refuse(.closed) }
        pending.append(batch)
        records += batch.gatheredRecords
        bytes += batch.bytes
        switch phase {
        case .idle, .checking: return plan()
        case .gathering where batch.hasReferences: return plan()
        case .gathering where policy.isEnough(records: records, bytes: bytes): return plan()
        default: return .nothing
        }
    }

    /// Retries because the disk may have free space again.
    mutating func retry() -> Action {
        switch phase {
        case .stalled: plan()
        case .checking: planCheck(after: 0)
        default: .nothing
        }
    }

    mutating func close() -> Action {
        if case .ended(let error) = phase { return .refuse(error) }
        guard !isClosing else { return .refuse(.closed) }
        isClosing = true
        return phase == .scheduled ? .nothing : plan()
    }

    private mutating func plan() -> Action {
        phase = .scheduled
        ticket += 1
        return .runNow
    }

    private mutating func planCheck(after delay: Int64) -> Action {
        phase = .checking
        ticket += 1
        return .run(ticket: ticket, after: delay)
    }

    // MARK: From the worker

    /// `overlapLatency` is the disk's latency if commits may overlap.
    mutating func next(_ ticket: UInt64?, now: Int64, overlapLatency: Int64? = nil) -> Step {
        guard ticket == nil || ticket == self.ticket else { return .nothing }
        let latency = overlapPolicy.isPaused || pipelineFailure != nil ? nil : overlapLatency
        if inFlight > 0 { return nextInPipeline(latency: latency, now: now) }
        if let pipelineFailure { return .fail(pipelineFailure) }
        guard !pending.isEmpty else {
            if phase == .checking {
                phase = .scheduled
                return .commit(isSmall: false)
            }
            phase = .idle
            return isClosing ? .close : .nothing
        }
        let hasReferences = pending.contains { $0.hasReferences }
        switch phase {
        case .idle, .checking, .blocked, .ended: return .nothing
        case .gathering: policy.timedOut(records: records)
        case .stalled: break
        // Later batches do not wait for this commit, so there is nothing to gather.
        case .scheduled where latency != nil: return .start(overlap: 0)
        case .scheduled:
            let decision = policy.decide(records: records, bytes: bytes, now: now)
            if case .wait(let nanoseconds) = decision, !isClosing, !hasReferences {
                phase = .gathering
                return .wait(ticket: self.ticket, nanoseconds: nanoseconds)
            }
        }
        phase = .scheduled
        // The sync of references may queue behind the next large write to a segment.
        return .commit(isSmall: bytes <= WALConfiguration.maxInlineBytes && !hasReferences)
    }

    private mutating func nextInPipeline(latency: Int64?, now: Int64) -> Step {
        guard let latency, !pending.isEmpty, inFlight < OverlapPolicy.depth else {
            phase = .blocked
            return .nothing
        }
        let delay = overlapPolicy.delay(latency: latency, now: now)
        phase = delay > 0 ? .blocked : .scheduled
        return delay > 0 ? .wait(ticket: ticket, nanoseconds: delay) : .start(overlap: inFlight)
    }

    /// The oldest batches, up to the bound of a group but at least one.
    mutating func takeGroup() -> [WALBatch] {
        var taken = 0
        var end = 0
        while end < pending.count && (end == 0 || taken + pending[end].bytes <= maxGroupBytes) {
            taken += pending[end].bytes
            records -= pending[end].gatheredRecords
            end += 1
        }
        bytes -= taken
        guard end < pending.count else {
            let group = pending
            pending = spare
            spare = []
            return group
        }
        let group = Array(pending[..<end])
        pending.removeFirst(end)
        return group
    }

    /// Records that a group is durable, and plans the next run if there is more to do.
    ///
    /// `isShort` is true if only the disk's reserve is left. `emptied` is the group's array.
    mutating func committed(
        records count: Int,
        timing: CommitTiming?,
        emptied: [WALBatch],
        isShort: Bool,
        now: Int64
    ) -> Action {
        policy.committed(records: count, pending: records, now: now)
        if let timing { overlapPolicy.record(timing) }
        spare = emptied
        retryDelay = Self.firstRetry
        guard pending.isEmpty && !isClosing else { return plan() }
        if isShort { return planCheck(after: Self.lastRetry) }
        phase = .idle
        return .nothing
    }

    /// Records that a group has entered the pipeline.
    mutating func started(now: Int64) -> Action {
        inFlight += 1
        overlapPolicy.started(now: now)
        guard pending.isEmpty && !isClosing else { return plan() }
        phase = .idle
        return .nothing
    }

    /// Returns a group that cannot overlap to the front, where it waits for the commits in flight.
    mutating func postpone(_ group: [WALBatch]) -> Action {
        putBack(group)
        guard inFlight > 0 else { return plan() }
        phase = .blocked
        return .nothing
    }

    /// Records that the oldest commit in the pipeline has ended; called from any thread.
    mutating func ended(_ result: Result<CommitTiming, WALError>) -> Action {
        inFlight -= 1
        var isOverlapped = false
        switch result {
        case .success(let timing):
            overlapPolicy.record(timing)
            isOverlapped = timing.isOverlapped
        case .failure(let error): pipelineFailure = error
        }
        guard phase != .scheduled else { return .nothing }
        guard pending.isEmpty && !isClosing && pipelineFailure == nil else { return plan() }
        return inFlight == 0 && isOverlapped ? planCheck(after: Self.confirmationDelay) : .nothing
    }

    private mutating func putBack(_ group: [WALBatch]) {
        pending.insert(contentsOf: group, at: 0)
        for batch in group {
            records += batch.gatheredRecords
            bytes += batch.bytes
        }
    }

    /// Returns a group that found the disk full to the front, and plans a retry.
    mutating func stall(_ group: [WALBatch]) -> Action {
        putBack(group)
        phase = .stalled
        ticket += 1
        let delay = retryDelay
        retryDelay = min(2 * delay, Self.lastRetry)
        return .run(ticket: ticket, after: delay)
    }

    /// Stops accepting batches, and returns those that were not written.
    mutating func end(_ error: WALError) -> [WALBatch] {
        let left = pending
        pending = []
        records = 0
        bytes = 0
        ticket += 1
        phase = .ended(error)
        return left
    }
}

extension WALBatch {
    /// The records that count for the ``GatherPolicy``.
    ///
    /// References come at the pace of their segments' syncs, so no group should wait for as many.
    var gatheredRecords: Int { hasReferences ? 0 : records.count }
}
