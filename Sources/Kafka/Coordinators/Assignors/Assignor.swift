import KafkaMessages

/// Partitions per topic id, in ascending order; a topic without partitions has no entry.
package typealias PartitionSet = [KafkaUUID: [Int32]]

/// The members of a consumer group and the topics that they subscribe to.
package struct AssignmentInput: Sendable {
    package struct Member: Sendable {
        package var id: String
        package var instanceID: String?
        /// The subscribed topics; those missing from ``partitionCounts`` are ignored.
        package var topics: [KafkaUUID]
        /// The member's previous target assignment, which may name partitions that are gone.
        package var current: PartitionSet

        package init(
            id: String,
            instanceID: String? = nil,
            topics: [KafkaUUID],
            current: PartitionSet = [:]
        ) {
            self.id = id
            self.instanceID = instanceID
            self.topics = topics
            self.current = current
        }
    }

    package var members: [Member]
    package var partitionCounts: [KafkaUUID: Int32]

    package init(members: [Member], partitionCounts: [KafkaUUID: Int32]) {
        self.members = members
        self.partitionCounts = partitionCounts
    }
}

/// The server-side assignors of KIP-848, by the names that members ask for.
package enum Assignor: String, CaseIterable, Sendable {
    /// Balances the number of partitions per member, and moves few of them.
    case uniform
    /// Gives each member a contiguous range of each topic, so equal topics are co-partitioned.
    case range

    /// The target assignment per member id; every member has an entry.
    ///
    /// Each partition of a subscribed topic goes to exactly one of its subscribers. The result does
    /// not depend on the order of the members or of their topics.
    package func assign(_ input: AssignmentInput) -> [String: PartitionSet] {
        let group = SubscriptionIndex(input)
        let assignments =
            switch self {
            case .uniform: UniformAssignment.compute(for: group)
            case .range: Self.ranges(for: group)
            }
        return Dictionary(zip(group.members.map(\.id), assignments)) { first, _ in first }
    }

    private static func ranges(for group: SubscriptionIndex) -> [PartitionSet] {
        var assignments = [PartitionSet](repeating: [:], count: group.members.count)
        for topic in group.topics {
            let (share, extra) = topic.partitionCount.quotientAndRemainder(
                dividingBy: topic.subscribers.count
            )
            var start: Int32 = 0
            for (rank, member) in topic.subscribers.prefix(topic.partitionCount).enumerated() {
                let end = start + Int32(rank < extra ? share + 1 : share)
                assignments[member][topic.id] = Array(start..<end)
                start = end
            }
        }
        return assignments
    }
}
