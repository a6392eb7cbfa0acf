import Bytes
import ClusterMetadata
import KafkaMessages
import NodeCore
import Platform
import Security

/// Enforces a client's quotas on one connection; confined to the connection's loop.
///
/// A request is served and charged, its response states the throttle time, and the connection
/// starts no further request until that time has passed (KIP-219). Only a connection's first
/// request under a quota can wait before it starts: see ``QuotaAccount/Bucket/firstRequests``.
final class ConnectionThrottle {
    /// The longest that a first request waits to enter the queue, and then in the queue.
    ///
    /// Twice this is below the 30 seconds after which clients time a request out.
    static let firstRequestTimeout = Nanoseconds.seconds(10)
    /// How soon a waiting connection notices a changed quota.
    private static let checkInterval = Nanoseconds.seconds(1)
    /// A shorter wait is not worth a timer; the token bucket makes up for the difference.
    private static let shortestWait = Nanoseconds.milliseconds(1)
    /// A waiting request above this size fails after `checksWithoutMemory` consecutive checks find
    /// memory exhausted.
    private static let smallRequestBytes = 1 << 10
    private static let checksWithoutMemory = 3

    /// Why the connection is closed instead of throttled.
    enum Failure: Error, CustomStringConvertible {
        case overQuota(QuotaKey)
        case holdsMemory(bytes: Int)

        var description: String {
            switch self {
            case .overQuota(let key):
                "the client opens new connections while it is far over its \(key.rawValue);"
                    + " send less at a time, or raise the quota"
            case .holdsMemory(let bytes):
                "a request of \(bytes) bytes waits for its quota while memory is exhausted"
            }
        }
    }

    private let quotas: ClientQuotas
    private let router: RequestRouter
    private let client: ClientConnection
    /// The debts that must be paid before the next request starts; at most one per quota.
    private var debts: [QuotaDebt] = []
    /// By quota, the account that the last request was charged to.
    private var accounts: [QuotaKey: QuotaAccount] = [:]
    private var exhaustedChecks = 0

    init(_ quotas: ClientQuotas, router: RequestRouter, client: ClientConnection) {
        self.quotas = quotas
        self.router = router
        self.client = client
    }

    var now: MonotonicTime { client.loop.clock.monotonic }

    var isThrottled: Bool { !debts.isEmpty }

    // MARK: Before a request

    /// Waits until the request in `frame` may start, or `isOpen` is false.
    ///
    /// - Returns: The usage to charge the request to; `nil` if no quota applies to it.
    /// - Throws: A failure that closes the connection; the request has not started.
    func admit(
        _ frame: ByteSlice,
        _ api: Int16,
        while isOpen: () -> Bool
    ) async throws(Failure) -> RequestUsage? {
        exhaustedChecks = 0
        if isThrottled { try await wait(holding: frame.count, while: isOpen) }
        var reader = ByteReader(frame)
        // Every header has the client id in the same place; the router reports a malformed one.
        guard let header = try? RequestHeader(from: &reader, version: 1) else { return nil }
        let (user, clientID) = (client.identity.principal.name, header.clientId ?? "")
        func entry(_ key: QuotaKey) -> RequestUsage.Entry? {
            guard let meter = quotas.meter(key, user: user, clientID: clientID) else { return nil }
            let last = accounts.updateValue(meter.account, forKey: key)
            return RequestUsage.Entry(meter: meter, isFirst: last !== meter.account)
        }
        let time = entry(.requestPercentage)
        let produced = api == APIKey.produce.rawValue ? entry(.producerByteRate) : nil
        let fetches = api == APIKey.fetch.rawValue || api == APIKey.shareFetch.rawValue
        let fetched = fetches ? entry(.consumerByteRate) : nil
        guard time != nil || produced != nil || fetched != nil else { return nil }
        let usage = RequestUsage(self, time: time, fetched: fetched)
        if let time {
            let amount = usage.takeTime(RequestUsage.baseNanoseconds)
            try await charge(amount, to: time, for: frame, api, while: isOpen)
        }
        if let produced {
            try await charge(Double(frame.count), to: produced, for: frame, api, while: isOpen)
        }
        return usage
    }

