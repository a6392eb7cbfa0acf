import Admin
import ClusterMetadata
import ControlPlane
import KafkaMessages
import KafkaProtocol
import KafkaServer
import NodeCore
import Platform
import RecordAPIs

/// ElectLeaders: transfers leadership to preferred replicas (KIP-183, KIP-460).
///
/// An unclean election lets a partition without a majority go on from its best replica that is up.
struct ElectLeadersHandler: RequestHandler {
    static let versions: ClosedRange<Int16> = 0...2
    private static let concurrentTransfers = 32
    /// How long a response waits for a new leader to show in this node's metadata.
    private static let reportTimeout = Nanoseconds.seconds(2)

    private typealias Outcome = MetadataResult.Outcome

    private enum ElectionType: Int8 {
        case preferred = 0
        case unclean = 1
    }

    private enum Plan {
        case decided(Outcome)
        /// `nil` elects the survivor.
        case elect(NodeID?)
    }

    let cache: MetadataCache
    let metadata: MetadataService
    let moves: LeadershipMoves
    let survivors: SurvivorRequests
    let clock: any Clock

    func handle(
        _ request: ElectLeadersRequest,
        _ context: RequestContext
    ) async -> ElectLeadersResponse? {
        if request.topicPartitions?.isEmpty == true { return ElectLeadersResponse() }
        guard let type = ElectionType(rawValue: request.electionType) else {
            let refusal = Outcome(.invalidRequest, "unknown election type \(request.electionType)")
            var response = Self.response(request.topicPartitions ?? []) { _ in refusal }
            response.errorCode = refusal.code.rawValue
            return response
        }
        let deadline = clock.monotonic + .milliseconds(Int64(request.timeoutMs))
        // A transfer needs no metadata leader.
        let image = (try? await metadata.linearizableImage()) ?? cache.image
        let topics = request.topicPartitions ?? Self.allPartitions(of: image)
        var outcomes: [TopicPartition: Outcome] = [:]
        var transfers: [(id: TopicPartition, node: NodeID?)] = []
        for topic in topics {
            guard let known = image.topic(topic.topic) else { continue }
            for index in topic.partitions {
                let id = TopicPartition(topic: topic.topic, partition: index)
                guard let partition = known.partitions[checked: index], outcomes[id] == nil else {
                    continue
                }
                switch plan(type, for: partition, in: image) {
                case .decided(let outcome): outcomes[id] = outcome
                case .elect(let node):
                    outcomes[id] = Outcome(.requestTimedOut, "the transfer was not started in time")
                    transfers.append((id, node))
                }
            }
        }
        let done = await run(transfers, until: deadline, on: context.client.loop)
        outcomes.merge(done) { _, outcome in outcome }
        let isForAll = request.topicPartitions == nil
        return Self.response(topics) { id in
            // An overlong name would be hashed once per partition.
            let found = id.topic.utf8.count < 256 ? outcomes[id] : nil
            let outcome = found ?? Outcome(.unknownTopicOrPartition)
            return isForAll && outcome.code == .electionNotNeeded ? nil : outcome
        }
    }

    private func plan(
        _ type: ElectionType,
        for partition: MetadataImage.Partition,
        in image: MetadataImage
    ) -> Plan {
        let leader = cache.leadership(of: partition, in: image)?.leader
        switch type {
        case .unclean:
            // The metadata keeps the last leader of a partition that has lost its majority.
            return .elect(nil)
        case .preferred:
            let preferred = PlacementRules(image).preferredLeader(of: partition)
            if leader != nil && leader == preferred { return .decided(Outcome(.electionNotNeeded)) }
            guard leader != nil else { return .decided(Self.unavailable(Self.noLeader)) }
            guard let preferred, image.broker(preferred)?.isUsable == true,
                image.broker(preferred)?.isDraining == false,
                LeaderBalance.canLead(preferred, partition)
            else { return .decided(Self.unavailable("the preferred replica is not in sync")) }
            return .elect(preferred)
        }
    }

