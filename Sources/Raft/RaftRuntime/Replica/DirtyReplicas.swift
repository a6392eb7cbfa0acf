/// The replicas of one loop that have work for the end of the turn.
///
/// Each replica owns a reference to it: the one to the manager is unowned, and costs far more to use.
final class DirtyReplicas {
    var replicas: [PartitionReplica] = []
}

extension PartitionReplica {
    /// Has the manager process this replica at the end of the turn.
    func markDirty() {
        guard !isDirty else { return }
        isDirty = true
        dirty.replicas.append(self)
    }
}
