import KafkaProtocol
import KafkaWire
import Platform

/// Undoes, purges and expires acts.
///
///     kept --begin--> undoing --finish--> undone
///     kept --purge--> purging --finish--> purged
///     kept --expire, yield--> final
enum UndoManager {
    /// At most this many acts expire in one batch.
    private static let maxExpiries = 1_000

    static func handle(
        _ command: UndoCommand,
        isRetry: Bool,
        in draft: inout MetadataDraft
    ) throws(MetadataError) -> MetadataResult {
        try draft.image.require(.level4, for: "undo")
        switch command {
        case .deleteRecords(let topicID, let node, let isMirror):
            return .act(
                try ActManager.deleteRecords(of: topicID, on: node, isMirror: isMirror, in: &draft)
            )
        case .begin(let id, _) where isRetry && hasEnded(id, as: .undone, in: draft.image),
            .beginWith(_, let id, _) where isRetry && hasEnded(id, as: .undone, in: draft.image),
            .purge(let id, _) where isRetry && hasEnded(id, as: .purged, in: draft.image):
            break
        case .begin(let id, let name): try begin(id, as: name, UndoChoices(), in: &draft)
        case .beginWith(let choices, let id, let name):
            try draft.image.require(.level5, for: "an undo's options")
            try begin(id, as: name, choices, in: &draft)
        case .setPositions(let id, let state):
            try draft.image.require(.level5, for: "rewinding groups")
            let old = draft.image.undo.positions(of: id)
            guard draft.image.undo[id] != nil, !old.isDecided, old != state else { break }
            draft.add([.undo(.positions(act: id, state))])
        case .purge(let id, let isTiered): try purge(id, isTiered: isTiered, in: &draft)
        case .finish(let id, let markers):
            guard let act = draft.image.undo[id] else { break }
            if act.isUndoing, draft.image.undo.deferredMarkers(of: id).count > markers {
                throw .init(.concurrentTransactions, "act \(id) has undelivered markers")
            }
            if act.isPurging, let table = draft.image.tables.erasing(for: act).first {
                throw .init(.policyViolation, "the table \(table.folder) is not erased yet")
            }
            finish(act, in: &draft)
        case .deferMarker(let id, let marker):
            let known = draft.image.undo.deferredMarkers(of: try act(id, in: draft.image).id)
            guard known.count < DeferredMarker.limit, !known.contains(marker) else { break }
            draft.add([.undo(.deferredMarker(act: id, marker))])
        case .keepCopy(let id):
            guard var act = draft.image.undo[id], act.state == .undoing(name: nil) else { break }
            act.state = .kept
            draft.add([.undo(.act(act))])
        case .erase(let name, let targets):
            return .act(try ActManager.erase(targets, named: name, in: &draft))
        case .expire:
            for act in UndoPolicy(draft.image).expiredActs(
                at: draft.origin.time,
                limit: maxExpiries
            ) {
                ActManager.finalize(act, .expired, in: &draft)
            }
        case .yield(let id):
            guard let act = draft.image.undo[id], act.state == .kept else { break }
            ActManager.finalize(act, .freeSpace, in: &draft)
        }
        return .outcomes([.done])
    }

    private static func hasEnded(
        _ id: Int64,
        as ending: UndoEnding,
        in image: MetadataImage
    ) -> Bool {
        image.undo.recentlyEnded.contains { $0.act.id == id && $0.ending == ending }
    }

    private static func act(_ id: Int64, in image: MetadataImage) throws(MetadataError) -> UndoAct {
        guard let act = image.undo[id] else {
            throw .init(.resourceNotFound, "act \(id) is final or undone; see chronik undo list")
        }
        return act
    }

    private static func begin(
        _ id: Int64,
        as name: String?,
        _ choices: UndoChoices,
        in draft: inout MetadataDraft
    ) throws(MetadataError) {
        let act = try act(id, in: draft.image)
        guard act.state != .undoing(name: name) else { return }
        try UndoPolicy(draft.image).checkUndo(of: act, as: name, replacing: choices.replaced)
        if let other = name.flatMap({ draft.image.topic($0) }) {
            try TopicManager.delete(other, in: &draft)
        }
        let acts = draft.image.undo.undone(with: act)
        if choices.keepsPositions, let first = acts.first(where: \.movesStart), first.state == .kept
        {
            draft.add([.undo(.positions(act: first.id, .leftAlone))])
        }
        for var each in acts.reversed() where each.state == .kept {
            draft.add(restoredConfigs(of: each, in: draft.image))
            TableManager.release(tableOf: each, isUndone: true, in: &draft)
            each.state = .undoing(name: each.id == act.id ? name : nil)
            draft.add([.undo(.act(each))])
        }
    }

    private static func restoredConfigs(
        of act: UndoAct,
        in image: MetadataImage
    ) -> [MetadataRecord] {
        let defaults = TopicConfigurationResolver(image).clusterLookup([:])
        return UndoPolicy(image).values(restoredBy: act).map { previous in
            // A default that was pinned as the topic's own value could end its tiering again.
            let isDefault =
                !previous.wasSet
                && (DeletingKeys.tieringSwitches.contains(previous.key)
                    || defaults.value(of: .known(previous.key)) == previous.value)
            let value = isDefault ? nil : previous.value
            return .topicConfig(topicID: act.topicID, key: previous.key, value: value)
        }
    }

    private static func purge(
        _ id: Int64,
        isTiered: Bool,
        in draft: inout MetadataDraft
    ) throws(MetadataError) {
        let before = draft.image
        let act = try act(id, in: before)
        guard !act.isPurging else { return }
        let acts = before.undo.purged(with: act)
        guard acts.allSatisfy({ $0.state == .kept }) else {
            throw .init(.invalidRequest, "act \(act.id) is being undone; delete the data again")
        }
        for var each in acts {
            each.state = .purging(since: draft.origin.time)
            each.wasTiered =
                isTiered
                || TieringEndRules(before).mayHaveObjects(
                    each.holdingTopicID,
                    staticBroker: draft.settings.brokerConfigs
                )
            draft.add([.undo(.act(each))])
            ActManager.removeKept(by: each, in: &draft)
        }
    }

    private static func finish(_ act: UndoAct, in draft: inout MetadataDraft) {
        switch act.state {
        case .kept: break
        case .purging: draft.add([.undo(.end(act: act.id, .purged))])
        case .undoing(let name):
            draft.add([.undo(.end(act: act.id, .undone))])
            guard let name, let kept = act.keptTopicID else {
                return ActManager.removeKept(by: act, in: &draft)
            }
            var records: [MetadataRecord] = [.undo(.rename(topicID: kept, to: name))]
            // Only the registry writes to a topic with this key, and only under its own name.
            if name != SchemasTopic.name,
                draft.image.storedTopic(kept)?.configs[SchemasTopic.key] != nil
            {
                records.append(.topicConfig(topicID: kept, key: SchemasTopic.key, value: nil))
            }
            draft.add(records)
        }
    }
}
