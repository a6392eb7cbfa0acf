import KafkaProtocol
import KafkaWire

/// Makes the acts, and makes them final.
extension MetadataController {
    private static let retentionKeys = ["cleanup.policy", "retention.bytes", "retention.ms"]
    /// The parts of one request reach their leaders within so many milliseconds.
    private static let requestSpan: Int64 = 5_000
    /// A topic with more deletions of records than this has them merged: Kafka Streams deletes all day.
    private static let unmergedDeletions = 8
    /// Merged deletions span at most this share of `undo.retention.ms`.
    private static let mergedSpans: Int64 = 24

    mutating func decide(undo records: [UndoRecord]) -> [MetadataRecord] {
        decide(records.map { .undo($0) }, ()).records
    }

    private mutating func add(
        _ kind: UndoAct.Kind,
        on topic: MetadataImage.Topic
    ) -> [MetadataRecord] {
        let act = UndoAct(
            id: decided.undo.nextID,
            kind: kind,
            topicID: topic.id,
            topic: topic.name,
            principal: origin.principal,
            time: origin.time,
            lastTime: origin.time
        )
        return decide(undo: [.act(act)])
    }

    // MARK: Topics and records

    /// Takes a topic away from clients; it is kept unless undo is off.
    mutating func remove(_ topic: MetadataImage.Topic) -> [MetadataRecord] {
        guard decided.undoRetention > 0, !topic.isInternal else {
            return decided.undo.acts(of: topic.id).flatMap { finalize($0, .expired) }
                + decide([.removeTopic(id: topic.id)], ()).records
        }
        return add(.topicDeletion, on: topic)
            + decide(undo: [.rename(topicID: topic.id, to: MetadataImage.keptName(of: topic.id))])
    }

    /// The response is the act's id, or 0 if the records are not to be kept.
    mutating func deleteRecords(
        of topicID: KafkaUUID,
        on node: Int32,
        isMirror: Bool
    ) throws(MetadataError) -> Decision<MetadataResult> {
        guard let topic = decided.topic(topicID) else {
            throw .init(.unknownTopicOrPartition, "there is no topic with the id \(topicID)")
        }
        guard decided.undoRetention > 0, !topic.isInternal else {
            return Decision(records: [], result: .act(0))
        }
        guard var act = joinableAct(of: topicID, on: node, isMirror: isMirror) else {
            let id = decided.undo.nextID
            let kind: UndoAct.Kind = isMirror ? .mirrorStart : .recordDeletion(nodes: [node])
            return Decision(records: add(kind, on: topic), result: .act(id))
        }
        if case .recordDeletion(let nodes) = act.kind, !nodes.contains(node) {
            act.kind = .recordDeletion(nodes: nodes + [node])
        }
        act.lastTime = max(act.lastTime, origin.time)
        return Decision(records: decide(undo: [.act(act)]), result: .act(act.id))
    }

    private func joinableAct(of topicID: KafkaUUID, on node: Int32, isMirror: Bool) -> UndoAct? {
        let acts = decided.undo.acts(of: topicID).filter(\.movesStart)
        guard let last = acts.last, last.state == .kept, last.principal == origin.principal else {
            return nil
        }
        let age = origin.time &- last.time
        let isInSpan = age < decided.undoRetention / Self.mergedSpans
        let isMerged = acts.count >= Self.unmergedDeletions && isInSpan
        switch last.kind {
        case .mirrorStart where isMirror: return isMerged || age < Self.requestSpan ? last : nil
        case .recordDeletion(let nodes) where !isMirror:
            return isMerged || age < Self.requestSpan && !nodes.contains(node) ? last : nil
        default: return nil
        }
    }

    // MARK: Configurations

    /// The acts for the topics of which `records` have made the cluster keep less.
    mutating func acts(
        for records: [MetadataRecord],
        since before: MetadataImage
    ) -> [MetadataRecord] {
        guard decided.undoRetention > 0, before.featureLevel >= .level4 else { return [] }
        var ids: [KafkaUUID] = []
        var concernsAll = false
        for record in records {
            switch record {
            case .topicConfig(let id, let key, _) where Self.retentionKeys.contains(key):
                if !ids.contains(id), before.topic(id) != nil { ids.append(id) }
            case .brokerConfig, .entityConfig(.broker, _, _), .policy, .removeBroker:
                concernsAll = true
            default: break
            }
        }
        if concernsAll, Self.values([:], in: before) != Self.values([:], in: decided) {
            ids = before.storedTopics.map(\.id)
        }
        return ids.flatMap { acts(on: $0, since: before) }
    }

    private static func values(
        _ configs: [String: String],
        in image: MetadataImage
    ) -> [String] {
        let lookup = image.clusterLookup(configs)
        return retentionKeys.map { lookup.value(of: .known($0)) }
    }

