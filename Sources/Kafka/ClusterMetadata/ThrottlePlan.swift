import KafkaProtocol

/// Which transfers to new replicas are throttled, and at what rates, as one broker sees them.
///
/// Kafka's followers fetch, and limit their own intake. Here leaders send, so the leaders that send
/// to a broker each take an equal share of its rate.
package struct ThrottlePlan: Sendable, Equatable {
    /// The limits that apply to a partition's new replicas.
    package struct Limits: Sendable, Equatable {
        /// Whether the bytes that this broker sends as leader count against
        /// ``ThrottlePlan/leaderRate``.
        package let isLeaderThrottled: Bool
        /// The new replicas whose intake counts against their ``ThrottlePlan/followerRates``.
        package let followers: [NodeID]
    }

    /// By Raft group; a partition is listed if any of its replicas is throttled.
    package private(set) var partitions: [UInt64: Limits] = [:]
    /// Bytes per second.
    package private(set) var leaderRate: Int64?
    /// This broker's share of each follower's rate, in bytes per second.
    package private(set) var followerRates: [NodeID: Int64] = [:]

    package init() {}

    /// Plans the operators' moves that are under way.
    ///
    /// - Parameters:
    ///   - groups: The Raft groups that have ``ReplicaAssignment/incoming`` replicas.
    ///   - broker: The broker that follows the plan.
    ///   - image: The current metadata.
    package init(moving groups: some Sequence<UInt64>, on broker: NodeID, in image: MetadataImage) {
        let leaderRates = Self.rates(BrokerConfigurationKeys.leaderRate, in: image)
        let wholeRates = Self.rates(BrokerConfigurationKeys.followerRate, in: image)
        guard !leaderRates.isEmpty || !wholeRates.isEmpty else { return }
        leaderRate = leaderRates[broker]
        var lists: [String: (leaders: ReplicaList, followers: ReplicaList)] = [:]
        var senders: [NodeID: Set<NodeID>] = [:]
        for group in groups where !Self.movesWithinBudget(group, in: image) {
            guard let id = image.topics.groups[group], let topic = image.storedTopic(id.topic),
                let partition = image.partition(id)
            else { continue }
            let listed =
                lists[topic.name] ?? (
                    leaders: ReplicaList(topic.configs["leader.replication.throttled.replicas"]),
                    followers: ReplicaList(
                        topic.configs["follower.replication.throttled.replicas"]
                    )
                )
            lists[topic.name] = listed
            let leaders = partition.replicas.filter {
                leaderRates[$0] != nil && listed.leaders.contains(partition.index, on: $0)
            }
            let followers = partition.assignment.incoming.filter {
                wholeRates[$0] != nil && listed.followers.contains(partition.index, on: $0)
            }
            guard !leaders.isEmpty || !followers.isEmpty else { continue }
            partitions[group] = Limits(
                isLeaderThrottled: leaders.contains(broker),
                followers: followers
            )
            for follower in followers {
                senders[follower, default: []].insert(partition.leadership.leader)
            }
        }
        for (follower, leaders) in senders {
            guard let rate = wholeRates[follower] else { continue }
            // This broker may lead before the metadata says so.
            followerRates[follower] = max(min(rate, 1), rate / Int64(leaders.union([broker]).count))
        }
    }

    /// Plans the moves that share the balancer's budget, so that no operator's throttle holds them up.
    ///
    /// Each also gets its partition's produce rate, or it might never catch up. Internal partitions
    /// have no limit: they are small and always copied whole, so a slow copy would be repeated without end.
    package init(
        withinBudget groups: some Sequence<UInt64>,
        on broker: NodeID,
        in image: MetadataImage
    ) {
        var senders: [NodeID: Set<NodeID>] = [:]
        var produced: [NodeID: Int64] = [:]
        for group in groups where Self.movesWithinBudget(group, in: image) {
            guard let id = image.topics.groups[group], InternalTopic(rawValue: id.topic) == nil,
                let partition = image.partition(id)
            else { continue }
            let (leader, followers) = (partition.leadership.leader, partition.assignment.incoming)
            let rate = image.balancer.moves[group]?.produceRate ?? 0
            partitions[group] = Limits(isLeaderThrottled: true, followers: followers)
            for follower in followers {
                senders[follower, default: [broker]].insert(leader)
                if leader == broker { produced[follower, default: 0] += rate }
            }
        }
        guard !partitions.isEmpty else { return }
        let budget = BalancerSettings(image).bytesPerSecond
        for (follower, leaders) in senders {
            followerRates[follower] = budget / Int64(leaders.count) + (produced[follower] ?? 0)
        }
        leaderRate = produced.values.reduce(budget, +)
    }

    /// Whether a rate of 0 keeps this broker, as leader, from sending to one of the new replicas.
    package func pauses(_ group: UInt64) -> Bool {
        guard let limits = partitions[group] else { return false }
        return limits.isLeaderThrottled && leaderRate == 0
            || limits.followers.contains { followerRates[$0] == 0 }
    }

    /// The balancer's moves, and those of kept topics, whose throttle no operator could change.
    private static func movesWithinBudget(_ group: UInt64, in image: MetadataImage) -> Bool {
        image.balancer.moves[group] != nil
            || image.topics.isKept(group: group)
                && image.partition(ofGroup: group)?.assignment.isReassigning == true
    }

    /// The rates of the brokers that have one.
    private static func rates(_ key: ConfigurationKey, in image: MetadataImage) -> [NodeID: Int64] {
        var rates: [NodeID: Int64] = [:]
        for broker in image.brokers {
            let text =
                image.entityConfigs.brokers[broker.id]?[key.name] ?? image.brokerConfigs[key.name]
            if let rate = text.flatMap({ Int64($0) }), rate < .max { rates[broker.id] = rate }
        }
        return rates
    }
}

/// A value of `leader.` or `follower.replication.throttled.replicas`.
private enum ReplicaList {
    case all
    case listed(Set<Replica>)

    struct Replica: Hashable {
        let partition: Int32
        let broker: NodeID
    }

    init(_ text: String?) {
        let elements = ConfigurationValueType.elements(of: text ?? "")
        let replicas = elements.compactMap { element -> Replica? in
            let numbers = element.split(separator: ":").compactMap { Int32($0) }
            return numbers.count == 2
                ? Replica(partition: numbers[0], broker: NodeID(numbers[1])) : nil
        }
        self = elements.contains("*") ? .all : .listed(Set(replicas))
    }

    func contains(_ partition: Int32, on broker: NodeID) -> Bool {
        switch self {
        case .all: true
        case .listed(let replicas): replicas.contains(Replica(partition: partition, broker: broker))
        }
    }
}

extension ReplicaAssignment {
    /// The replicas that start, or start again, without data.
    package var incoming: [NodeID] { adding + renewing + rejoining }
}
