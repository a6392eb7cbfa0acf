import ClusterMetadata
import KafkaProtocol
import NodeCore
import Platform
import Security

/// Enforces `controller_mutation_rate` on one request that creates or deletes partitions (KIP-599).
///
/// A change of any size is allowed while its client is not in debt.
package struct MutationQuota {
    /// Below the 30 seconds after which clients time a request out.
    private static let maxWait = Nanoseconds.seconds(25)
    /// How soon a waiting request notices a changed quota.
    private static let checkInterval = Nanoseconds.seconds(1)

    /// How a debt affects the request's next change.
    private enum Mode {
        case refuses
        /// The request's version has no throttling error, so it waits until earlier requests' debt
        /// is paid.
        case waits(until: MonotonicTime)
        /// A request that had to wait has started, and all its changes are carried out.
        case passes
    }

    private let quotas: ClientQuotas
    private let context: RequestContext
    private var mode = Mode.refuses
    private var throttledUntil = MonotonicTime.min

    /// `strictVersion` is the API's first version that has THROTTLING_QUOTA_EXCEEDED.
    package init(_ quotas: ClientQuotas, for context: RequestContext, strictVersion: Int16) {
        self.quotas = quotas
        self.context = context
        if context.apiVersion < strictVersion { mode = .waits(until: now + Self.maxWait) }
    }

    private var now: MonotonicTime { context.client.loop.clock.monotonic }

    /// Runs and charges a change of `partitions` partitions; a change that certainly failed is
    /// free.
    package mutating func spend<T>(
        _ partitions: Int,
        on change: () async throws(MetadataError) -> T
    ) async throws(MetadataError) -> T {
        guard partitions > 0, let meter = try await charge(Double(partitions)) else {
            return try await change()
        }
        defer {
            if case .passes = mode {
                throttledUntil = now + meter.debt(in: .all, now: now).delay(now: now)
            }
        }
        do {
            return try await change()
        } catch {
            if error.code != .requestTimedOut {
                _ = meter.charge(-Double(partitions), to: .all, now: now)
            }
            throw error
        }
    }

    /// Returns the throttle time of the response, and records it in the metrics.
    package func reportThrottleTime() -> Int32 {
        let now = now
        guard throttledUntil > now else { return 0 }
        quotas.recordThrottle(throttledUntil - now, by: .controllerMutationRate)
        return Int32(clamping: (throttledUntil - now).millisecondsRoundedUp.rawValue)
    }

    /// `nil` if the client has no such quota.
    private mutating func charge(_ amount: Double) async throws(MetadataError) -> QuotaMeter? {
        let (user, clientID) = (context.identity.principal.name, context.clientID)
        let message = "the client is over its controller_mutation_rate; try again later"
        while quotas.isActive,
            let meter = quotas.meter(.controllerMutationRate, user: user, clientID: clientID)
        {
            let ignoresDebt = if case .passes = mode { true } else { false }
            let delay = meter.account.with(.all, rate: meter.rate, now: now) {
                bucket -> Nanoseconds in
                let delay = ignoresDebt ? 0 : bucket.delay(until: bucket.end)
                if delay == 0 { bucket.charge(amount) }
                return delay
            }
            guard delay > 0 else {
                if case .waits = mode { mode = .passes }
                return meter
            }
            throttledUntil = now + delay
            guard case .waits(let deadline) = mode else {
                throw .init(.throttlingQuotaExceeded, message)
            }
            guard now < deadline, !context.client.hasEnded else {
                throw .init(.requestTimedOut, message)
            }
            let step = min(max(delay, .milliseconds(1)), Self.checkInterval)
            await context.client.wait(for: Signal(), atMost: step)
        }
        throttledUntil = .min
        return nil
    }
}
