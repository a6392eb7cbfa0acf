import Authentication
import Platform

/// Validates the access tokens of one OpenID Connect provider by its published keys.
///
/// Parsing and signatures run on a worker, never on a loop. Each waiting token has a connection, so the
/// limits on connections bound the queue.
package final class OIDCValidator: TokenValidator {
    private let rules: ClaimRules
    private let cache: KeyCache
    private let worker: Worker
    private let clock: any Clock

    /// Starts the first fetch, and does not wait for it.
    package init(
        _ rules: ClaimRules,
        keys source: any KeySetSource,
        refreshMilliseconds: Milliseconds,
        on platform: any HostPlatform
    ) {
        let loop = platform.loops[0]
        self.rules = rules
        clock = platform.clock
        worker = platform.makeWorker(name: "oidc-tokens")
        cache = KeyCache(
            source,
            refreshInterval: refreshMilliseconds.inNanoseconds,
            loop: loop,
            worker: worker
        )
        loop.execute { [cache] in cache.onLoop { $0.startFetch() } }
    }

    package func validate(_ token: [UInt8]) async -> TokenVerdict {
        if let verdict = await check(token, with: cache.state.keys) { return verdict }
        let state = await cache.refreshed()
        if let verdict = await check(token, with: state.keys) { return verdict }
        return state.hasFailed || state.keys == nil
            ? .unavailable(
                reason: "the token's key is unknown, and the provider's keys cannot be fetched"
            )
            : .invalid(reason: "\(TokenError.unknownKey)")
    }

    /// `nil` if newer keys could make the token valid.
    private func check(_ bytes: [UInt8], with keys: KeySet?) async -> TokenVerdict? {
        await worker.run { [rules, clock] in
            do throws(TokenError) {
                let token = try SignedToken(bytes)
                guard let claims = try keys?.claims(of: token) else { return nil }
                return .valid(try rules.check(claims, now: clock.wallMilliseconds))
            } catch {
                return error == .unknownKey ? nil : .invalid(reason: "\(error)")
            }
        }
    }
}
