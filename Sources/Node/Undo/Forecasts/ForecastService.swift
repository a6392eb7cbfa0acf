import ClusterMetadata
import ControlPlane
import Coordination
import Coordinators
import KafkaProtocol
import KafkaWire
import NodeCore
import Partitions
import Platform

/// Makes the forecasts of all plans, on any node, by asking the code that will keep or end the acts.
package struct ForecastService: Sendable {
    private typealias Outcome = UndoForecast.Outcome

    private let cluster: ClusterState
    private let survey: CapacitySurvey
    private let losses: LossSurvey

    package init(
        cluster: ClusterState,
        groups: GroupService,
        worker: Worker,
        calls: NodeCallRouter
    ) {
        self.cluster = cluster
        survey = CapacitySurvey(cluster: cluster, groups: groups, worker: worker)
        losses = LossSurvey(cluster: cluster)
        calls.register(survey)
        calls.register(losses)
    }

    /// Changes nothing; what cannot be found out is reported as unknown.
    package func forecast(for planned: PlannedAct) async -> UndoForecast {
        var forecast = UndoForecast(time: cluster.localNode.clusterClock.now, retention: 0)
        do throws(MetadataError) {
            try await fill(&forecast, for: planned, in: cluster.metadata.linearizableImage())
        } catch {
            forecast.failure = error.message
        }
        return forecast
    }

    private func fill(
        _ forecast: inout UndoForecast,
        for planned: PlannedAct,
        in image: MetadataImage
    ) async throws(MetadataError) {
        func id(_ name: String) throws(MetadataError) -> KafkaUUID {
            if let topic = image.topic(name) { return topic.id }
            throw .init(.unknownTopicOrPartition, "topic '\(name.prefix(249))' does not exist")
        }
        let request: MetadataCommand.Request
        switch planned {
        case .deleteTopics(let names):
            let names = names.distinct { $0 }
            let ids = try names.map(id)
            request = .deleteTopics(ids)
            forecast.tables = zip(names, ids).compactMap { name, id in
                image.tables.live(of: id).map { (name, $0.progress.totals.rows) }
            }
        case .deleteTable(let table): request = .table(.delete(folder: table.folder))
        case .deleteRecords(let name):
            // Below feature level 4 the controller has no such command.
            if let reason = UndoPolicy(image).reasonToKeepNothing(of: nil) {
                return forecast.outcomes = [(.topic(name), .final(reason))]
            }
            let node = cluster.nodeID
            request = .undo(.deleteRecords(topicID: try id(name), node: node, isMirror: false))
        case .configure(let name, let changes):
            request = .alterTopicConfigs(topic: name, changes, validateOnly: false)
        case .configureBrokers(let node?, let changes):
            request = .alterEntityConfigs(.broker(node), changes, validateOnly: false)
        case .configureBrokers(nil, let changes):
            request = .alterBrokerConfigs(changes, validateOnly: false)
        case .configureGroup(let id, let changes):
            request = .alterEntityConfigs(.group(id), changes, validateOnly: false)
        case .changeGroups(let ids):
            forecast.retention = UndoPolicy(image).retention
            forecast.outcomes = zip(ids, await outcomes(of: ids, in: image)).map {
                (.group($0), $1)
            }
            return
        }
        let settings = await cluster.metadata.controllerSettings
        let trial = try ActTrial(request, on: image, settings: settings, at: forecast.time)
        (forecast.retention, forecast.displaced) = (
            UndoPolicy(trial.image).retention, trial.displaced
        )
        // Both surveys may wait for a node, and the admin port has a deadline.
        let counted = trial.reductions.filter { $0.movesStart || $0.beginsCompaction }
        let splits = Task(executorPreference: cluster.loop) { await losses.ask(about: counted) }
        forecast.outcomes = zip(trial.deletions, await outcomes(of: trial)).map {
            (.topic($0.topic), $1)
        }
        for id in trial.shortenedQueues {
            forecast.outcomes.append(
                (.group(id), .final("jobs that retention removes do not return"))
            )
        }
        forecast.count(counted, by: await splits.value)
    }

    private func outcomes(of trial: ActTrial) async -> [Outcome] {
        func hosts(of act: UndoAct) -> Set<NodeID> {
            Set(trial.image.storedTopic(act.topicID)?.partitions.flatMap(\.replicas) ?? [])
        }
        let acts = trial.deletions.filter { $0.whyFinal == nil }.flatMap(\.acts)
        let capacities = await survey.ask(Set(acts.flatMap(hosts)).sorted(), .init(acts: acts))
        return trial.deletions.map { deletion in
            if let reason = deletion.whyFinal { return .final(reason) }
            var all = deletion.acts.flatMap { act in
                hosts(of: act).map { outcome(of: act, on: $0, capacities[$0]) }
            }
            if deletion.yieldsToCreation {
                all.append(.atRisk("a new topic may take its place within the limit of partitions"))
            }
            return all.max() ?? .kept
        }
    }

    private func outcome(
        of act: UndoAct,
        on node: NodeID,
        _ capacity: CapacitySurvey.Capacity?
    ) -> Outcome {
        guard let capacity else {
            return silence(of: "node \(node), which may be low on disk space,")
        }
        let reason = "node \(node) has too little free disk space"
        // The sizes of the other kinds are upper bounds.
        if act.kind == .topicDeletion, capacity.ending.contains(act.id) { return .final(reason) }
        let isExposed = capacity.exposed.contains(act.id) || act.movesStart && capacity.isDiskFull
        return isExposed ? .atRisk(reason) : .kept
    }

    private func outcomes(of groups: [String], in image: MetadataImage) async -> [Outcome] {
        if let reason = UndoPolicy(image).reasonToKeepNothing(of: nil) {
            return groups.map { _ in .final(reason) }
        }
        let nodes = cluster.nodeIDs
        let capacities = await survey.ask(nodes, .init(groups: groups))
        let ofJobs: [Outcome] = nodes.map { node in
            guard image.featureLevel >= .level5 else {
                return .atRisk("overdue jobs are kept only from feature level 5 on")
            }
            guard let capacity = capacities[node] else { return silence(of: "node \(node)") }
            guard capacity.isDiskLow else { return .kept }
            return .atRisk("node \(node) has too little free disk space to keep overdue jobs")
        }
        return groups.enumerated().map { index, id in
            let found = nodes.compactMap { capacities[$0]?.groups.dropFirst(index).first ?? nil }
            switch found.first {
            case nil: return silence(of: "the group's coordinator")
            case .lacksMemory: return .atRisk("the group's coordinator is short of memory")
            case .manyActs: return .atRisk("the group is near its limit of acts")
            case .enough:
                let isQueue = GroupConfigurationResolver(image).shareGroupConfiguration(
                    id,
                    staticBroker: [:]
                ).usesQueueSettings
                return isQueue ? ofJobs.max() ?? .kept : .kept
            }
        }
    }

    private func silence(of party: String) -> Outcome {
        .unknown(
            cluster.image.featureLevel < .level5
                ? "the other nodes cannot be asked below feature level 5"
                : "\(party) does not respond"
        )
    }
}
