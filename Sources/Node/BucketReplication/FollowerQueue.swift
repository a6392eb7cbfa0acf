import Platform
import Raft

/// How entries reach a follower in another rack.
enum Route: Equatable {
    case bucket
    /// Directly, as intended: they are few, urgent or old.
    case direct
    /// Directly, although they should have gone through the bucket.
    case fallback(reason: String)
}

/// What happened to one follower's part of a window.
enum WindowEvent: Sendable {
    case uploaded(ObjectNotice)
    /// The follower has passed the appends to its replicas.
    case delivered
    case tooSmall
    /// The follower cannot be reached, which is no failure of the store.
    case unreachable
    /// The follower did not get the window before this one.
    case skipped
    case failed(reason: String)
}

/// The appends that are held back for one follower's node, by window and oldest first.
///
/// Invariant: the appends of a group leave in the order in which they came, by whichever route. They
/// stay here until the follower confirms them, so no object is ever their only copy.
struct FollowerQueue {
    private enum Stage {
        /// The window is open, or its object is being written.
        case pending
        case uploaded(ObjectNotice)
        case announced
        case decided(Route)
    }

    private struct Window {
        let number: UInt64
        var stage = Stage.pending
        var appends: [UInt64: [GroupAppend]] = [:]

        /// By group, so that a seed always gives the same run.
        var sorted: [GroupAppend] { appends.sorted { $0.key < $1.key }.flatMap(\.value) }
    }

    private static let failuresBeforePause = 3
    private static let longestPauseFactor: Int64 = 12
    private static let missed = "the follower missed an earlier object"

    private(set) var bytes = 0
    private var windows: [Window] = []
    /// The failures since the last delivery.
    private var failures = 0
    /// Explains the windows that the follower skips; it ends with the next delivery.
    private var lastFailure = missed
    private var paused: (until: MonotonicTime, reason: String)?

    /// Why the store is not used for this follower now; `nil` if it is.
    func pauseReason(at now: MonotonicTime) -> String? {
        paused.flatMap { now < $0.until ? $0.reason : nil }
    }

    func oldestWindow(of group: UInt64) -> UInt64? {
        windows.first { $0.appends[group] != nil }?.number
    }

    func appends(in window: UInt64) -> [GroupAppend] {
        windows.last { $0.number == window }?.sorted ?? []
    }

    /// `window` must be the open one.
    mutating func hold(_ append: GroupAppend, in window: UInt64) {
        if windows.last?.number != window { windows.append(Window(number: window)) }
        // The follower would confirm an object that lacks the append.
        guard case .pending = windows[windows.count - 1].stage else {
            preconditionFailure(
                "an append of group \(append.group) joins the closed window \(window)"
            )
        }
        Self.add(append, to: &windows[windows.count - 1].appends[append.group, default: []])
        bytes += append.bytes
    }

    private static func add(_ append: GroupAppend, to held: inout [GroupAppend]) {
        if held.isEmpty || !held[held.count - 1].join(append) { held.append(append) }
    }

    /// Takes out a group's appends; those that are in an object may then reach the follower twice.
    mutating func release(_ group: UInt64) -> [GroupAppend] {
        let released = windows.indices.flatMap {
            windows[$0].appends.removeValue(forKey: group) ?? []
        }
        for append in released { bytes -= append.bytes }
        return released
    }

    /// Ignores an event of a window that is decided already.
    mutating func note(
        _ event: WindowEvent,
        of window: UInt64,
        smallRoute: Route,
        at now: MonotonicTime,
        firstPause: Nanoseconds
    ) {
        guard let position = windows.firstIndex(where: { $0.number == window }) else { return }
        if case .decided = windows[position].stage { return }
        switch event {
        case .uploaded(let notice): windows[position].stage = .uploaded(notice)
        case .delivered:
            guard case .announced = windows[position].stage else {
                preconditionFailure("window \(window) is delivered before it is announced")
            }
            (failures, lastFailure) = (0, Self.missed)
            windows[position].stage = .decided(.bucket)
        case .tooSmall: windows[position].stage = .decided(smallRoute)
        case .unreachable:
            lastFailure = Self.missed
            windows[position].stage = .decided(.direct)
        case .skipped: windows[position].stage = .decided(.fallback(reason: lastFailure))
        case .failed(let reason):
            (failures, lastFailure) = (failures + 1, reason)
            windows[position].stage = .decided(.fallback(reason: reason))
            if failures >= Self.failuresBeforePause { pause(at: now, firstPause: firstPause) }
        }
    }

    private mutating func pause(at now: MonotonicTime, firstPause: Nanoseconds) {
        CoverageMark.bucketReplicationPaused.hit()
        let doublings = Int64(min(failures - Self.failuresBeforePause, 8))
        // The store may work again long before the pause ends, so the reason says that it is old.
        paused = (
            now + firstPause * min(1 << doublings, Self.longestPauseFactor),
            "the node waits before it tries the store again; its last try failed: " + lastFailure
        )
        for position in windows.indices {
            if case .decided = windows[position].stage { continue }
            windows[position].stage = .decided(.fallback(reason: lastFailure))
        }
    }

    /// Removes the oldest window if its route is decided.
    mutating func popDecided() -> (window: UInt64, appends: [GroupAppend], route: Route)? {
        guard case .decided(let route) = windows.first?.stage else { return nil }
        let number = windows[0].number
        let appends = windows.removeFirst().sorted
        for append in appends { bytes -= append.bytes }
        precondition(
            windows.isEmpty ? bytes == 0 : bytes >= 0,
            "\(windows.count) windows are counted as \(bytes) bytes"
        )
        return (number, appends, route)
    }

    /// The notices that may be sent now: those whose earlier windows are all announced or delivered.
    ///
    /// Windows from `limit` on must wait.
    mutating func takeNotices(before limit: UInt64?) -> [ObjectNotice] {
        var notices: [ObjectNotice] = []
        var previous: UInt64?
        for position in windows.indices {
            switch windows[position].stage {
            case .uploaded(var notice):
                guard notice.window < limit ?? .max else { return notices }
                notice.previousWindow = previous
                notices.append(notice)
                windows[position].stage = .announced
            case .announced, .decided(.bucket): break
            case .pending, .decided: return notices
            }
            previous = windows[position].number
        }
        return notices
    }
}
