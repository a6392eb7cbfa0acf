import Admin
import ClusterMetadata
import KafkaProtocol
import NodeCore
import Partitions
import Platform

/// A snapshot of the cluster as this node knows it.
///
/// It describes all partitions without further lookups, and is usable on any thread, since there
/// may be very many partitions. These sources decide who leads a partition:
///
/// | source | is trusted |
/// |---|---|
/// | the local replica, as leader | always |
/// | the local replica, naming another leader | while that is up, unless the metadata has a later epoch |
/// | the local replica, knowing no leader | if its epoch is later than the metadata's |
/// | the metadata | about another node, while that is up and has not lost its disk |
package struct ClusterView: Sendable {
    package let nodeID: NodeID
    package let image: MetadataImage
    /// The nodes whose heartbeats arrive, except those that the metadata leader has fenced.
    package let up: Set<NodeID>
    /// The metadata's leader, if it can be reached.
    package let metadataLeader: NodeID?
    /// The nodes in this node's configuration; `nil` on a standalone node.
    let configured: [NodeID]?
    /// The nodes' latest reports on their replicas.
    ///
    /// A node has no entry if it was not asked, did not respond, or runs release 0.1.0.
    package var reports: [NodeID: ReplicaReport] = [:]

    /// Returns the status of the metadata partition, then of all others; `readings` is per loop.
    package func statuses(_ readings: [PartitionReadings]) -> [PartitionStatus] {
        let reading = { (id: TopicPartition, group: UInt64) in
            readings[Placement.loop(of: group, of: readings.count)][id]
        }
        var all = [
            metadataStatus(reading(MetadataPartition.id, MetadataPartition.groupID))
        ]
        all.reserveCapacity(image.partitionCount + 1)
        for topic in image.sortedTopics {
            for partition in topic.partitions {
                let id = TopicPartition(topic: topic.name, partition: partition.index)
                all.append(status(id, partition, reading(id, partition.groupID)))
            }
        }
        return all
    }

    /// Partitions that cannot serve, or lack replicas in sync.
    package func issues(_ readings: [PartitionReadings]) -> [ClusterHealth.Issue] {
        var issues: [ClusterHealth.Issue] = []
        for status in statuses(readings) {
            if !canServe(status) {
                issues.append(.leaderless(topic: status.topic, partition: status.partition))
            }
            let missing = missingReplicas(status)
            if !missing.isEmpty {
                issues.append(
                    .underReplicated(
                        topic: status.topic,
                        partition: status.partition,
                        missing: missing.map(\.rawValue)
                    )
                )
            }
        }
        #if CHRONIK_PLANT
        if PlantedMistake.inForce == .healthOmitsLeaderless {
            let omitted = Set(statuses(readings).filter { !canServe($0) }.map(\.topic))
            issues.removeAll {
                guard case .underReplicated(let topic, _, _) = $0 else { return true }
                return omitted.contains(topic)
            }
        }
        #endif
        return issues
    }

    /// Whether the topic has a partition that one node holds alone, although the cluster has several.
    package func hasOneReplica(_ topic: MetadataImage.Topic) -> Bool {
        hasSeveralNodes && topic.partitions.contains { $0.assignment.target.count == 1 }
    }

    package var hasSeveralNodes: Bool { image.brokers.count > 1 }

    /// Up to three nodes that take new replicas, sorted; those that are up are preferred.
    package var nodesForReplicas: [NodeID] {
        let open = image.brokers.filter(PlacementRules(image).takesReplicas).map(\.id).sorted()
        return (open.filter(up.contains) + open.filter { !up.contains($0) }).prefix(3).sorted()
    }

    package var oneReplica: [ClusterHealth.Issue] {
        let nodes = nodesForReplicas.map(\.rawValue)
        return image.sortedTopics.filter(hasOneReplica).map {
            .oneReplica(topic: $0.name, nodes: nodes)
        }
    }

    /// The ``ClusterHealth/dependencies`` of the leaderless partitions among `issues`.
    package func dependencies(
        of issues: [ClusterHealth.Issue]
    ) -> [ClusterHealth.Issue: [NodeID]] {
        var found: [ClusterHealth.Issue: [NodeID]] = [:]
        for issue in issues {
            guard case .leaderless(let topic, let index) = issue else { continue }
            guard topic != MetadataPartition.id.topic,
                let partition = image.topic(topic)?.partitions[checked: index]
            else {
                found[issue] = configured ?? [nodeID]
                continue
            }
            let assignment = partition.assignment
            let intact = assignment.replicas.filter {
                assignment.isHosted(on: $0)
                    && reports[$0]?.offline.contains(partition.groupID) != true
            }
            found[issue] = intact.count > assignment.replicas.count / 2 ? intact : []
        }
        return found
    }

    /// The topics that stop when either of two nodes does.
    package var twoReplicas: [ClusterHealth.Issue] {
        image.sortedTopics.filter { $0.partitions.contains { $0.assignment.target.count == 2 } }
            .map { .twoReplicas(topic: $0.name) }
    }

    /// Whether a partition has a leader that serves, and enough voters to commit.
    ///
    /// The metadata keeps the last leader until another is elected, which may be never.
    package func canServe(_ status: PartitionStatus) -> Bool {
        guard let leader = status.leader.map(NodeID.init(_:)) else { return false }
        guard let partition = image.topic(status.topic)?.partitions[checked: status.partition]
        else { return true }
        let isDisowned =
            leader != nodeID && reports[leader] != nil
            && !partition.replicas.contains { reports[$0]?.led.contains(partition.groupID) == true }
        return !isDisowned && mayHaveQuorum(partition)
    }

    private func mayHaveQuorum(_ partition: MetadataImage.Partition) -> Bool {
        let assignment = partition.assignment
        // Only the leader knows the voters at each step of a reassignment.
        guard !assignment.isReassigning else { return true }
        var (voters, available) = (0, 0)
        for node in assignment.replicas {
            let isAvailable =
                (node == nodeID || up.contains(node)) && assignment.isHosted(on: node)
                && reports[node]?.offline.contains(partition.groupID) != true
            if isAvailable { available += 1 }
            if isAvailable || !assignment.rejoining.contains(node) { voters += 1 }
        }
        return available > voters / 2
    }

    /// Returns the replicas that are out of sync; none on a standalone node.
    ///
    /// During a reassignment none count as missing while all old or all new replicas are in sync.
    package func missingReplicas(_ status: PartitionStatus) -> [NodeID] {
        guard configured != nil else { return [] }
        let missing = status.replicas.filter { !status.inSyncReplicas.contains($0) }.map(
            NodeID.init(_:)
        )
        guard !missing.isEmpty,
            let move = image.storedTopic(status.topic)?.partitions[checked: status.partition]?
                .assignment,
            move.isReassigning
        else { return missing }
        if !move.target.contains(where: missing.contains) { return [] }
        return missing.filter(move.original.contains)
    }

    /// `nil` if there is no such partition.
    package func status(of id: TopicPartition, _ reading: PartitionReading?) -> PartitionStatus? {
        if id == MetadataPartition.id { return metadataStatus(reading) }
        return image.topic(id.topic)?.partitions[checked: id.partition].map {
            status(id, $0, reading)
        }
    }

    private func metadataStatus(_ reading: PartitionReading?) -> PartitionStatus {
        let id = MetadataPartition.id
        // A local replica that cannot be written does not count as the leader.
        let leads =
            metadataLeader == nodeID ? reading?.leaderEpoch != nil : metadataLeader != nil
        let replicas = configured?.sorted() ?? [nodeID]
        let inSync = configured == nil && !leads ? [] : replicas.filter(up.contains)
        return PartitionStatus(
            topic: id.topic,
            partition: id.partition,
            leader: leads ? metadataLeader?.rawValue : nil,
            leaderEpoch: reading?.epoch.rawValue ?? -1,
            replicas: replicas.map(\.rawValue),
            inSyncReplicas: inSync.map(\.rawValue),
            logStartOffset: reading?.logStartOffset.rawValue,
            highWatermark: reading?.highWatermark.rawValue
        )
    }

    private func status(
        _ id: TopicPartition,
        _ partition: MetadataImage.Partition,
        _ reading: PartitionReading?
    ) -> PartitionStatus {
        let (leader, epoch) = leader(partition, reading)
        let view = image.registry.clientView(of: partition)
        // Until the leader reports its in-sync replicas, every voter that is up counts as one.
        let isUnreported = leader != nil && (view.inSync.isEmpty || view.leaderEpoch < epoch)
        let inSync = isUnreported ? partition.replicas : view.inSync
        return PartitionStatus(
            topic: id.topic,
            partition: id.partition,
            leader: leader?.rawValue,
            leaderEpoch: epoch.rawValue,
            replicas: partition.replicas.map(\.rawValue),
            inSyncReplicas: inSync.filter(up.contains).map(\.rawValue),
            logStartOffset: reading?.logStartOffset.rawValue,
            highWatermark: reading?.highWatermark.rawValue,
            tiering: reading?.tiering
        )
    }

    private func leader(
        _ partition: MetadataImage.Partition,
        _ reading: PartitionReading?
    ) -> (leader: NodeID?, epoch: LeaderEpoch) {
        if let epoch = reading?.leaderEpoch { return (nodeID, epoch) }
        let said = partition.leadership
        var candidate: (leader: NodeID?, epoch: LeaderEpoch) = (
            said.leader < 0 || said.leader == nodeID ? nil : said.leader, said.epoch
        )
        if let reading {
            let isLater = reading.epoch > said.epoch
            let knows = reading.epoch == said.epoch && candidate.leader == nil
            if isLater || knows {
                candidate = (reading.leader == nodeID ? nil : reading.leader, reading.epoch)
            }
        }
        if let leader = candidate.leader,
            !up.contains(leader) || partition.assignment.renewing.contains(leader)
        {
            candidate.leader = nil
        }
        return candidate
    }
}

