import KafkaProtocol
import KafkaWire
import Platform

/// Records an ``UndoAct`` for each change that deletes data, and makes acts final.
enum ActManager {
    /// The parts of one request reach their leaders within this time.
    private static let requestSpan: Milliseconds = 5_000
    /// Beyond this many, a topic's record deletions are merged: Kafka Streams deletes continually.
    private static let unmergedDeletions = 8
    /// A merged act spans at most `undo.retention.ms` divided by this.
    private static let mergedSpans: Int64 = 24

    static func add(
        _ kind: UndoAct.Kind,
        on topic: MetadataImage.Topic,
        in draft: inout MetadataDraft
    ) {
        let act = UndoAct(
            id: draft.image.undo.nextID,
            kind: kind,
            topicID: topic.id,
            topic: topic.name,
            principal: draft.origin.principal,
            time: draft.origin.time,
            lastTime: draft.origin.time
        )
        draft.add([.undo(.act(act))])
        // A partition hides records for only so many acts, and must never drop one that is listed.
        let hiding = draft.image.undo.acts(of: topic.id).filter {
            $0.movesStart && $0.state == .kept
        }
        if let excess = hiding.dropLast(UndoState.maxActsPerTopic).last {
            finalize(excess, .actLimit, in: &draft)
        }
    }

    // MARK: Topics and records

    /// Hides a deleted topic from clients, or removes it at once if nothing of it is kept.
    static func remove(_ topic: MetadataImage.Topic, in draft: inout MetadataDraft) {
        guard UndoPolicy(draft.image).reasonToKeepNothing(of: topic) == nil else {
            let hasOptedOut = UndoPolicy(draft.image).retention > 0 && !topic.isInternal
            for act in draft.image.undo.acts(of: topic.id) {
                finalize(act, hasOptedOut ? .optedOut : .expired, in: &draft)
            }
            return removeForGood(topic.id, named: topic.name, isPurged: false, in: &draft)
        }
        add(.topicDeletion, on: topic, in: &draft)
        draft.add([.undo(.rename(topicID: topic.id, to: MetadataImage.keptName(of: topic.id)))])
    }

    /// Returns the act's id, or 0 if the records are not to be kept.
    static func deleteRecords(
        of topicID: KafkaUUID,
        on node: NodeID,
        isMirror: Bool,
        in draft: inout MetadataDraft
    ) throws(MetadataError) -> Int64 {
        guard let topic = draft.image.topic(topicID) else {
            throw .init(.unknownTopicOrPartition, "there is no topic with the id \(topicID)")
        }
        guard UndoPolicy(draft.image).reasonToKeepNothing(of: topic) == nil else { return 0 }
        guard var act = mergeableAct(of: topicID, on: node, isMirror: isMirror, in: draft) else {
            let id = draft.image.undo.nextID
            add(isMirror ? .mirrorStart : .recordDeletion(nodes: [node]), on: topic, in: &draft)
            return id
        }
        if case .recordDeletion(let nodes) = act.kind, !nodes.contains(node) {
            act.kind = .recordDeletion(nodes: nodes + [node])
        }
        act.lastTime = max(act.lastTime, draft.origin.time)
        draft.add([.undo(.act(act))])
        if let principal = draft.origin.principal,
            !draft.image.undo.principals(of: act).contains(principal)
        {
            draft.add([.undo(.joined(act: act.id, principal: principal))])
        }
        return act.id
    }

    private static func mergeableAct(
        of topicID: KafkaUUID,
        on node: NodeID,
        isMirror: Bool,
        in draft: MetadataDraft
    ) -> UndoAct? {
        let acts = draft.image.undo.acts(of: topicID).filter(\.movesStart)
        guard let last = acts.last, last.state == .kept else { return nil }
        let age = Milliseconds(draft.origin.time.rawValue &- last.time.rawValue)
        let isInSpan = age < UndoPolicy(draft.image).retention / mergedSpans
        let isMerged = acts.count >= unmergedDeletions && isInSpan && mayJoin(last, in: draft)
        let mayBeSameRequest = age < requestSpan && last.principal == draft.origin.principal
        switch last.kind {
        case .mirrorStart where isMirror: return isMerged || mayBeSameRequest ? last : nil
        case .recordDeletion(let nodes) where !isMirror:
            return isMerged || mayBeSameRequest && !nodes.contains(node) ? last : nil
        default: return nil
        }
    }

