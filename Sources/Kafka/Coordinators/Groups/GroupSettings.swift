import ServerDefaults

/// The settings and limits of the group coordinator.
package struct GroupSettings: Sendable {
    package var options = GroupCoordinatorOptions()
    package var maxGroups = 100_000
    /// The limit on the metadata of all members of one partition's groups.
    package var memberBytes = 64 << 20
    /// The node's memory for groups with their offsets, and for their members.
    package var groupShare = MemoryShare()
    package var memberShare = MemoryShare()
    /// Counts the positions that the node has saved for undo; they yield to ``groupShare``.
    package var savedShare = MemoryShare()
    package var droppedPositions = DroppedPositions()
    /// The node's settings as given, which are the defaults of share and streams groups.
    package var brokerConfigs: [String: String] = [:]
    package var consumer = ConsumerGroupSettings()
    /// The fewest records between two snapshots of a partition of `__consumer_offsets`.
    package var snapshotRecords: Int64 = 10_000
    /// How many older records stay in the log when it is truncated, for tools that follow it.
    package var keptRecords: Int64 = 5_000

    package init() {}
}
