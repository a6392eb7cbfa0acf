import Platform
import Raft
import RaftRuntime

/// Decides which appends wait for an object, and holds them; it has no clock and no I/O.
///
/// One window is open at a time, for all followers.
struct HeldAppends {
    /// When the open window must be closed.
    struct Deadline: Equatable {
        let window: UInt64
        let delay: Nanoseconds
    }

    /// The bytes of entries per route, counted once per follower.
    struct Totals {
        private(set) var bucket = 0
        private(set) var direct = 0
        private(set) var fallback = 0
        private(set) var lastFallback: (follower: ReplicaID, reason: String, time: MonotonicTime)?

        fileprivate mutating func add(_ append: GroupAppend, by route: Route, at now: MonotonicTime)
        {
            switch route {
            case .bucket: bucket += append.bytes
            case .direct: direct += append.bytes
            case .fallback(let reason):
                fallback += append.bytes
                lastFallback = (append.to, reason, now)
            }
        }
    }

    /// A fallback without a ``Backlog`` sends these bytes at once.
    ///
    /// So they must fit in the queue of either transport.
    private static let maxBytesPerFollower = 24 << 20
    private static let smallBatches =
        "the producers have too few bytes in flight to fill an object, and are slowed down; raise"
        + " their batch.size and linger.ms, or set replication.path=direct"

    private let settings: BucketReplicationSettings
    /// The limit for all followers together.
    private let maxBytes: Int
    private var queues: [ReplicaID: FollowerQueue] = [:]
    private var backlogs: [ReplicaID: Backlog] = [:]
    private var openWindow: UInt64 = 1
    /// The size of the open window's object so far; `nil` while the window is empty.
    private var openBytes: Int?
    private var load: LoadMeter
    private(set) var totals = Totals()
    /// Whether the feature level allows the calls of a ``Backlog``.
    var usesBacklogs = false

    var bytes: Int {
        queues.values.reduce(0) { $0 + $1.bytes } + backlogs.values.reduce(0) { $0 + $1.bytes }
    }

    var isCallDue: Bool { backlogs.values.contains(where: \.isCallDue) }

    init(_ settings: BucketReplicationSettings, maxBytes: Int) {
        self.settings = settings
        self.maxBytes = maxBytes
        load = LoadMeter(settings)
    }

    func holds(_ group: UInt64, for follower: ReplicaID) -> Bool {
        queues[follower]?.oldestWindow(of: group) != nil || backlogs[follower]?.holds(group) == true
    }

    /// Holds an append, or posts it behind the group's held appends.
    ///
    /// - Parameters:
    ///   - append: An append to a follower in another rack.
    ///   - wanted: Its route if the node is busy and the store works.
    ///   - now: The monotonic time.
    ///   - outbox: Takes what is sent directly.
    /// - Returns: A deadline if the append has opened or filled the window.
    mutating func send(
        _ append: GroupAppend,
        by wanted: Route,
        at now: MonotonicTime,
        through outbox: inout Outbox
    ) -> Deadline? {
        let (message, isHolding) = (append.append, holds(append.group, for: append.to))
        var (route, newBytes) = (Route.direct, 0)
        if wanted != .direct, message.entries.isEmpty, isHolding {
            // It only carries the commit index or looks for a loss. Heartbeats do the former, and
            // the held appends the latter.
            if wanted == .bucket { return nil }
            route = wanted
        } else if wanted != .direct, append.hasOnlyNewData {
            newBytes = load.count(append, at: now)
            if load.isBusy(at: now) {
                route = obstacle(to: append, at: now).map(Route.fallback) ?? wanted
            }
        } else if wanted != .direct, isHolding, message.previousIndex < message.commit {
            route = .fallback(reason: "that node has fallen behind, and catches up directly")
        }
        #if CHRONIK_PLANT
        if PlantedMistake.inForce == .appendsOvertake, route == .bucket,
            append.append.previousIndex.rawValue % 4 == 0
        {
            totals.add(append, by: .direct, at: now)
            outbox.post(append.message, of: append.group)
            return nil
        }
        #endif
        guard route != .bucket else { return hold(append, adding: newBytes) }
        let window = queues[append.to]?.oldestWindow(of: append.group)
        let held = release(append.group, for: append.to)
        for position in 0...held.count {
            let next = position < held.count ? held[position] : append
            totals.add(next, by: route, at: now)
            let waits = wanted != .direct && mustQueue(next, by: route, wasHeld: window != nil)
            post(next, behind: waits ? window ?? openWindow : nil, through: &outbox)
        }
        return nil
    }

    private func obstacle(to append: GroupAppend, at now: MonotonicTime) -> String? {
        if let reason = queues[append.to]?.pauseReason(at: now) { return reason }
        if bytes >= maxBytes { return ObjectMemory.shortage }
        guard queues[append.to]?.bytes ?? 0 >= Self.maxBytesPerFollower else { return nil }
        return
            "too many bytes wait for that node, so the store is too slow for this load; add nodes"
    }

