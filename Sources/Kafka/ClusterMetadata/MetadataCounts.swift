/// The sizes of the metadata that the controller limits.
extension MetadataImage {
    /// Without those that are kept for undo, which yield to new ones.
    package var livePartitionCount: Int {
        keptTopics.reduce(partitionCount) { $0 - $1.partitions.count }
    }

    package var configuredGroupCount: Int { entityConfigs.groups.count }
    package var securityByteCount: Int { security.byteCount }
}
