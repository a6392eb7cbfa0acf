package import Bytes
package import Raft

/// What a group's state record in the WAL says about its log; for tools that start no replica.
package struct RecordedLogRange: Sendable {
    /// The last entry that only the state machine needs to have.
    package let base: UInt64
    package let last: UInt64
    package let lastTerm: UInt64
    package let members: [ReplicaID]
    /// Whether the log may lack entries that the replica has synced and acknowledged.
    package let abstains: Bool
    /// Whether it may lack entries that the replica acknowledged from memory.
    package let mayLackCachedEntries: Bool

    package init(decoding payload: ByteSlice, term: UInt64) throws(MalformedBytes) {
        let record = try GroupStateRecord(decoding: payload, term: term)
        base = record.base.index.rawValue
        last = record.last.rawValue
        lastTerm = record.lastTerm.rawValue
        members = record.base.membership.members
        abstains = record.abstention?.mayLackSyncedEntries == true
        mayLackCachedEntries = record.hasCacheMark || record.abstention?.reason == .cachedEntries
    }
}
