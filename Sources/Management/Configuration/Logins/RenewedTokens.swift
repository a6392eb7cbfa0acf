import Platform
import Security
import Synchronization

/// Caches a token, and renews it before it expires; one request serves all connections that wait.
final class RenewedTokens: TokenSource {
    typealias Issued = (token: BearerToken, milliseconds: Milliseconds)
    private typealias Outcome = Result<BearerToken, TokenError>

    private struct State {
        /// The times are monotonic.
        var held: (token: BearerToken, renewal: MonotonicTime, expiry: MonotonicTime)?
        var last: (outcome: Outcome, time: MonotonicTime)?
        /// `nil` while no request runs.
        var waiters: [UnsafeContinuation<Outcome?, Never>]?
    }

    /// The minimum time between two requests, so that failing logins do not flood the provider.
    static let backoff = Nanoseconds.seconds(1)

    private let clock: any Clock
    private let issue: @Sendable () async throws(TokenError) -> Issued
    private let state = Mutex(State())

    init(clock: any Clock, issue: @escaping @Sendable () async throws(TokenError) -> Issued) {
        self.clock = clock
        self.issue = issue
    }

    func token() async throws(TokenError) -> BearerToken {
        if let known = await knownOutcome() { return try known.get() }
        let start = clock.monotonic
        let issued: Result<Issued, TokenError>
        do {
            issued = .success(try await issue())
        } catch {
            issued = .failure(error)
        }
        let now = clock.monotonic
        let (outcome, waiters) = state.withLock { state in
            var outcome = issued.map(\.token)
            if case .success(let new) = issued {
                // Kafka's clients also renew after four fifths of the lifetime.
                let lifetime = max(0, new.milliseconds).inNanoseconds
                state.held = (new.token, start + lifetime / 5 * 4, start + lifetime)
            } else if let held = state.held, now < held.expiry {
                outcome = .success(held.token)
            }
            state.last = (outcome, now)
            return (outcome, exchange(&state.waiters, with: nil) ?? [])
        }
        for waiter in waiters { waiter.resume(returning: outcome) }
        return try outcome.get()
    }

    func discardToken() { state.withLock { $0.held = nil } }

    /// `nil` for the one caller that must request a new token.
    private func knownOutcome() async -> Outcome? {
        let now = clock.monotonic
        return await withUnsafeContinuation { caller in
            state.withLock { state in
                if let held = state.held, now < held.renewal {
                    caller.resume(returning: .success(held.token))
                } else if let last = state.last, now < last.time + Self.backoff {
                    caller.resume(returning: last.outcome)
                } else if state.waiters != nil {
                    state.waiters?.append(caller)
                } else {
                    state.waiters = []
                    caller.resume(returning: nil)
                }
            }
        }
    }
}
