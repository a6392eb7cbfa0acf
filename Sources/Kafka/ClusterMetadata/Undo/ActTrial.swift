import KafkaProtocol
import KafkaWire
import Platform

/// What the controller would keep of a deletion; it decides the real command on a copy of the image.
package struct ActTrial: Sendable {
    package struct Deletion: Sendable {
        package let topic: String
        /// The acts that would keep the topic's data.
        package var acts: [UndoAct] = []
        /// Why some of the data would not be kept.
        package var whyFinal: String?
        /// Creating the deleted topics again would end the act, for the limit of partitions.
        package var yieldsToCreation = false
    }

    /// The metadata after the command.
    package let image: MetadataImage
    package private(set) var deletions: [Deletion] = []
    /// The changes of configurations among the ``deletions``.
    package private(set) var reductions: [Reduction] = []
    /// The share groups whose unsettled jobs retention would wait for less long.
    package private(set) var shortenedQueues: [String] = []
    /// The earlier acts that the command would end before their time.
    package private(set) var displaced: [Int64] = []

    package init(
        _ request: MetadataCommand.Request,
        on before: MetadataImage,
        settings: MetadataController.Settings,
        at time: ClusterTime
    ) throws(MetadataError) {
        var controller = MetadataController(settings: settings, committed: before)
        let decision = controller.handle(MetadataCommand(request), at: time)
        switch decision.result {
        case .refused(let outcome): try Self.check([outcome])
        case .outcomes(let outcomes): try Self.check(outcomes)
        default: break
        }
        let after = controller.decided
        image = after
        var made: [KafkaUUID: [UndoAct]] = [:]
        for case .undo(.act(let act)) in decision.records {
            made[act.topicID, default: []] += [act]
        }
        for case .undo(.end(let id, _)) in decision.records where before.undo[id] != nil {
            displaced.append(id)
        }
        if UndoPolicy(after).retention < UndoPolicy(before).retention {
            displaced = before.undo.all.filter { $0.state == .kept }.map(\.id)
        }
        var recreated = MetadataDraft(on: after, settings: settings)
        let topics: [MetadataImage.Topic]
        switch request {
        case .deleteTopics(let ids):
            topics = ids.compactMap { before.topic($0) }
            let count = topics.reduce(0) { $0 + $1.partitions.count }
            // If the topics cannot be created again at all, no act yields to them.
            try? ActManager.freePartitions(count, in: &recreated)
        case .undo(.deleteRecords(let id, _, _)): topics = before.topic(id).map { [$0] } ?? []
        case .table(.delete(let folder)):
            topics = before.tables[folder].flatMap { before.topic($0.topicID) }.map { [$0] } ?? []
        case .alterEntityConfigs(.group(let id), _, _):
            func hold(in image: MetadataImage) -> Milliseconds {
                GroupConfigurationResolver(image).shareGroupConfiguration(id, staticBroker: [:])
                    .retentionExtensionMs
            }
            if hold(in: after) < hold(in: before) { shortenedQueues = [id] }
            topics = []
        default:
            reductions = Reduction.all(by: decision.records, from: before, to: after)
                .filter { !$0.new.isKept }
            if case .alterEntityConfigs(.broker(let node), _, _) = request {
                reductions += after.sortedTopics.compactMap {
                    Reduction(of: $0, on: node, from: before, to: after)
                }
            }
            topics = reductions.map(\.new)
        }
        deletions = topics.enumerated().map { index, topic in
            var deletion = Deletion(topic: topic.name, acts: made[topic.id] ?? [])
            deletion.yieldsToCreation = deletion.acts.contains {
                recreated.image.undo[$0.id] == nil
            }
            if deletion.acts.contains(where: { after.undo[$0.id] == nil }) {
                deletion.whyFinal = UndoEnding.actLimit.earlyCause
            } else if deletion.acts.isEmpty {
                deletion.whyFinal = UndoPolicy(after).reasonToKeepNothing(of: topic)
            }
            if deletion.whyFinal == nil, !reductions.isEmpty {
                deletion.whyFinal = reductions[index].reasonForIncompleteUndo(
                    at: after.featureLevel
                )
            }
            return deletion
        }
    }

    private static func check(_ outcomes: [MetadataResult.Outcome]) throws(MetadataError) {
        guard let failed = outcomes.first(where: { $0.code != .none }) else { return }
        throw .init(failed.code, failed.message ?? "the change would be refused")
    }
}