extension ClusterView {
    /// The damaged and the offline replicas of the nodes that reported, by node.
    package var replicaIssues: [ClusterHealth.Issue] {
        let sorted = reports.sorted { $0.key < $1.key }
        var issues: [ClusterHealth.Issue] = []
        for (node, report) in sorted {
            issues += report.damage.filter { !MetadataImage.isKept($0.topic) }.map {
                .damaged(node: node.rawValue, $0)
            }
        }
        for (node, report) in sorted {
            for id in report.offline.sorted().compactMap(partition(ofGroup:)) {
                issues.append(
                    .offline(node: node.rawValue, topic: id.topic, partition: id.partition)
                )
            }
        }
        return issues
    }

    /// One warning for each kept topic whose replicas are missing, offline or damaged.
    ///
    /// No client depends on it, and deleting a broken topic must make the cluster healthy.
    package var keptTopicWarnings: [ClusterHealth.Issue] {
        let damaged = Set(reports.values.flatMap(\.damage).map(\.topic))
        return KeptTopics(image).all.filter { topic in
            damaged.contains(topic.name)
                || topic.partitions.contains { partition in
                    let id = TopicPartition(topic: topic.name, partition: partition.index)
                    return !missingReplicas(status(id, partition, nil)).isEmpty
                        || reports.values.contains { $0.offline.contains(partition.groupID) }
                }
        }.map {
            .keptTopic(
                topic: image.undo.act(keeping: $0)?.topic ?? $0.name,
                description: image.undo.description(ofKept: $0)
            )
        }
    }

    /// Returns the conditions that the nodes reported, ordered by node.
    package func conditions(_ severity: NodeCondition.Severity) -> [ClusterHealth.Issue] {
        var found: [ClusterHealth.Issue] = []
        for (node, report) in reports.sorted(by: { $0.key < $1.key }) {
            for condition in report.conditions where condition.severity == severity {
                found.append(
                    .condition(
                        node: node.rawValue,
                        kind: condition.kind,
                        message: KeptTopics(image).namingKeptTopics(in: condition.message),
                        subject: condition.subject
                    )
                )
            }
        }
        return found
    }

    private func partition(ofGroup group: UInt64) -> TopicPartition? {
        if group == MetadataPartition.groupID { return MetadataPartition.id }
        return image.topics.name(ofGroup: group)
    }
}
