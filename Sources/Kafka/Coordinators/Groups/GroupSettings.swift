import ServerDefaults

/// The limits and times of the group coordinator; milliseconds where it is a time.
package struct GroupSettings: Sendable {
    package var initialRebalanceDelay = Int64(Defaults.groupInitialRebalanceDelayMs)
    package var minSessionTimeout = Int64(Defaults.groupMinSessionTimeoutMs)
    package var maxSessionTimeout = Int64(Defaults.groupMaxSessionTimeoutMs)
    package var maxGroupSize = Int(Int32.max)
    package var offsetMetadataMaxBytes = Defaults.offsetMetadataMaxBytes
    /// From feature level 4 on, the value of a majority of the nodes counts instead.
    package var offsetsRetention = Int64(Defaults.offsetsRetentionMs)
    package var retentionCheckInterval = Int64(Defaults.offsetsRetentionCheckMs)
    package var maxGroups = 100_000
    /// Bytes that all members of a partition's groups may tell of themselves.
    package var memberBytes = 64 << 20
    /// The node's memory for groups with their offsets, and for their members.
    package var groupShare = MemoryShare()
    package var memberShare = MemoryShare()
    /// Counts the positions that the node has saved for undo; they yield to ``groupShare``.
    package var savedShare = MemoryShare()
    /// The node's settings as given, which are the defaults of share and streams groups.
    package var brokerConfigs: [String: String] = [:]
    package var consumer = ConsumerGroupSettings()
    /// Records of a partition of `__consumer_offsets` after which its groups are written to it once
    /// more, at least.
    package var snapshotRecords: Int64 = 10_000
    /// How many older records stay in the log when it is cut, for tools that follow it.
    package var keptRecords: Int64 = 5_000

    package init() {}
}
