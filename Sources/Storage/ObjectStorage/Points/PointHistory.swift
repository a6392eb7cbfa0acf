import LogStorage

/// The objects that a cluster's recovery points account for.
///
/// Those are the objects that a point mentions, and all that a process wrote before its part of a
/// point. Any other object is an orphan of a crash, or was uploaded by the cluster of which this
/// one is a copy.
struct PointHistory {
    private var unmentioned: Set<ObjectName>
    /// The sequence number of each writer's last part.
    private var lastParts: [UInt64: UInt64] = [:]

    init(of candidates: Set<ObjectName>) { unmentioned = candidates }

    mutating func add(_ part: ObjectName, _ usage: ObjectUsage) {
        lastParts[part.writer] = max(part.sequence, lastParts[part.writer] ?? 0)
        unmentioned.subtract(usage.named.keys)
        unmentioned.subtract(usage.live)
    }

    var unexplained: Set<ObjectName> {
        unmentioned.filter { $0.sequence > lastParts[$0.writer] ?? 0 }
    }
}
