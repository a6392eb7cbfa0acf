package import Bytes
package import Raft

/// The log range in a group's WAL state record, for tools that start no replica.
package struct RecordedLogRange: Sendable {
    /// The log's base: entries up to this index need to exist only in the state machine.
    package let base: UInt64
    package let last: UInt64
    package let lastTerm: UInt64
    package let members: [ReplicaID]
    /// Whether the log may lack entries that the replica has synced and acknowledged.
    package let abstains: Bool
    /// Whether it may lack entries that the replica acknowledged without a sync.
    package let mayLackCachedEntries: Bool

    package init(decoding payload: ByteSlice, term: UInt64) throws(MalformedBytes) {
        let record = try GroupStateRecord(decoding: payload, term: term)
        base = record.base.index.rawValue
        last = record.last.rawValue
        lastTerm = record.lastTerm.rawValue
        members = record.base.membership.members
        abstains = record.abstention?.mayLackSyncedEntries == true
        mayLackCachedEntries =
            record.cacheMark != nil || record.abstention?.reason == .cachedEntries
    }
}