    /// Charges the cost that is known before the request starts, so that pipelined requests wait
    /// for it.
    private func charge(
        _ amount: Double,
        to entry: RequestUsage.Entry,
        for frame: ByteSlice,
        _ api: Int16,
        while isOpen: () -> Bool
    ) async throws(Failure) {
        var meter = entry.meter
        if entry.isFirst {
            let deadline = now + Self.firstRequestTimeout
            // A client times out on a longer wait and resends, so the queue would grow without
            // bound.
            while meter.debt(in: .firstRequests, now: now).delay(now: now)
                > Self.firstRequestTimeout, isOpen(), expectsResponse(frame, api)
            {
                guard now < deadline else { throw .overQuota(meter.key) }
                let until = now + Self.checkInterval
                try await wait(holding: frame.count, while: isOpen) { max(0, until - now) }
                guard let current = meter.updated(from: quotas) else { return }
                meter = current
            }
            var earlier = meter.charge(amount, to: .firstRequests, now: now)
            earlier.position -= amount
            try await wait(holding: frame.count, while: isOpen) {
                earlier.updated(from: quotas)?.delay(now: now) ?? 0
            }
            guard let current = meter.updated(from: quotas) else { return }
            meter = current
        }
        owe(meter.charge(amount, to: .all, now: now))
    }

    private func expectsResponse(_ frame: ByteSlice, _ api: Int16) -> Bool {
        api != APIKey.produce.rawValue || (try? router.decodeProduce(frame))?.acks != 0
    }

    // MARK: Debts

    /// Throttles the connection until `debt` is paid.
    func owe(_ debt: QuotaDebt) {
        debts.removeAll { $0.meter.key == debt.meter.key }
        if debt.delay(now: now) > 0 { debts.append(debt) }
    }

    /// Returns the throttle time of a request that ends now, and records it in the metrics.
    func reportThrottleTime() -> Int32 {
        let now = now
        let delays = debts.lazy.map { (key: $0.meter.key, nanoseconds: $0.delay(now: now)) }
        guard let longest = delays.max(by: { $0.nanoseconds < $1.nanoseconds }),
            longest.nanoseconds > 0
        else { return 0 }
        quotas.recordThrottle(longest.nanoseconds, by: longest.key)
        return Int32(clamping: longest.nanoseconds.millisecondsRoundedUp.rawValue)
    }

    /// Waits until the debts are paid, or `isOpen` is false, with a request of `bytes` in memory.
    func wait(holding bytes: Int = 0, while isOpen: () -> Bool) async throws(Failure) {
        try await wait(holding: bytes, while: isOpen) {
            debts = debts.compactMap { $0.updated(from: quotas) }.filter { $0.delay(now: now) > 0 }
            return debts.map { $0.delay(now: now) }.max() ?? 0
        }
    }

    private func wait(
        holding bytes: Int,
        while isOpen: () -> Bool,
        remaining: () -> Nanoseconds
    ) async throws(Failure) {
        var nanoseconds = remaining()
        guard nanoseconds > 0 else { return }
        quotas.throttledConnections.add(1)
        router.budget.add(bytes)
        defer {
            quotas.throttledConnections.add(-1)
            router.budget.add(-bytes)
        }
        while nanoseconds > 0, isOpen(), !client.hasEnded {
            let step = min(max(nanoseconds, Self.shortestWait), Self.checkInterval)
            await client.wait(for: Signal(), atMost: step)
            if step == Self.checkInterval { try checkMemory(holding: bytes) }
            nanoseconds = remaining()
        }
    }

    /// Fails a large waiting request that holds memory that other clients need.
    private func checkMemory(holding bytes: Int) throws(Failure) {
        let isInTheWay = bytes > Self.smallRequestBytes && router.budget.isExhausted
        exhaustedChecks = isInTheWay ? exhaustedChecks + 1 : 0
        guard exhaustedChecks < Self.checksWithoutMemory else { throw .holdsMemory(bytes: bytes) }
    }
}
