import ClusterMetadata
import NodeCore
import Platform
import Raft
import RaftRuntime
import Synchronization

/// The leaders' side: closes windows, has their objects written, and announces them to the followers.
///
/// Every loop passes its appends in. All other steps run on the first loop.
final class WindowSender: Sendable {
    private struct State {
        var held: HeldAppends
        /// Flushed under the lock, so that no loop sends a group's next append before these.
        var outbox: Outbox
        /// Whether the first loop has been asked to make the backlogs' calls.
        var isCallScheduled = false
    }

    private let settings: BucketReplicationSettings
    private let store: ReplicationStore?
    private let calls: @Sendable () -> (any NodeCalls)?
    private let published: PublishedImage
    private let budget: MemoryBudget
    private let loop: EventLoop
    private let state: Mutex<State>

    init(
        _ settings: BucketReplicationSettings,
        store: ReplicationStore?,
        wire: any RaftTransport,
        calls: @escaping @Sendable () -> (any NodeCalls)?,
        published: PublishedImage,
        budget: MemoryBudget,
        loop: EventLoop
    ) {
        self.settings = settings
        self.store = store
        self.calls = calls
        self.published = published
        self.budget = budget
        self.loop = loop
        let held = HeldAppends(settings, maxBytes: budget.limit / 4)
        state = Mutex(State(held: held, outbox: Outbox(wire, maxFrameBytes: Self.maxFrameBytes)))
    }

    static let maxFrameBytes = 1 << 20
    /// The time after which the transport, too, takes a connection for stalled.
    private static let callTimeout = Nanoseconds.seconds(5)

    private var now: MonotonicTime { loop.clock.monotonic }

    var totals: HeldAppends.Totals { state.withLock { $0.held.totals } }

    /// The held bytes count in the node's budget, since a request with acks=1 no longer does.
    private func update<Value: Sendable>(_ body: (inout State) -> Value) -> Value {
        let (value, growth, startsCalls) = state.withLock { state -> (Value, Int, Bool) in
            let before = state.held.bytes
            let value = body(&state)
            let startsCalls = !state.isCallScheduled && state.held.isCallDue
            if startsCalls { state.isCallScheduled = true }
            return (value, state.held.bytes - before, startsCalls)
        }
        if growth != 0 { budget.add(growth) }
        if startsCalls { loop.execute { [self] in sendBacklogs() } }
        return value
    }

    #if CHRONIK_PLANT
    func holds(_ group: UInt64, for follower: ReplicaID) -> Bool {
        state.withLock { $0.held.holds(group, for: follower) }
    }
    #endif

    /// Holds an append, or posts it to the caller's outbox; called on the loop of its group.
    func send(_ append: GroupAppend, by wanted: Route, through outbox: inout Outbox) {
        let deadline = update { $0.held.send(append, by: wanted, at: now, through: &outbox) }
        guard let deadline else { return }
        loop.execute { [self] in
            _ = loop.schedule(in: deadline.delay) { [weak self] in self?.close(deadline.window) }
        }
    }

    /// Posts a group's held appends to the caller's outbox; called on the group's loop.
    func release(_ group: UInt64, through outbox: inout Outbox) {
        update { $0.held.release(group, at: now, through: &outbox) }
    }

    private func close(_ window: UInt64) {
        let usesBacklogs = published.current.featureLevel >= .level6
        let parts = state.withLock {
            $0.held.usesBacklogs = usesBacklogs
            return $0.held.close(window)
        }
        guard let parts else { return }
        guard let store else {
            preconditionFailure("window \(window) holds appends without a store")
        }
        Task.immediate(executorPreference: loop) { [self] in
            var events = [WindowEvent](repeating: .tooSmall, count: parts.count)
            do throws(TransferFailure) {
                let notices = try await store.write(parts.map(\.appends), window: window)
                if let notices {
                    events = notices.map { $0.pieces.isEmpty ? .tooSmall : .uploaded($0) }
                }
            } catch {
                events = parts.map { _ in .failed(reason: error.reason) }
            }
            for (part, event) in zip(parts, events) { note(event, of: window, for: part.follower) }
        }
    }

    private func note(_ event: WindowEvent, of window: UInt64, for follower: ReplicaID) {
        let notices = update { state in
            defer { state.outbox.flush() }
            return state.held.note(
                event,
                of: window,
                for: follower,
                at: now,
                through: &state.outbox
            )
        }
        announce(notices, to: follower)
    }

    private func sendBacklogs() {
        let (due, freed) = state.withLock {
            $0.isCallScheduled = false
            return ($0.held.takeCalls(), $0.held.takeNotices())
        }
        for (follower, notices) in freed { announce(notices, to: follower) }
        for (follower, number, appends) in due {
            Task.immediate(executorPreference: loop) { [self] in
                // Whatever the failure, the appends then go among Raft's messages.
                let response = try? await calls()?.send(
                    CalledAppend.call,
                    appends.map { CalledAppend($0) },
                    to: follower.node,
                    within: Self.callTimeout
                )
                update { state in
                    defer { state.outbox.flush() }
                    state.held.callEnded(
                        number,
                        to: follower,
                        isDelivered: response == true,
                        through: &state.outbox
                    )
                }
                sendBacklogs()
            }
        }
    }

    private func announce(_ notices: [ObjectNotice], to follower: ReplicaID) {
        for notice in notices {
            Task.immediate(executorPreference: loop) { [self] in
                note(await announce(notice, to: follower), of: notice.window, for: follower)
            }
        }
    }

    private func announce(_ notice: ObjectNotice, to follower: ReplicaID) async -> WindowEvent {
        guard let calls = calls() else { return .unreachable }
        do {
            // Longer than the follower's timeout, so that the follower's reason arrives.
            let timeout = settings.timeout * 3 / 2
            switch try await calls.send(
                ObjectNotice.call,
                notice,
                to: follower.node,
                within: timeout
            ) {
            case .delivered: return .delivered
            case .skipped: return .skipped
            case .failed(let reason): return .failed(reason: "that node reports: \(reason)")
            }
        } catch .failed(.unreachable) {
            return .unreachable
        } catch .failed(.timedOut) {
            return .failed(reason: "that node did not respond in time")
        } catch {
            return .failed(reason: "that node did not accept the object (\(error))")
        }
    }
}
