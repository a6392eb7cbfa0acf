import Platform
import Raft
import RaftRuntime

/// Decides which appends wait for an object, and holds them; it has no clock and no I/O.
///
/// One window is open at a time, for all followers. Appends are held only while the node is busy,
/// which is for a while after any window's time had enough bytes for an object. So a trickle is
/// never delayed, and a load that comes in bursts stays in the bucket.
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
        private(set) var lastFallback: (follower: ReplicaID, reason: String, time: Int64)?

        fileprivate mutating func add(_ append: GroupAppend, by route: Route, at now: Int64) {
            switch route {
            case .bucket: bucket += append.bytes
            case .direct: direct += append.bytes
            case .fallback(let reason):
                fallback += append.bytes
                lastFallback = (append.to, reason, now)
            }
        }
    }

    /// A fallback sends all of these bytes at once, and they must fit in the transport's queue.
    static let maxBytesPerFollower = 32 << 20
    /// The sizes in the settings are those of objects, whose bytes usually go to two followers.
    private static let usualFollowers = 2
    /// For how many windows' time a node stays busy.
    private static let busyWindows: Int64 = 20

    private let settings: BucketReplicationSettings
    /// The limit for all followers together.
    private let maxBytes: Int
    private var queues: [ReplicaID: FollowerQueue] = [:]
    private var openWindow: UInt64 = 1
    private var openBytes = 0
    /// The bytes that might have been held since `start`, at most a window's time ago.
    private var load = (start: Int64.min, bytes: 0)
    private var busyUntil = Int64.min
    private(set) var bytes = 0
    private(set) var totals = Totals()

    init(_ settings: BucketReplicationSettings, maxBytes: Int) {
        self.settings = settings
        self.maxBytes = maxBytes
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
        at now: Int64,
        through outbox: inout Outbox
    ) -> Deadline? {
        var route = Route.direct
        if wanted != .direct, append.append.entries.isEmpty {
            // It only carries the commit index or looks for a loss. Heartbeats do the former, and
            // the held appends the latter.
            if holds(append.group, for: append.to) { return nil }
        } else if wanted != .direct, append.hasOnlyNewData, isBusy(with: append.bytes, at: now) {
            route = obstacle(to: append, at: now).map(Route.fallback) ?? wanted
        }
        #if CHRONIK_PLANT
        if PlantedMistake.inForce == .appendsOvertake, route == .bucket,
            append.append.previousIndex.rawValue % 4 == 0
        {
            post(append, by: .direct, at: now, through: &outbox)
            return nil
        }
        #endif
        guard route != .bucket else { return hold(append) }
        release(append.group, to: append.to, by: route, at: now, through: &outbox)
        post(append, by: route, at: now, through: &outbox)
        return nil
    }

    private mutating func isBusy(with bytes: Int, at now: Int64) -> Bool {
        if now >= load.start + settings.window { load = (now, 0) }
        load.bytes += bytes
        if load.bytes >= Self.usualFollowers * settings.minObjectBytes {
            busyUntil = now + Self.busyWindows * settings.window
        }
        return now < busyUntil
    }

    private func obstacle(to append: GroupAppend, at now: Int64) -> String? {
        if let reason = queues[append.to]?.pauseReason(at: now) { return reason }
        if bytes >= maxBytes { return ObjectMemory.shortage }
        guard queues[append.to]?.bytes ?? 0 >= Self.maxBytesPerFollower else { return nil }
        return "32 MiB wait for that node, so the store is too slow for this load; add nodes"
    }

    private mutating func hold(_ append: GroupAppend) -> Deadline? {
        queues[append.to, default: FollowerQueue()].hold(append, in: openWindow)
        let (before, full) = (openBytes, Self.usualFollowers * settings.maxObjectBytes)
        openBytes += append.bytes
        bytes += append.bytes
        if before < full, openBytes >= full { return Deadline(window: openWindow, delay: 0) }
        return before == 0 ? Deadline(window: openWindow, delay: settings.window) : nil
    }

    /// Posts all appends that are held for a group.
    mutating func release(_ group: UInt64, at now: Int64, through outbox: inout Outbox) {
        for follower in queues.keys.sorted() {
            release(group, to: follower, by: .direct, at: now, through: &outbox)
        }
    }

    private mutating func release(
        _ group: UInt64,
        to follower: ReplicaID,
        by route: Route,
        at now: Int64,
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
        at now: Int64,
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
        (openWindow, openBytes) = (window + 1, 0)
        return queues.sorted { $0.key < $1.key }.map { ($0.key, $0.value.appends(in: window)) }
    }

    /// Records an event, posts the appends that must now go directly, and returns the notices that
    /// may now be sent to the follower, in their order.
    mutating func note(
        _ event: WindowEvent,
        of window: UInt64,
        for follower: ReplicaID,
        at now: Int64,
        through outbox: inout Outbox
    ) -> [ObjectNotice] {
        queues[follower]?.note(event, of: window, at: now, firstPause: settings.firstPause)
        while let (appends, route) = queues[follower]?.popDecided() {
            if case .fallback = route { CoverageMark.bucketReplicationFellBack.hit() }
            for append in appends {
                bytes -= append.bytes
                post(append, by: route, at: now, through: &outbox)
            }
        }
        precondition(bytes >= 0, "\(-bytes) more bytes left than were held")
        return queues[follower]?.takeNotices() ?? []
    }
}
