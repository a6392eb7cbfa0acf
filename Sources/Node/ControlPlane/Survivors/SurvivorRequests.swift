import Admin
import ClusterMetadata
import KafkaProtocol
import NodeCore
import Platform

/// An operator's requests about partitions without a majority.
package struct SurvivorRequests: Sendable {
    /// Together with the survey, shorter than the timeout of an admin request.
    private static let electionTimeout = Nanoseconds.seconds(3)

    let cluster: ClusterState
    let worker: Worker

    package init(cluster: ClusterState, worker: Worker) {
        self.cluster = cluster
        self.worker = worker
    }

    package func survivorPlans() async -> [SurvivorPlan] {
        let image = cluster.image
        // The metadata keeps a partition's last leader, so only the replicas know whether it has a
        // majority.
        let groups = await worker.run { image.topics.allGroups }
        let survey = await ReplicaSurvey(of: groups, in: image, by: cluster)
        return await worker.run { groups.compactMap(survey.plan) }
    }

    package func electSurvivor(
        topic: String,
        partition index: Int32,
        node: NodeID?,
        isUnclean: Bool
    ) async -> LeadershipTransfer {
        do throws(MetadataError) {
            // Old metadata is safe here: the leader refuses a command for an earlier revision.
            let image = (try? await cluster.metadata.linearizableImage()) ?? cluster.image
            guard let partition = image.storedTopic(topic)?.partitions[checked: index] else {
                return .unknownPartition
            }
            let group = partition.groupID
            let survey = await ReplicaSurvey(of: [group], in: image, by: cluster)
            guard let plan = survey.plan(for: group) else {
                if node == nil || node == partition.leadership.leader { return .alreadyLeader }
                throw MetadataError(.invalidRequest, "it has a majority, which elects its leader")
            }
            guard cluster.network != nil, let survivor = plan.survivor.map(NodeID.init(_:)),
                isUnclean || plan.verdict == .complete
            else {
                throw MetadataError(.invalidRequest, plan.message)
            }
            guard node ?? survivor == survivor else {
                throw MetadataError(.invalidRequest, "node \(survivor) has the best replica")
            }
            let command = SurvivingReplica.election(
                of: survivor,
                in: partition,
                above: survey.highestTerm(of: group),
                isUnclean: plan.verdict != .complete
            )
            try await cluster.metadata.write(MetadataCommand(.survivors([command]))).requireDone()
            let leads: @Sendable (MetadataImage) -> Bool = {
                guard let now = $0.partition(ofGroup: group)?.assignment else { return false }
                return now.revision != partition.assignment.revision
                    && now.election?.isPending != true
            }
            // The caller may be on any loop, and a timer is set only from its own.
            let loop = cluster.loop
            await Task(executorPreference: loop) { [published = cluster.published] in
                await published.wait(on: loop, nanoseconds: Self.electionTimeout, until: leads)
            }.value
            return leads(cluster.image) ? .transferred : .timedOut
        } catch {
            return error.code == .requestTimedOut
                ? .timedOut : .targetUnavailable(reason: "\(topic)-\(index): \(error.message)")
        }
    }
}
