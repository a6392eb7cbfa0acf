import ClusterMetadata
import Platform
import Synchronization

/// The usage on this node of one quota, by all clients that share it.
final class QuotaAccount: Sendable {
    enum Bucket {
        /// Charged for every request; the connection pays afterwards, by not being read.
        case all
        /// Charged only for the first request of each connection.
        ///
        /// These requests wait for one another before they start, since a client that reconnects
        /// would never pay afterwards.
        case firstRequests
    }

    private let buckets: Mutex<(all: TokenBucket, firstRequests: TokenBucket)>

    init(rate: Double, creditSeconds: Double = 1, now: MonotonicTime) {
        let full = TokenBucket(rate: rate, creditSeconds: creditSeconds, now: now)
        buckets = Mutex((full, full))
    }

    func with<T: Sendable>(
        _ bucket: Bucket,
        rate: Double,
        now: MonotonicTime,
        _ body: (inout TokenBucket) -> T
    ) -> T {
        buckets.withLock { buckets in
            buckets.all.advance(to: now, rate: rate)
            buckets.firstRequests.advance(to: now, rate: rate)
            return bucket == .all ? body(&buckets.all) : body(&buckets.firstRequests)
        }
    }
}

/// The accounts used most recently, within a bound on their memory.
///
/// When the current generation is full it replaces the previous one; a use moves an account into the
/// current one. Dropping an account forgives its debt, and so never slows a client.
struct QuotaAccounts {
    static let generationBytes = 4 << 20
    /// The memory of an account and its entry, without the names.
    static let accountBytes = 256

    private struct Key: Hashable {
        let quota: QuotaKey
        let group: QuotaEntity
    }

    private var current: [Key: QuotaAccount] = [:]
    private var previous: [Key: QuotaAccount] = [:]
    private var currentBytes = 0

    var count: Int { current.count + previous.count }

    mutating func account(
        for quota: QuotaKey,
        of group: QuotaEntity,
        orElse make: () -> QuotaAccount
    ) -> QuotaAccount {
        let key = Key(quota: quota, group: group)
        if let account = current[key] { return account }
        let account = previous.removeValue(forKey: key) ?? make()
        let bytes = group.components.reduce(Self.accountBytes) { $0 + ($1.name?.utf8.count ?? 0) }
        if currentBytes + bytes > Self.generationBytes {
            (previous, current, currentBytes) = (current, [:], 0)
        }
        current[key] = account
        currentBytes += bytes
        return account
    }
}
