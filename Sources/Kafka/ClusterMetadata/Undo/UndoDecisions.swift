import KafkaProtocol
import KafkaWire

/// Undoes, purges and expires acts.
///
///     kept --begin--> undoing --finish--> undone
///     kept --purge--> purging --finish--> purged
///     kept --expire, yield--> final
extension MetadataController {
    /// So many acts expire in one batch.
    private static let maxExpiries = 1_000

    mutating func handle(_ command: UndoCommand, isRetry: Bool) -> Decision<MetadataResult> {
        result { (it) throws(MetadataError) in
            let level = it.decided.featureLevel
            guard level >= .level4 else {
                throw .init(.invalidRequest, "undo", needs: .level4, at: level)
            }
            let records: [MetadataRecord]
            switch command {
            case .deleteRecords(let topicID, let node, let isMirror):
                return try it.deleteRecords(of: topicID, on: node, isMirror: isMirror)
            case .begin(let id, _) where isRetry && it.hasEnded(id, as: .undone),
                .purge(let id, _) where isRetry && it.hasEnded(id, as: .purged):
                records = []
            case .begin(let id, let name): records = try it.beginUndo(of: try it.act(id), as: name)
            case .purge(let id, let isTiered):
                records = try it.purge(try it.act(id), isTiered: isTiered)
            case .finish(let id, let markers):
                let act = it.decided.undo[id]
                if act?.isUndoing == true, it.decided.undo.deferredMarkers(of: id).count > markers {
                    throw .init(.concurrentTransactions, "act \(id) has undelivered markers")
                }
                records = act.map { it.finish($0) } ?? []
            case .deferMarker(let id, let marker): records = it.add(marker, to: try it.act(id))
            case .keepCopy(let id):
                var act = it.decided.undo[id].flatMap { $0.state == .undoing(name: nil) ? $0 : nil }
                act?.state = .kept
                records = act.map { it.decide(undo: [.act($0)]) } ?? []
            case .expire: records = it.expire()
            case .yield(let id):
                let act = it.decided.undo[id].flatMap { $0.state == .kept ? $0 : nil }
                records = act.map { it.finalize($0, .freeSpace) } ?? []
            }
            return Decision(records: records, result: .outcomes([.done]))
        }
    }

    private func hasEnded(_ id: Int64, as ending: UndoEnding) -> Bool {
        decided.undo.recentlyEnded.contains { $0.act.id == id && $0.ending == ending }
    }

    private func act(_ id: Int64) throws(MetadataError) -> UndoAct {
        guard let act = decided.undo[id] else {
            throw .init(.resourceNotFound, "act \(id) is final or undone; see chronik undo list")
        }
        return act
    }

    // MARK: Undo

    private mutating func add(_ marker: DeferredMarker, to act: UndoAct) -> [MetadataRecord] {
        let known = decided.undo.deferredMarkers(of: act.id)
        guard known.count < DeferredMarker.limit, !known.contains(marker) else { return [] }
        return decide(undo: [.deferredMarker(act: act.id, marker)])
    }

    private mutating func beginUndo(
        of act: UndoAct,
        as name: String?
    ) throws(MetadataError) -> [MetadataRecord] {
        guard act.state != .undoing(name: name) else { return [] }
        try decided.checkUndo(of: act, as: name)
        var records: [MetadataRecord] = []
        for var each in decided.undo.undone(with: act).reversed() where each.state == .kept {
            records += restore(decided.values(restoredBy: each), of: each.topicID)
            each.state = .undoing(name: each.id == act.id ? name : nil)
            records += decide(undo: [.act(each)])
        }
        return records
    }

    private mutating func restore(
        _ values: [UndoAct.PreviousValue],
        of topicID: KafkaUUID
    ) -> [MetadataRecord] {
        let defaults = decided.clusterLookup([:])
        let records = values.map { previous -> MetadataRecord in
            let isDefault =
                !previous.wasSet && defaults.value(of: .known(previous.key)) == previous.value
            let value = isDefault ? nil : previous.value
            return .topicConfig(topicID: topicID, key: previous.key, value: value)
        }
        return decide(records, ()).records
    }

    private mutating func finish(_ act: UndoAct) -> [MetadataRecord] {
        switch act.state {
        case .kept: return []
        case .purging: return decide(undo: [.end(act: act.id, .purged)])
        case .undoing(let name):
            let ended = decide(undo: [.end(act: act.id, .undone)])
            guard let name, let kept = act.keptTopicID else {
                return ended + removeKeptTopic(of: act)
            }
            var records: [MetadataRecord] = [.undo(.rename(topicID: kept, to: name))]
            // Only the registry writes to a topic with this key, and only under its own name.
            if name != SchemasTopic.name,
                decided.storedTopic(kept)?.configs[SchemasTopic.key] != nil
            {
                records.append(.topicConfig(topicID: kept, key: SchemasTopic.key, value: nil))
            }
            return ended + decide(records, ()).records
        }
    }

