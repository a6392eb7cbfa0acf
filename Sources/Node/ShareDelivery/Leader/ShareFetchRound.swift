import NodeCore
import Platform

/// A partition of a request: its Raft group, and its place in the request's own list.
package struct ShareTarget: Sendable {
    package let index: Int
    package let groupID: UInt64

    package init(index: Int, groupID: UInt64) {
        self.index = index
        self.groupID = groupID
    }
}

/// One pass of a fetch over its partitions; it is handed from shard to shard.
package struct ShareFetchRound: Sendable {
    let member: ShareMember
    /// When the request arrived.
    let arrival: MonotonicTime
    /// Fired when another round may find something.
    let signal: Signal
    package internal(set) var limits: DeliveryLimits
    package internal(set) var results: [(index: Int, result: Result<Delivery, ShareError>)] = []
    /// There are records, and a read or a check of the leadership is under way for them.
    package internal(set) var expectsRecords = false

    package init(
        member: ShareMember,
        limits: DeliveryLimits,
        arrival: MonotonicTime,
        signal: Signal
    ) {
        self.member = member
        self.limits = limits
        self.arrival = arrival
        self.signal = signal
    }
}
