/// Which of its manager's queues a replica is in.
///
/// It is stored in the replica, so that joining a queue needs no lookup.
package struct ReplicaScheduling {
    /// The replica is in ``DirtyReplicas``.
    var isDirty = false
    /// The replica gets ticks.
    package internal(set) var isActive = false
    /// The replica has staged records for which the disk has no free space.
    var waitsForFreeSpace = false
    var election = ElectionPlace.outside
    /// Consecutive failures to read the replica's entries from the WAL.
    var readFailures = 0
}

/// The replicas of one loop that have work for the end of the turn.
///
/// Each replica holds a strong reference to it: the unowned one to the manager costs far more to use.
final class DirtyReplicas {
    var replicas: [PartitionReplica] = []
}

/// A replica's position in ``Elections``.
enum ElectionPlace: Equatable {
    case outside
    /// Waits until fewer elections are under way.
    case queued
    /// May campaign until the given tick.
    case running(until: UInt64)
}