    /// Whether the act names the principal of this decision, or can name it too.
    private static func mayJoin(_ act: UndoAct, in draft: MetadataDraft) -> Bool {
        guard let principal = draft.origin.principal else { return act.principal == nil }
        let known = draft.image.undo.principals(of: act)
        return known.contains(principal)
            || draft.image.featureLevel >= .level6 && known.count < UndoState.maxPrincipalsPerAct
    }

    // MARK: Configurations

    /// Adds the acts for each ``Reduction`` that the draft makes.
    static func recordReducedRetention(since before: MetadataImage, in draft: inout MetadataDraft) {
        guard UndoPolicy(draft.image).retention > 0, before.featureLevel >= .level4 else { return }
        for reduction in Reduction.all(by: draft.records, from: before, to: draft.image)
        where reduction.movesStart || reduction.beginsCompaction {
            guard reduction.reasonToKeepNothing(in: draft.image) != nil else {
                record(reduction, since: before, in: &draft)
                continue
            }
            // The new values delete what earlier acts hide, too.
            for act in draft.image.undo.acts(of: reduction.new.id)
            where act.movesStart && act.state == .kept {
                finalize(act, .optedOut, in: &draft)
            }
        }
    }

    private static func record(
        _ reduction: Reduction,
        since before: MetadataImage,
        in draft: inout MetadataDraft
    ) {
        let (old, new, id) = (reduction.old, reduction.new, reduction.new.id)
        let was = TopicConfigurationResolver(before).clusterLookup(old.configs)
        let now = TopicConfigurationResolver(draft.image).clusterLookup(new.configs)
        func previous(_ key: String, in lookup: ConfigurationLookup) -> UndoAct.PreviousValue {
            .init(key: key, value: lookup.value(of: .known(key)), wasSet: old.configs[key] != nil)
        }
        let all = DeletingKeys.retention.map { previous($0, in: was) }
        let endsTiering = reduction.tieringEnd != nil && before.featureLevel >= .level6
        if reduction.lowersRetention || endsTiering {
            var saved = all.filter {
                $0.value != now.value(of: .known($0.key))
                    && (!reduction.beginsCompaction || $0.isLimit)
            }
            if endsTiering {
                // The nodes' own settings may be what had tiered the topic.
                let own = TopicConfigurationResolver(before).clusterLookup(
                    old.configs,
                    staticBroker: draft.settings.brokerConfigs
                )
                // The local limits are always saved, and so mark the act as an end of tiering.
                saved += DeletingKeys.tiering.filter {
                    old.configs[$0] != new.configs[$0] || DeletingKeys.localRetention.contains($0)
                }.map { previous($0, in: own) }
            }
            add(.retention(previous: saved), on: new, in: &draft)
        }
        guard reduction.beginsCompaction else { return }
        let copy = KafkaUUID(high: id.high, low: id.low &+ UInt64(draft.image.undo.nextID))
        // The limits are saved too: they may change while compaction suspends them, and the undo makes
        // them apply again.
        add(.compaction(previous: all, copy: copy), on: new, in: &draft)
        var configs = old.configs
        for previous in all { configs[previous.key] = previous.value }
        if let kept = UndoPolicy(before).undoConfiguration(of: old).retention {
            configs["retention.ms"] = "\(kept.milliseconds)"
            configs["retention.bytes"] = "\(kept.bytes)"
        }
        makeCopy(copy, of: old, configs: configs, in: &draft)
    }

    /// `configs` has every value that decides the copy's retention, so that no later default applies.
    private static func makeCopy(
        _ id: KafkaUUID,
        of source: MetadataImage.Topic,
        configs: [String: String],
        in draft: inout MetadataDraft
    ) {
        guard draft.image.partitionCount + source.partitions.count <= draft.settings.maxPartitions,
            draft.image.storedTopic(id) == nil
        else { return }
        let name = MetadataImage.keptName(of: id)
        let placement = source.partitions.map(\.assignment.target)
        let keys = configs.keys.sorted()
            .filter { $0 != SchemasTopic.key && !$0.hasPrefix(TableSettings.keyPrefix) }
        draft.add(
            [
                TopicManager.topicRecord(
                    id: id,
                    name: name,
                    directoryFor: source.name,
                    in: draft.image
                )
            ]
                + TopicManager.partitionRecords(placement, of: id, from: 0, in: draft.image)
                + keys.map { .topicConfig(topicID: id, key: $0, value: configs[$0]) }
        )
    }

