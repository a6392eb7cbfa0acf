import KafkaProtocol

/// Which member of a group owns which partitions, and until when.
///
/// A member that stalls cannot know that it was removed, so ownership is a lease. It ends when the
/// member releases the partition, or at the earliest time that a coordinator may remove the member.
struct OwnershipLedger {
    struct Conflict: Equatable {
        let partition: TopicPartition
        let owner: String
    }

    private struct Lease {
        var partitions: Set<TopicPartition>
        let end: Int64
    }

    private var leases: [String: Lease] = [:]
    private var newestOwners: [TopicPartition: String] = [:]

    /// Replaces a member's lease, and returns the partitions that others still own.
    ///
    /// A lease that has ended by the time the member learns of it is ignored.
    mutating func grant(
        _ partitions: Set<TopicPartition>,
        to member: String,
        until end: Int64,
        now: Int64
    ) -> [Conflict] {
        guard now < end else { return [] }
        var conflicts: [Conflict] = []
        for partition in partitions {
            guard let owner = newestOwners.updateValue(member, forKey: partition), owner != member,
                self.partitions(of: owner, now: now)?.contains(partition) == true
            else { continue }
            conflicts.append(Conflict(partition: partition, owner: owner))
        }
        leases[member] = Lease(partitions: partitions, end: end)
        return conflicts.sorted { $0.partition < $1.partition }
    }

    mutating func release(_ partitions: Set<TopicPartition>, of member: String) {
        leases[member]?.partitions.subtract(partitions)
    }

    mutating func endLease(of member: String) { leases[member] = nil }

    /// What a member owns; `nil` if it has no lease now.
    func partitions(of member: String, now: Int64) -> Set<TopicPartition>? {
        guard let lease = leases[member], now < lease.end else { return nil }
        return lease.partitions
    }

    /// The member that has taken over a partition which `member` never released.
    func successor(of member: String, for partition: TopicPartition) -> String? {
        guard leases[member]?.partitions.contains(partition) == true,
            newestOwners[partition] != member
        else { return nil }
        return newestOwners[partition]
    }
}
