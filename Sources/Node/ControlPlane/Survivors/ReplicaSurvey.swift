import Admin
import Bytes
import ClusterMetadata
import KafkaProtocol
import NodeCore
import Platform
import Raft

/// Collects the state of some partitions' replicas from the live nodes, and derives a plan for
/// each.
struct ReplicaSurvey: Sendable {
    private static let timeout = Nanoseconds.seconds(1)

    let image: MetadataImage
    /// The nodes to ask: one that is unreachable only from here, or only from the metadata leader,
    /// may hold the best log.
    private let expected: [NodeID]
    private var replicas: [UInt64: [(node: NodeID, replica: SurvivingReplica)]] = [:]

    init(of groups: [UInt64], in image: MetadataImage, by cluster: ClusterState) async {
        self.image = image
        let livePeers = cluster.network?.livePeers ?? [:]
        expected = image.brokers.filter {
            !$0.isFenced || $0.id == cluster.nodeID || BrokerWatch.isResponsive($0, livePeers)
        }.map(\.id)
        guard image.featureLevel >= .level3 else { return }
        for node in expected {
            var hosted = groups.filter {
                image.partition(ofGroup: $0)?.assignment.isHosted(on: node) == true
            }[...]
            while !hosted.isEmpty {
                let page = Array(hosted.prefix(SurvivingReplica.maxPerRequest))
                hosted = hosted.dropFirst(page.count)
                guard let found = await Self.ask(node, for: page, cluster) else { break }
                for replica in found {
                    replicas[replica.groupID, default: []].append((node, replica))
                }
            }
        }
    }

    /// `nil` if the node does not respond, which leaves the plans for its partitions undecided.
    private static func ask(
        _ node: NodeID,
        for groups: [UInt64],
        _ cluster: ClusterState
    ) async -> [SurvivingReplica]? {
        if node == cluster.nodeID { return await SurvivingReplica.read(groups, on: cluster.shards) }
        let call = SurvivingReplicaService.call
        return try? await cluster.network?.send(call, groups, to: node, within: timeout)
    }

    func highestTerm(of group: UInt64) -> UInt64 { replicas[group]?.map(\.replica.term).max() ?? 0 }

    func hasDamage(in group: UInt64) -> Bool {
        replicas[group]?.contains { $0.replica.isDamaged } == true
    }

    /// `nil` if the partition has a majority, which elects a leader by itself.
    func plan(for group: UInt64) -> SurvivorPlan? {
        var plan = election(for: group)
        if let topic = plan.flatMap({ image.storedTopic($0.topic) }), topic.isKept {
            let origin = KeptTopics(image).origin(ofKept: topic.name)
            plan?.formerTopic = origin?.topic
            plan?.keptAs = origin?.keptAs
            plan?.message +=
                "; it is of the \(image.undo.description(ofKept: topic)), which"
                + " `chronik undo purge` gives up"
        }
        return plan
    }

    private func election(for group: UInt64) -> SurvivorPlan? {
        guard let partition = image.partition(ofGroup: group),
            let id = image.topics.storedName(ofGroup: group)
        else { return nil }
        var plan = SurvivorPlan(
            topic: id.topic,
            partition: id.partition,
            replicas: partition.replicas.map(\.rawValue)
        )
        let found = replicas[group] ?? []
        let up = expected.filter(partition.assignment.isHosted)
        do {
            try SurvivorElection.checkCanElectSurvivors(in: image)
        } catch {
            plan.message = error.message
            return 2 * up.count > partition.replicas.count ? nil : plan
        }
        let best = found.max { Self.rank($0.replica) < Self.rank($1.replica) }
        if Self.canElect(found) { return nil }
        if let unresponsive = up.first(where: { node in !found.contains { $0.node == node } }) {
            plan.verdict = .undecided
            plan.message = "node \(unresponsive) is neither down nor reports its replica; try again"
        } else if let (node, replica) = best,
            replica.state == .complete || replica.state == .mayLackRecords
        {
            (plan.survivor, plan.endOffset) = (node.rawValue, replica.endOffset.rawValue)
            plan.verdict = replica.state == .complete ? .complete : .mayLoseRecords
            let damage = replica.isDamaged ? ", and its damaged ones cannot be repaired" : ""
            let complete =
                replica.isDamaged
                ? "it has all committed offsets, but its damaged records cannot be repaired"
                : "nothing is lost"
            plan.message =
                replica.state == .complete
                ? complete
                : "records from offset \(replica.endOffset) on may be lost\(damage)"
        } else {
            plan.message = "no replica that is up has its records; start one, or delete the topic"
            if let stale = partition.assignment.election?.stale, !stale.isEmpty {
                plan.message += "; nodes \(stale) keep older copies in their quarantines"
            }
        }
        return plan
    }

    /// Whether some replica would get the votes of its majority, or conditional ones of all voters.
    private static func canElect(_ found: [(node: NodeID, replica: SurvivingReplica)]) -> Bool {
        found.contains { node, candidate in
            let voters = found.filter { _, voter in
                voter.votesFor == node
                    || (voter.votesFor == SurvivingReplica.anyone && voter.end <= candidate.end)
            }.map(\.node)
            if voters.contains(node), candidate.hasMajority(voters.contains) { return true }
            let conditional = found.filter { _, voter in
                voter.votesFor == SurvivingReplica.longestLog && voter.end <= candidate.end
            }
            let all = candidate.members.voters + candidate.members.outgoing
            return all.contains(node) && Set(voters + conditional.map(\.node)).isSuperset(of: all)
        }
    }

    private static func rank(_ replica: SurvivingReplica) -> (UInt8, LogPosition, Int) {
        (replica.state.rawValue, replica.end, replica.isDamaged ? 0 : 1)
    }
}