    // MARK: Making acts final

    /// Ends an act and those that become final with it; the data that they keep is deleted.
    static func finalize(_ act: UndoAct, _ ending: UndoEnding, in draft: inout MetadataDraft) {
        guard let act = draft.image.undo[act.id], !act.isPurging, !draft.image.undo.awaitsUndo(act)
        else { return }
        for ended in draft.image.undo.finalized(with: act) {
            draft.add([.undo(.end(act: ended.id, ending))])
            removeKept(by: ended, in: &draft)
        }
    }

    /// Removes the topic or the table that is kept for an act.
    static func removeKept(by act: UndoAct, in draft: inout MetadataDraft) {
        TableManager.release(tableOf: act, isUndone: false, in: &draft)
        guard let id = act.keptTopicID, draft.image.storedTopic(id)?.isKept == true else { return }
        removeForGood(id, named: act.topic, isPurged: act.isPurging, in: &draft)
    }

    private static func removeForGood(
        _ id: KafkaUUID,
        named name: String,
        isPurged: Bool,
        in draft: inout MetadataDraft
    ) {
        let isTiered = TieringEndRules(draft.image).mayHaveObjects(
            id,
            staticBroker: draft.settings.brokerConfigs
        )
        draft.add([.removeTopic(id: id)])
        guard draft.image.featureLevel >= .level5 else { return }
        let place: TopicRemains.Place = isPurged ? .purged : isTiered ? .disksAndBucket : .disks
        draft.add([.undo(.remains(TopicRemains(topicID: id, name: name, place: place)))])
    }

    /// Begins the purge of records that are deleted for good; returns the id of its first act.
    static func erase(
        _ targets: [ErasureTarget],
        named name: String,
        in draft: inout MetadataDraft
    ) throws(MetadataError) -> Int64 {
        try draft.image.require(.level5, for: "purging final deletions")
        try TopicName.check(name)
        guard draft.image.undo.inProgress.count + targets.count <= UndoState.maxActs else {
            throw .init(.policyViolation, "too many purges are waiting; see chronik undo list")
        }
        let first = draft.image.undo.nextID
        for act in RemovedTopics(draft.image).acts(
            erasing: targets,
            named: name,
            at: draft.origin.time
        ) {
            draft.add([.undo(.act(act))])
            guard var remains = draft.image.undo.remains[act.topicID] else { continue }
            remains.place = .purged
            draft.add([.undo(.remains(remains))])
        }
        return first
    }

    /// Removes kept topics, copies first, until `more` partitions fit; throws if they cannot fit.
    static func freePartitions(_ more: Int, in draft: inout MetadataDraft) throws(MetadataError) {
        var excess = draft.image.partitionCount + more - draft.settings.maxPartitions
        guard excess > 0 else { return }
        var oldest: [UndoAct] = []
        for entry in draft.image.undo.byPriority.entries(from: UndoAct.Priority.copy.rawValue) {
            guard excess > 0 else { break }
            guard let act = draft.image.undo[entry.id],
                let kept = act.keptTopicID.flatMap({ draft.image.storedTopic($0) }),
                !draft.image.undo.awaitsUndo(act)
            else { continue }
            excess -= kept.partitions.count
            oldest.append(act)
        }
        guard excess <= 0 else {
            throw .init(
                .invalidPartitions,
                "\(more) more partitions would exceed the limit of \(draft.settings.maxPartitions)"
            )
        }
        for act in oldest { finalize(act, .partitionLimit, in: &draft) }
    }

    /// Keeps the number of acts within its limit; deletions of records become final first.
    static func enforceActLimit(in draft: inout MetadataDraft) {
        for entry in draft.image.undo.byPriority.entries {
            guard draft.image.undo.byPriority.entries.count > UndoState.maxActs else { return }
            if let act = draft.image.undo[entry.id] { finalize(act, .actLimit, in: &draft) }
        }
    }
}
