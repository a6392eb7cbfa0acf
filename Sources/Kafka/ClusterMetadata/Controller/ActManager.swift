import KafkaProtocol
import KafkaWire
import Platform

/// Records an ``UndoAct`` for each change that deletes data, and makes acts final.
enum ActManager {
    private static let retentionKeys = ["cleanup.policy", "retention.bytes", "retention.ms"]
    /// The parts of one request reach their leaders within this many milliseconds.
    private static let requestSpan: Int64 = 5_000
    /// Beyond this many, a topic's record deletions are merged: Kafka Streams deletes continually.
    private static let unmergedDeletions = 8
    /// A merged act spans at most `undo.retention.ms` divided by this.
    private static let mergedSpans: Int64 = 24

    private static func add(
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
    }

    // MARK: Topics and records

    /// Hides a deleted topic from clients, or removes it at once if nothing of it is kept.
    static func remove(_ topic: MetadataImage.Topic, in draft: inout MetadataDraft) {
        guard draft.image.reasonToKeepNothing(of: topic) == nil else {
            let hasOptedOut = draft.image.undoRetention > 0 && !topic.isInternal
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
        guard draft.image.reasonToKeepNothing(of: topic) == nil else { return 0 }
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
        return act.id
    }

    private static func mergeableAct(
        of topicID: KafkaUUID,
        on node: NodeID,
        isMirror: Bool,
        in draft: MetadataDraft
    ) -> UndoAct? {
        let acts = draft.image.undo.acts(of: topicID).filter(\.movesStart)
        guard let last = acts.last, last.state == .kept, last.principal == draft.origin.principal
        else { return nil }
        let age = draft.origin.time.rawValue &- last.time.rawValue
        let isInSpan = age < draft.image.undoRetention / mergedSpans
        let isMerged = acts.count >= unmergedDeletions && isInSpan
        switch last.kind {
        case .mirrorStart where isMirror: return isMerged || age < requestSpan ? last : nil
        case .recordDeletion(let nodes) where !isMirror:
            return isMerged || age < requestSpan && !nodes.contains(node) ? last : nil
        default: return nil
        }
    }

    // MARK: Configurations

    /// A change of a topic's configuration that deletes records.
    struct Reduction {
        let old: MetadataImage.Topic
        let new: MetadataImage.Topic
        let lowersRetention: Bool
        let beginsCompaction: Bool
    }

    /// Adds an act for each topic whose retention the draft lowers, or whose compaction it enables.
    static func recordReducedRetention(since before: MetadataImage, in draft: inout MetadataDraft) {
        guard draft.image.undoRetention > 0, before.featureLevel >= .level4 else { return }
        for reduction in reductions(by: draft.records, from: before, to: draft.image) {
            guard draft.image.reasonToKeepNothing(of: reduction.new) != nil else {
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

    static func reductions(
        by records: [MetadataRecord],
        from before: MetadataImage,
        to after: MetadataImage
    ) -> [Reduction] {
        var ids: [KafkaUUID] = []
        var concernsAll = false
        for record in records {
            switch record {
            case .topicConfig(let id, let key, _) where retentionKeys.contains(key):
                if !ids.contains(id), before.topic(id) != nil { ids.append(id) }
            case .brokerConfig, .entityConfig(.broker, _, _), .policy, .removeBroker:
                concernsAll = true
            default: break
            }
        }
        if concernsAll, values([:], in: before) != values([:], in: after) {
            ids = before.storedTopics.filter { !$0.isInternal }.map(\.id)
        }
        func isLower(_ limit: Int64, than earlier: Int64) -> Bool {
            limit >= 0 && (earlier < 0 || limit < earlier)
        }
        return ids.compactMap { id in
            guard let old = before.storedTopic(id), let new = after.storedTopic(id) else {
                return nil
            }
            let was = before.clusterConfiguration(of: old)
            let now = after.clusterConfiguration(of: new)
            let found = Reduction(
                old: old,
                new: new,
                lowersRetention: isLower(now.retentionMilliseconds, than: was.retentionMilliseconds)
                    || isLower(now.retentionBytes, than: was.retentionBytes),
                beginsCompaction: was.compaction == nil && now.compaction != nil
            )
            return found.lowersRetention || found.beginsCompaction ? found : nil
        }
    }

    private static func values(_ configs: [String: String], in image: MetadataImage) -> [String] {
        let lookup = image.clusterLookup(configs)
        return retentionKeys.map { lookup.value(of: .known($0)) }
    }

    private static func record(
        _ reduction: Reduction,
        since before: MetadataImage,
        in draft: inout MetadataDraft
    ) {
        let (old, new, id) = (reduction.old, reduction.new, reduction.new.id)
        let all = zip(retentionKeys, values(old.configs, in: before)).map {
            UndoAct.PreviousValue(key: $0, value: $1, wasSet: old.configs[$0] != nil)
        }
        let changed = zip(all, values(new.configs, in: draft.image)).filter { $0.value != $1 }.map(
            \.0
        )
        if reduction.lowersRetention {
            let previous = changed.filter { !reduction.beginsCompaction || $0.isLimit }
            add(.retention(previous: previous), on: new, in: &draft)
        }
        guard reduction.beginsCompaction else { return }
        let copy = KafkaUUID(high: id.high, low: id.low &+ UInt64(draft.image.undo.nextID))
        // The limits are saved too: they may change while compaction suspends them, and the undo makes
        // them apply again.
        add(.compaction(previous: all, copy: copy), on: new, in: &draft)
        var configs = old.configs
        for previous in all { configs[previous.key] = previous.value }
        if let kept = before.undoConfiguration(of: old).retention {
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
        let keys = configs.keys.filter { $0 != SchemasTopic.key }.sorted()
        draft.add(
            [draft.image.topicRecord(id: id, name: name, directoryFor: source.name)]
                + draft.image.partitionRecords(placement, of: id, from: 0)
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
            removeKeptTopic(of: ended, in: &draft)
        }
    }

    static func removeKeptTopic(of act: UndoAct, in draft: inout MetadataDraft) {
        guard let id = act.keptTopicID, draft.image.storedTopic(id)?.isKept == true else { return }
        removeForGood(id, named: act.topic, isPurged: act.isPurging, in: &draft)
    }

    private static func removeForGood(
        _ id: KafkaUUID,
        named name: String,
        isPurged: Bool,
        in draft: inout MetadataDraft
    ) {
        let isTiered = draft.image.mayHaveObjects(id, staticBroker: draft.settings.brokerConfigs)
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
        for act in draft.image.acts(erasing: targets, named: name, at: draft.origin.time) {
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