    private mutating func acts(on id: KafkaUUID, since before: MetadataImage) -> [MetadataRecord] {
        guard let old = before.storedTopic(id), let new = decided.storedTopic(id), !new.isInternal
        else { return [] }
        let (was, now) = (
            before.clusterConfiguration(of: old), decided.clusterConfiguration(of: new)
        )
        let all = zip(Self.retentionKeys, Self.values(old.configs, in: before)).map {
            UndoAct.PreviousValue(key: $0, value: $1, wasSet: old.configs[$0] != nil)
        }
        let changed = zip(all, Self.values(new.configs, in: decided)).filter { $0.value != $1 }
            .map(\.0)
        func isLower(_ limit: Int64, than earlier: Int64) -> Bool {
            limit >= 0 && (earlier < 0 || limit < earlier)
        }
        let beginsCompaction = was.compaction == nil && now.compaction != nil
        var records: [MetadataRecord] = []
        if isLower(now.retentionMilliseconds, than: was.retentionMilliseconds)
            || isLower(now.retentionBytes, than: was.retentionBytes)
        {
            let previous = changed.filter { !beginsCompaction || $0.isLimit }
            records += add(.retention(previous: previous), on: new)
        }
        guard beginsCompaction else { return records }
        let copy = KafkaUUID(high: id.high, low: id.low &+ UInt64(decided.undo.nextID))
        // With the limits: they may be changed while they have no effect, and get one by the undo.
        records += add(.compaction(previous: all, copy: copy), on: new)
        var configs = old.configs
        for previous in all { configs[previous.key] = previous.value }
        if let kept = before.undoConfiguration(of: old).retention {
            (configs["retention.ms"], configs["retention.bytes"]) = (
                "\(kept.milliseconds)", "\(kept.bytes)"
            )
        }
        return records + makeCopy(copy, of: old, configs: configs)
    }

    /// The copy has all that decides its retention in `configs`, so that no later default reaches it.
    private mutating func makeCopy(
        _ id: KafkaUUID,
        of source: MetadataImage.Topic,
        configs: [String: String]
    ) -> [MetadataRecord] {
        guard decided.partitionCount + source.partitions.count <= settings.maxPartitions,
            decided.storedTopic(id) == nil
        else { return [] }
        let configs = configs.filter { $0.key != SchemasTopic.key }
        let records =
            [topicRecord(id: id, name: MetadataImage.keptName(of: id), directoryFor: source.name)]
            + partitionRecords(source.partitions.map(\.assignment.target), of: id, from: 0)
            + configs.keys.sorted().map { .topicConfig(topicID: id, key: $0, value: configs[$0]) }
        return decide(records, ()).records
    }

    /// The record that makes a topic; its directories have its name unless another topic's do.
    func topicRecord(id: KafkaUUID, name: String, directoryFor base: String) -> MetadataRecord {
        guard name != base || decided.storedTopic(inDirectory: name) != nil else {
            return .topic(id: id, name: name)
        }
        // A file's name has at most 255 bytes.
        return .undo(.topic(id: id, name: name, directory: "\(base.prefix(200))~\(id)"))
    }

    // MARK: Ending

    /// Ends an act, and those that it takes along; what they keep is deleted.
    mutating func finalize(_ act: UndoAct, _ ending: UndoEnding) -> [MetadataRecord] {
        guard let act = decided.undo[act.id], !act.isPurging, !decided.undo.awaitsUndo(act) else {
            return []
        }
        return decided.undo.finalized(with: act).flatMap {
            decide(undo: [.end(act: $0.id, ending)]) + removeKeptTopic(of: $0)
        }
    }

    mutating func removeKeptTopic(of act: UndoAct) -> [MetadataRecord] {
        guard let id = act.keptTopicID, decided.storedTopic(id)?.isKept == true else { return [] }
        return decide([.removeTopic(id: id)], ()).records
    }

    /// Makes the oldest kept topics final until so many more partitions fit, if they then do.
    mutating func yield(toPartitions more: Int) throws(MetadataError) -> [MetadataRecord] {
        var excess = decided.partitionCount + more - settings.maxPartitions
        var yielding: [UndoAct] = []
        for act in excess > 0 ? decided.undo.all : [] where excess > 0 && act.state == .kept {
            guard let kept = act.keptTopicID.flatMap({ decided.storedTopic($0) }),
                !decided.undo.awaitsUndo(act)
            else { continue }
            excess -= kept.partitions.count
            yielding.append(act)
        }
        guard excess <= 0 else {
            throw .init(
                .invalidPartitions,
                "\(more) more partitions would exceed the limit of \(settings.maxPartitions)"
            )
        }
        return yielding.flatMap { finalize($0, .partitionLimit) }
    }

    /// Keeps the number of acts within its limit; deleted topics go last.
    mutating func yieldToActLimit() -> [MetadataRecord] {
        guard decided.undo.count > UndoState.maxActs else { return [] }
        let kept = decided.undo.all.filter { $0.state == .kept }
        var records: [MetadataRecord] = []
        for act in kept.filter(\.movesStart) + kept.filter({ !$0.movesStart })
        where decided.undo.count > UndoState.maxActs {
            records += finalize(act, .actLimit)
        }
        return records
    }
}
