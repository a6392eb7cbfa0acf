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
        let delay: Int64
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

    /// A fallback sends these bytes at once, ahead of the groups' heartbeats.
    ///
    /// They must fit in the queue of either transport, and cross the link within an election timeout.
    private static let maxBytesPerFollower = 24 << 20
    private static let smallBatches =
        "the producers have too few bytes in flight to fill an object, and are slowed down; raise"
        + " their batch.size and linger.ms, or set replication.path=direct"

    private let settings: BucketReplicationSettings
    /// The limit for all followers together.
    private let maxBytes: Int
    private var queues: [ReplicaID: FollowerQueue] = [:]
    private var openWindow: UInt64 = 1
    /// The size of the open window's object so far; `nil` while the window is empty.
    private var openBytes: Int?
    private var load: LoadMeter
    private(set) var bytes = 0
    private(set) var totals = Totals()

    init(_ settings: BucketReplicationSettings, maxBytes: Int) {
        self.settings = settings
        self.maxBytes = maxBytes
        load = LoadMeter(settings)
    }

    func holds(_ group: UInt64, for follower: ReplicaID) -> Bool {
        queues[follower]?.holds(group) == true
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
            post(append, by: .direct, at: now, through: &outbox)
            return nil
        }
        #endif
        guard route != .bucket else { return hold(append, adding: newBytes) }
        release(append.group, to: append.to, by: route, at: now, through: &outbox)
        post(append, by: route, at: now, through: &outbox)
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
        bytes += append.bytes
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
            release(group, to: follower, by: .direct, at: now, through: &outbox)
        }
    }

    private mutating func release(
        _ group: UInt64,
        to follower: ReplicaID,
        by route: Route,
        at now: MonotonicTime,
        through outbox: inout Outbox
    ) {
        guard holds(group, for: follower) else { return }
        CoverageMark.heldAppendsReleased.hit()
        for append in queues[follower]?.release(group) ?? [] {
            bytes -= append.bytes
            post(append, by: route, at: now, through: &outbox)
        }
    }

    private mutating func post(
        _ append: GroupAppend,
        by route: Route,
        at now: MonotonicTime,
        through outbox: inout Outbox
    ) {
        totals.add(append, by: route, at: now)
        if route != .bucket { outbox.post(append.message, of: append.group) }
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
        queues[follower]?.note(
            event,
            of: window,
            smallRoute: load.throttlesProducers ? .fallback(reason: Self.smallBatches) : .direct,
            at: now,
            firstPause: settings.firstPause
        )
        while let (appends, route) = queues[follower]?.popDecided() {
            if case .fallback = route { CoverageMark.bucketReplicationFellBack.hit() }
            for append in appends {
                bytes -= append.bytes
                post(append, by: route, at: now, through: &outbox)
            }
        }
        let queued = queues.values.reduce(0) { $0 + $1.bytes }
        precondition(bytes == queued, "\(queued) held bytes are counted as \(bytes)")
        return queues[follower]?.takeNotices() ?? []
    }
}