    // MARK: Purge and expiry

    private mutating func purge(
        _ act: UndoAct,
        isTiered: Bool
    ) throws(MetadataError) -> [MetadataRecord] {
        guard !act.isPurging else { return [] }
        let acts = decided.undo.purged(with: act)
        guard acts.allSatisfy({ $0.state == .kept }) else {
            throw .init(.invalidRequest, "act \(act.id) is being undone; delete the data again")
        }
        var records: [MetadataRecord] = []
        let image = decided
        for var each in acts {
            each.state = .purging(since: origin.time)
            each.wasTiered =
                isTiered
                || image.mayHaveObjects(each.holdingTopicID, staticBroker: settings.brokerConfigs)
            records += decide(undo: [.act(each)]) + removeKeptTopic(of: each)
        }
        return records
    }

    private mutating func expire() -> [MetadataRecord] {
        decided.expiredActs(at: origin.time).prefix(Self.maxExpiries)
            .flatMap { finalize($0, .expired) }
    }
}

extension MetadataImage {
    /// The previous values that an undo sets again; it never lowers a limit that was raised since.
    package func values(restoredBy act: UndoAct) -> [UndoAct.PreviousValue] {
        let lookup = clusterLookup(storedTopic(act.topicID)?.configs ?? [:])
        return act.previousValues.filter { previous in
            let current = lookup.value(of: .known(previous.key))
            guard previous.isLimit else { return current != previous.value }
            return !RetentionDefault.bytes.keepsAll(with: current, as: previous.value)
        }
    }

    /// The acts whose time is over, oldest first; with undo turned off, no clock is needed for that.
    package func expiredActs(at time: Int64) -> [UndoAct] {
        let retention = undoRetention
        return undo.all.filter {
            $0.state == .kept && (retention == 0 || $0.lastTime <= time &- retention)
        }
    }

    /// Whether the topic uploads, or its configuration shows that it once did.
    package func mayHaveObjects(_ topicID: KafkaUUID, staticBroker: [String: String]) -> Bool {
        guard let configs = storedTopic(topicID)?.configs else { return false }
        return TopicTiering.deletesRemote(configs)
            || brokers.contains {
                ConfigurationLookup(topic: configs, on: $0.id, in: self, staticBroker: staticBroker)
                    .value(of: TopicTiering.enableKey) == "true"
            }
    }

    /// Throws why the undo cannot begin, with the remedy.
    package func checkUndo(of act: UndoAct, as name: String?) throws(MetadataError) {
        guard act.state == .kept else {
            let state = act.isPurging ? "purged" : "being undone"
            throw .init(.invalidRequest, "act \(act.id) is \(state); see chronik undo list")
        }
        guard act.kind == .topicDeletion || topic(act.topicID) != nil else {
            throw .init(
                .unknownTopicOrPartition,
                "topic '\(act.topic)' has been deleted since; undo that first"
            )
        }
        guard let name else {
            guard act.kind == .topicDeletion else { return }
            throw .init(.invalidRequest, "a deleted topic needs a name to return under")
        }
        guard act.keptTopicID.flatMap({ storedTopic($0) }) != nil else {
            throw .init(
                .invalidRequest,
                "act \(act.id) is undone in topic '\(act.topic)' itself; give no other name"
            )
        }
        try MetadataController.checkName(name)
        guard InternalTopic(rawValue: name) == nil else {
            throw .init(.invalidTopicException, "'\(name)' is an internal topic's name")
        }
        // The registry would adopt any topic of its name.
        guard act.topic == SchemasTopic.name || name != SchemasTopic.name else {
            throw .init(
                .invalidTopicException,
                "'\(name)' is the schema registry's; choose another"
            )
        }
        if let other = topic(name)?.name ?? topicConfusable(with: name) {
            throw .init(
                .topicAlreadyExists,
                "topic '\(other)' exists; choose another name with --as, or delete that topic first"
            )
        }
        try checkNotReserved(name)
    }

    func checkNotReserved(_ name: String) throws(MetadataError) {
        guard let act = undo.reservation(of: name) else { return }
        throw .init(.topicAlreadyExists, "the undo of act \(act) is restoring topic '\(name)'")
    }
}
