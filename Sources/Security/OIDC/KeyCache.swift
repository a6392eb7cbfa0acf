import Platform

/// Keeps a provider's keys current, with one fetch at a time however many clients wait.
///
/// A failed fetch keeps the old keys. A successful one replaces them all, so a key that the
/// provider has withdrawn is no longer accepted.
actor KeyCache: LoopActor {
    /// The keys, if there ever were any, and whether the last fetch failed.
    struct State: Sendable {
        var keys: KeySet?
        var hasFailed = false
    }

    /// The minimum interval between fetches for unknown keys, which any client can trigger.
    static let demandInterval = Nanoseconds.seconds(10)
    static let retryIntervals = Nanoseconds.seconds(1)...Nanoseconds.seconds(60)
    private static let log = Logger("oidc")

    nonisolated let loop: EventLoop
    private let source: any KeySetSource
    private let worker: Worker
    private let refreshInterval: Nanoseconds
    private(set) var state = State()
    /// `nil` while no fetch runs.
    private var waiters: [UnsafeContinuation<Void, Never>]?
    private var timer: LoopTimer?
    private var retryInterval = retryIntervals.lowerBound
    private var nextDemand = MonotonicTime.min

    init(_ source: any KeySetSource, refreshInterval: Nanoseconds, loop: EventLoop, worker: Worker)
    {
        self.source = source
        self.refreshInterval = refreshInterval
        self.loop = loop
        self.worker = worker
    }

    /// Returns the state after a fetch if one is running or may start, and otherwise at once.
    func refreshed() async -> State {
        let now = loop.clock.monotonic
        if waiters == nil, now >= nextDemand {
            nextDemand = now + Self.demandInterval
            startFetch()
        }
        await suspend(unless: waiters == nil) { waiters?.append($0) }
        return state
    }

    func startFetch() {
        guard waiters == nil else { return }
        waiters = []
        timer?.cancel()
        Task(executorPreference: loop) { await self.fetch() }
    }

    private func fetch() async {
        var pause = refreshInterval
        do throws(KeySetError) {
            let bytes = try await source.read()
            let parsed = await worker.run { Result { () throws(KeySetError) in try KeySet(bytes) } }
            take(try parsed.get())
        } catch {
            pause = min(pause, retryInterval)
            retryInterval = min(2 * retryInterval, Self.retryIntervals.upperBound)
            state.hasFailed = true
            Self.log.warning(
                "the provider's keys cannot be fetched; "
                    + (state.keys == nil ? "no token is accepted yet" : "the old ones are used"),
                ["from": "\(source)", "error": "\(error)"]
            )
        }
        timer = loop.schedule(in: pause) { [weak self] in self?.onLoop { $0.startFetch() } }
        for waiter in exchange(&waiters, with: nil) ?? [] { waiter.resume() }
    }

    private func take(_ set: KeySet) {
        if set.keys.isEmpty {
            Self.log.warning(
                "the provider has no signing key of RSA with 2,048 to 8,192 bits, or of P-256, "
                    + "P-384, P-521, Ed25519 or Ed448; no token is accepted",
                ["from": "\(source)"]
            )
        } else if state.hasFailed || state.keys?.keys.map(\.id) != set.keys.map(\.id) {
            Self.log.info(
                "fetched the provider's keys",
                ["from": "\(source)", "keys": "\(set.keys.count)"]
            )
        }
        state = State(keys: set)
        retryInterval = Self.retryIntervals.lowerBound
    }
}