    /// The outcomes of the transfers that were started before the deadline.
    private func run(
        _ transfers: [(id: TopicPartition, node: NodeID?)],
        until deadline: MonotonicTime,
        on loop: EventLoop
    ) async -> [TopicPartition: Outcome] {
        await withTaskGroup(of: (TopicPartition, Outcome).self) { group in
            var outcomes: [TopicPartition: Outcome] = [:]
            for (number, wanted) in transfers.enumerated() {
                if number >= Self.concurrentTransfers, let (id, outcome) = await group.next() {
                    outcomes[id] = outcome
                }
                guard clock.monotonic < deadline else { break }
                group.addTask {
                    guard let node = wanted.node else {
                        return (wanted.id, await electSurvivor(wanted.id))
                    }
                    return (wanted.id, await transfer(wanted.id, to: node, on: loop))
                }
            }
            for await (id, outcome) in group { outcomes[id] = outcome }
            return outcomes
        }
    }

    private func transfer(
        _ id: TopicPartition,
        to node: NodeID,
        on loop: EventLoop
    ) async -> Outcome {
        switch await moves.transferLeadership(topic: id.topic, partition: id.partition, to: node) {
        case .transferred:
            await cache.published.wait(on: loop, nanoseconds: Self.reportTimeout) {
                $0.topic(id.topic)?.partitions[checked: id.partition]?.leadership.leader == node
            }
            return .done
        case .alreadyLeader: return Outcome(.electionNotNeeded)
        case .unknownPartition: return Outcome(.unknownTopicOrPartition)
        case .timedOut: return Outcome(.requestTimedOut, "the transfer did not finish in time")
        case .notAReplica: return Self.unavailable("the preferred replica is not a voter yet")
        case .leaderless: return Self.unavailable(Self.noLeader)
        case .busy: return Self.unavailable("another change of the partition is in progress")
        case .targetUnavailable(let reason), .failed(let reason): return Self.unavailable(reason)
        }
    }

    private func electSurvivor(_ id: TopicPartition) async -> Outcome {
        let outcome = await survivors.electSurvivor(
            topic: id.topic,
            partition: id.partition,
            node: nil,
            isUnclean: true
        )
        return switch outcome {
        case .transferred: .done
        case .alreadyLeader: Outcome(.electionNotNeeded)
        case .unknownPartition: Outcome(.unknownTopicOrPartition)
        case .timedOut: Outcome(.requestTimedOut, "the election did not finish in time")
        case .targetUnavailable(let reason), .failed(let reason):
            Outcome(.eligibleLeadersNotAvailable, reason)
        case .notAReplica, .leaderless, .busy: Outcome(.eligibleLeadersNotAvailable)
        }
    }

    private static let noLeader = "the partition has no leader"

    private static func unavailable(_ reason: String) -> Outcome {
        Outcome(.preferredLeaderNotAvailable, reason)
    }

    private static func allPartitions(
        of image: MetadataImage
    ) -> [ElectLeadersRequest.TopicPartitions] {
        image.sortedTopics.map { known in
            var topic = ElectLeadersRequest.TopicPartitions()
            topic.topic = known.name
            topic.partitions = known.partitions.map(\.index)
            return topic
        }
    }

    /// Leaves out the partitions whose outcome is `nil`.
    private static func response(
        _ topics: [ElectLeadersRequest.TopicPartitions],
        _ outcome: (TopicPartition) -> Outcome?
    ) -> ElectLeadersResponse {
        var response = ElectLeadersResponse()
        response.replicaElectionResults = topics.map { asked in
            var topic = ElectLeadersResponse.ReplicaElectionResult()
            topic.topic = asked.topic
            topic.partitionResult = asked.partitions.distinct { $0 }.compactMap { index in
                guard let outcome = outcome(TopicPartition(topic: asked.topic, partition: index))
                else { return nil }
                var result = ElectLeadersResponse.PartitionResult()
                result.partitionId = index
                result.errorCode = outcome.code.rawValue
                result.errorMessage = outcome.message
                return result
            }
            return topic
        }
        return response
    }
}
