import Platform

extension CoverageMark {
    package static let decisionsForgotten = Self("decisions-forgotten")
    package static let metadataRestored = Self("metadata-restored")

    package static let clusterMetadataMarks: [Self] = [decisionsForgotten, metadataRestored]
}

#if CHRONIK_PLANT
extension PlantedMistake {
    /// A feature level is finalized as soon as one node supports it.
    package static let levelFinalizedEarly = Self()
    /// A snapshot of the metadata omits the ACLs that deny.
    package static let snapshotOmitsDenies = Self()
    /// A node is removed although it has replicas.
    package static let removedWithReplicas = Self()
    /// A leader compacts all replicas by its own node's setting.
    package static let ownPolicyCompacts = Self()
    /// On a low disk even the smallest act ends at once, and a plan does not ask the disks.
    package static let smallActsYield = Self()
    /// The controller accepts a table's commit although another has come first.
    package static let oldTableWriterCommits = Self()
}
#endif
