import Platform

/// Keeps commit markers out of all partitions while a recovery point captures them.
///
/// Transactions that were prepared when the hold began may have some of their markers already, so
/// they are finished first. From then on each transaction has all of its commit markers or none.
struct CommitHold {
    private enum Stage {
        case draining(Set<String>, waiter: ReplyToken, deadline: Uptime)
        case established
    }

    let id: UInt64
    private let expiry: Uptime
    private var stage: Stage

    init(
        id: UInt64,
        draining: Set<String>,
        waiter: ReplyToken,
        drainDeadline: Uptime,
        expiry: Uptime
    ) {
        self.id = id
        self.expiry = expiry
        stage =
            draining.isEmpty
            ? .established : .draining(draining, waiter: waiter, deadline: drainDeadline)
    }

    /// The request that waits for the hold; `nil` once it is established.
    var waiter: ReplyToken? {
        if case .draining(_, let waiter, _) = stage { waiter } else { nil }
    }

    /// When the hold ends by itself.
    var deadline: Uptime {
        if case .draining(_, _, let deadline) = stage { deadline } else { expiry }
    }

    func holds(_ transactionalID: String) -> Bool {
        guard case .draining(let ids, _, _) = stage else { return true }
        return !ids.contains(transactionalID)
    }

    /// Notes that a transaction lacks no marker; returns the waiter if that establishes the hold.
    mutating func finished(_ transactionalID: String) -> ReplyToken? {
        guard case .draining(var ids, let waiter, let deadline) = stage else { return nil }
        stage = .established
        ids.remove(transactionalID)
        guard !ids.isEmpty else { return waiter }
        stage = .draining(ids, waiter: waiter, deadline: deadline)
        return nil
    }
}
