import ClusterMetadata
import NodeCore
import Platform
import Synchronization

/// The quotas of the metadata and their usage on this node, shared by all loops and connections.
package final class ClientQuotas: Sendable {
    /// The bursts that Kafka's default windows allow; clients and tools rely on them.
    private static let mutationCreditSeconds = 11.0
    private static let connectionCreditSeconds = 10.0

    let throttledConnections: Gauge
    private let throttleTimes: [QuotaKey: LatencyHistogram]
    private let published: PublishedImage
    private let clock: any Clock
    /// Two separate tables, so that a client cannot evict its user's account by inventing client
    /// ids.
    private let accounts = Mutex((ofUsers: QuotaAccounts(), ofClientIDs: QuotaAccounts()))
    private let addressAccounts = Mutex(QuotaAccounts())

    package init(published: PublishedImage, clock: any Clock, metrics: MetricsRegistry) {
        self.published = published
        self.clock = clock
        throttledConnections = metrics.gauge(
            "chronik_quota_throttled_connections",
            "Connections that wait because their client is over a quota."
        )
        throttleTimes = QuotaKey.allCases.reduce(into: [:]) { histograms, key in
            histograms[key] = metrics.histogram(
                "chronik_quota_throttle_seconds",
                "Throttle times of the requests that ended while their client was over a quota.",
                labels: ["quota": key.rawValue]
            )
        }
    }

    /// False while the cluster has no quota; requests then skip all quota checks.
    var isActive: Bool { published.hasQuotas }

    /// The quota that applies to a client now, if any.
    func meter(_ key: QuotaKey, user: String, clientID: String) -> QuotaMeter? {
        let table = published.read { $0.quotas }
        guard let limit = table.limit(key, user: user, clientID: clientID) else { return nil }
        // A percent of a second has 1e7 nanoseconds.
        let rate = key == .requestPercentage ? limit.value * 1e7 : limit.value
        let credit = key == .controllerMutationRate ? Self.mutationCreditSeconds : 1
        let make = {
            QuotaAccount(rate: rate, creditSeconds: credit, now: self.clock.monotonic)
        }
        let account = accounts.withLock { accounts in
            limit.group.clientID == .absent
                ? accounts.ofUsers.account(for: key, of: limit.group, orElse: make)
                : accounts.ofClientIDs.account(for: key, of: limit.group, orElse: make)
        }
        return QuotaMeter(key: key, user: user, clientID: clientID, rate: rate, account: account)
    }

    /// Counts a new connection; false, with nothing counted, if its address is over its rate.
    func admitsConnection(from host: String) -> Bool {
        guard isActive, let rate = published.read({ $0.quotas.connectionRate(of: host) }) else {
            return true
        }
        let now = clock.monotonic
        let account = addressAccounts.withLock { accounts in
            accounts.account(for: .connectionCreationRate, of: QuotaEntity(ip: .named(host))) {
                QuotaAccount(rate: rate, creditSeconds: Self.connectionCreditSeconds, now: now)
            }
        }
        let delay = account.with(.all, rate: rate, now: now) { bucket in
            let delay = bucket.delay(until: bucket.end + 1)
            if delay == 0 { bucket.charge(1) }
            return delay
        }
        if delay > 0 { recordThrottle(delay, by: .connectionCreationRate) }
        return delay == 0
    }

    func recordThrottle(_ nanoseconds: Nanoseconds, by key: QuotaKey) {
        throttleTimes[key]?.record(nanoseconds)
    }
}

/// One quota of one client, as of its lookup.
struct QuotaMeter {
    let key: QuotaKey
    let user: String
    let clientID: String
    /// Bytes, or nanoseconds of request time, per second.
    let rate: Double
    let account: QuotaAccount

    /// Returns the debt that has to be paid before the next request, this charge included.
    func charge(_ amount: Double, to bucket: QuotaAccount.Bucket, now: MonotonicTime) -> QuotaDebt {
        let end = account.with(bucket, rate: rate, now: now) { bucket in
            bucket.charge(amount)
            return bucket.end
        }
        return QuotaDebt(meter: self, bucket: bucket, position: end)
    }

    func debt(in bucket: QuotaAccount.Bucket, now: MonotonicTime) -> QuotaDebt {
        charge(0, to: bucket, now: now)
    }

    /// The same account at the quota's current rate; `nil` if the quota no longer applies.
    func updated(from quotas: ClientQuotas) -> QuotaMeter? {
        let current = quotas.meter(key, user: user, clientID: clientID)
        return current?.account === account ? current : nil
    }
}

/// The charges to an account up to a point in time.
struct QuotaDebt {
    let meter: QuotaMeter
    let bucket: QuotaAccount.Bucket
    var position: TokenBucket.Position

    /// The nanoseconds until it is paid.
    func delay(now: MonotonicTime) -> Nanoseconds {
        meter.account.with(bucket, rate: meter.rate, now: now) { $0.delay(until: position) }
    }

    /// The same debt at the quota's current rate; `nil` if the quota no longer applies.
    func updated(from quotas: ClientQuotas) -> QuotaDebt? {
        meter.updated(from: quotas).map { QuotaDebt(meter: $0, bucket: bucket, position: position) }
    }
}
