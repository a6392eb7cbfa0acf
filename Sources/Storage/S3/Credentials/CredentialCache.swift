import Platform

/// Why there are no credentials; it never contains a secret.
struct CredentialError: Error {
    /// Whether another attempt may succeed without an operator.
    var isTransient = false
    let detail: String
}

protocol CredentialLoader: Sendable {
    func load() async throws(CredentialError) -> Credentials
}

/// Keeps credentials and renews them early, with one load at a time however many requests wait.
actor CredentialCache: LoopActor {
    private struct Entry {
        let credentials: Credentials
        /// The time from which a request starts a renewal.
        var renewal: MonotonicTime
        /// The time from which a request waits for the renewal.
        var expiry: MonotonicTime
    }

    private typealias Outcome = Result<Credentials, CredentialError>

    /// Credentials are renewed this long before they expire, but not before half of their lifetime.
    static let renewalLead = Nanoseconds.seconds(900)
    /// The reload interval for credentials without an expiration, since a profile's file may be
    /// rewritten.
    static let reloadInterval = Nanoseconds.seconds(60)
    /// The pause between two loads while there are usable credentials; `failureBackoff` applies
    /// while there are none.
    static let renewalBackoff = Nanoseconds.seconds(10)
    static let failureBackoff = Nanoseconds.seconds(1)
    private static let log = Logger("s3")

    nonisolated let loop: EventLoop
    private let loader: any CredentialLoader
    private var entry: Entry?
    private var lastLoad: (outcome: Outcome, time: MonotonicTime)?
    /// `nil` while no load runs.
    private var waiters: [UnsafeContinuation<Outcome, Never>]?

    init(_ loader: any CredentialLoader, loop: EventLoop) {
        self.loader = loader
        self.loop = loop
    }

    func current() async throws(CredentialError) -> Credentials {
        let now = loop.clock.monotonic
        if let entry, now < entry.expiry {
            if now >= entry.renewal { startLoad() }
            return entry.credentials
        }
        if let lastLoad, now < lastLoad.time + Self.failureBackoff {
            return try lastLoad.outcome.get()
        }
        return try await withUnsafeContinuation {
            startLoad()
            waiters?.append($0)
        }.get()
    }

    /// Drops credentials that the store has refused, so that the next request waits for new ones.
    func invalidate(_ credentials: Credentials) {
        if entry?.credentials == credentials { entry = nil }
    }

    private func startLoad() {
        guard waiters == nil else { return }
        waiters = []
        Task(executorPreference: loop) { await self.load() }
    }

    private func load() async {
        let outcome: Outcome
        do {
            let credentials = try await loader.load()
            entry = makeEntry(credentials)
            outcome = .success(credentials)
        } catch {
            let now = loop.clock.monotonic
            if now < entry?.expiry ?? .min {
                entry?.renewal = now + Self.renewalBackoff
                Self.log.warning(
                    "the object store's credentials cannot be renewed; the old ones are still used",
                    ["error": error.detail]
                )
            }
            outcome = .failure(error)
        }
        lastLoad = (outcome, loop.clock.monotonic)
        for waiter in exchange(&waiters, with: nil) ?? [] { waiter.resume(returning: outcome) }
    }

    private func makeEntry(_ credentials: Credentials) -> Entry {
        let now = loop.clock.monotonic
        guard let expiration = credentials.expiration else {
            return Entry(credentials: credentials, renewal: now + Self.reloadInterval, expiry: .max)
        }
        // Credentials that seem expired are still tried, because this machine's clock may be wrong.
        let milliseconds = min(max(0, expiration - loop.clock.wallMilliseconds), 7 * 86_400_000)
        let lifetime = max(.milliseconds(milliseconds), Self.renewalBackoff)
        return Entry(
            credentials: credentials,
            renewal: now + max(lifetime - Self.renewalLead, lifetime / 2, Self.renewalBackoff),
            expiry: now + lifetime
        )
    }
}
