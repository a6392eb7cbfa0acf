import KafkaMessages

/// Assigns the partitions of a share group, in which many members may read one partition.
///
/// Within each topic, every subscriber gets a partition, all partitions have the same number of
/// members, and the members' counts differ by at most one. A member keeps as many of its partitions
/// as those rules allow.
enum ShareAssignor {
    /// The name that Kafka's tools expect.
    static let name = "simple"

    /// Per member, in the order of `members`, its share of the `partitions`.
    static func assign(
        _ partitions: PartitionSet,
        to members: [AssignmentInput.Member]
    ) -> [PartitionSet] {
        var subscribers: [KafkaUUID: [Int]] = [:]
        for (index, member) in members.enumerated() {
            for topic in member.topics { subscribers[topic, default: []].append(index) }
        }
        var result = [PartitionSet](repeating: [:], count: members.count)
        var totals = [Int](repeating: 0, count: members.count)
        for (topic, indexes) in partitions.sortedByTopic where !indexes.isEmpty {
            // The members with the fewest partitions so far get the remainder first.
            guard
                let indices = subscribers[topic]?.sorted(by: { (totals[$0], $0) < (totals[$1], $1) }
                )
            else { continue }
            let shares = divide(indexes, current: indices.map { members[$0].current[topic] ?? [] })
            for (index, share) in zip(indices, shares) {
                result[index][topic] = share.sorted()
                totals[index] += share.count
            }
        }
        return result
    }

    private static func divide(_ partitions: [Int32], current: [[Int32]]) -> [[Int32]] {
        let sharing = (current.count + partitions.count - 1) / partitions.count
        var (least, remainder) = (sharing * partitions.count).quotientAndRemainder(
            dividingBy: current.count
        )
        var vacancies = Dictionary(uniqueKeysWithValues: partitions.map { ($0, sharing) })
        var shares = [[Int32]](repeating: [], count: current.count)
        var candidates = current.map { $0[...] }

        func keepOne(for member: Int) -> Bool {
            while let partition = candidates[member].popFirst() {
                guard let free = vacancies[partition], free > 0 else { continue }
                vacancies[partition] = free - 1
                shares[member].append(partition)
                return true
            }
            return false
        }
        for member in shares.indices {
            while shares[member].count < least, keepOne(for: member) {}
        }
        for member in shares.indices where remainder > 0 && shares[member].count == least {
            if keepOne(for: member) { remainder -= 1 }
        }

        // Partitions are shared only where `least` is 1, so this gives nobody a partition twice.
        var open = partitions.flatMap { repeatElement($0, count: vacancies[$0] ?? 0) }[...]
        for member in shares.indices {
            while shares[member].count < least, let partition = open.popFirst() {
                shares[member].append(partition)
            }
        }
        for partition in open {
            let member = shares.firstIndex { $0.count == least && $0.first != partition }
            if let member { shares[member].append(partition) }
        }
        return shares
    }
}