    private mutating func hold(_ append: GroupAppend, adding newBytes: Int) -> Deadline? {
        queues[append.to, default: FollowerQueue()].hold(append, in: openWindow)
        let (before, full) = (openBytes ?? 0, settings.maxObjectBytes)
        let isFirst = exchange(&openBytes, with: before + newBytes) == nil
        if before < full, before + newBytes >= full {
            return Deadline(window: openWindow, delay: 0)
        }
        return isFirst ? Deadline(window: openWindow, delay: settings.window) : nil
    }

    /// Posts all appends that are held for a group.
    mutating func release(_ group: UInt64, at now: MonotonicTime, through outbox: inout Outbox) {
        for follower in queues.keys.sorted() {
            flush(group, to: follower, through: &outbox)
            for append in release(group, for: follower) {
                totals.add(append, by: .direct, at: now)
                outbox.post(append.message, of: group)
            }
        }
    }

    private mutating func release(_ group: UInt64, for follower: ReplicaID) -> [GroupAppend] {
        guard queues[follower]?.oldestWindow(of: group) != nil else { return [] }
        CoverageMark.heldAppendsReleased.hit()
        return queues[follower]?.release(group) ?? []
    }

    /// Whether an append that may wait, and takes no object, goes through the follower's backlog.
    private func mustQueue(_ append: GroupAppend, by route: Route, wasHeld: Bool) -> Bool {
        guard usesBacklogs else { return false }
        let backlog = backlogs[append.to]
        let isBurst = route != .direct && (wasHeld || backlog?.isSaturated == true)
        guard isBurst || backlog?.holds(append.group) == true else { return false }
        // Windows may have used up the memory, and new appends must still fit behind theirs.
        return append.bytes <= Backlog.maxAppendBytes && bytes < maxBytes + maxBytes / 2
    }

    /// Adds an append to the backlog as part of a window; without one, posts it after its group's.
    private mutating func post(
        _ append: GroupAppend,
        behind window: UInt64?,
        through outbox: inout Outbox
    ) {
        if let window { return backlogs[append.to, default: Backlog()].add(append, of: window) }
        flush(append.group, to: append.to, through: &outbox)
        outbox.post(append.message, of: append.group)
    }

    /// Posts what a backlog has of a group, or of all groups.
    private mutating func flush(
        _ group: UInt64?,
        to follower: ReplicaID,
        through outbox: inout Outbox
    ) {
        if let group, backlogs[follower]?.holds(group) != true { return }
        for append in backlogs[follower]?.release(group) ?? [] {
            outbox.post(append.message, of: append.group)
        }
    }

    /// The calls that the backlogs may make now, in their order; the end of each must be reported.
    mutating func takeCalls() -> [(follower: ReplicaID, number: UInt64, appends: [GroupAppend])] {
        var calls: [(follower: ReplicaID, number: UInt64, appends: [GroupAppend])] = []
        for follower in backlogs.keys.sorted() {
            while let (number, appends) = backlogs[follower]?.takeCall() {
                calls.append((follower, number, appends))
            }
        }
        return calls
    }

    /// Frees the call's appends; after a failure, it posts the whole backlog.
    mutating func callEnded(
        _ number: UInt64,
        to follower: ReplicaID,
        isDelivered: Bool,
        through outbox: inout Outbox
    ) {
        if !isDelivered { flush(nil, to: follower, through: &outbox) }
        backlogs[follower]?.confirm(number)
    }

    /// The notices that no longer wait for a backlog, in their order.
    mutating func takeNotices() -> [(follower: ReplicaID, notices: [ObjectNotice])] {
        backlogs.keys.sorted().map { ($0, takeNotices(for: $0)) }
    }

    private mutating func takeNotices(for follower: ReplicaID) -> [ObjectNotice] {
        let limit = backlogs[follower]?.oldestWindow
        return queues[follower]?.takeNotices(before: limit) ?? []
    }

    /// Closes a window, and returns its appends by follower; `nil` if it is closed already.
    ///
    /// Every follower in the result needs a ``note(_:of:for:at:through:)``.
    mutating func close(_ window: UInt64) -> [(follower: ReplicaID, appends: [GroupAppend])]? {
        guard window == openWindow else { return nil }
        (openWindow, openBytes) = (window + 1, nil)
        return queues.sorted { $0.key < $1.key }.map { ($0.key, $0.value.appends(in: window)) }
    }

    /// Records an event, posts the appends that must now go directly, and returns the notices that
    /// may now be sent to the follower, in their order.
    mutating func note(
        _ event: WindowEvent,
        of window: UInt64,
        for follower: ReplicaID,
        at now: MonotonicTime,
        through outbox: inout Outbox
    ) -> [ObjectNotice] {
        if case .uploaded = event { load.objectWasWritten() }
        let firstPause = settings.firstPause
        queues[follower]?.note(
            event,
            of: window,
            smallRoute: load.throttlesProducers ? .fallback(reason: Self.smallBatches) : .direct,
            at: now,
            firstPause: firstPause
        )
        while let (number, appends, route) = queues[follower]?.popDecided() {
            if case .fallback = route { CoverageMark.bucketReplicationFellBack.hit() }
            for append in appends {
                totals.add(append, by: route, at: now)
                guard route != .bucket else { continue }
                let waits = mustQueue(append, by: route, wasHeld: true)
                post(append, behind: waits ? number : nil, through: &outbox)
            }
        }
        return takeNotices(for: follower)
    }
}
