import KafkaProtocol
import KafkaWire
import Platform

/// Which deletions can be undone, for how long, and what an undo restores.
package struct UndoPolicy {
    private let image: MetadataImage

    package init(_ image: MetadataImage) { self.image = image }

    /// Milliseconds for which an act can be undone; 0 if none is kept.
    package var retention: Milliseconds {
        guard image.featureLevel >= .level4 else { return 0 }
        let text =
            image.brokerConfigs[RetentionDefault.undo.brokerKey]
            ?? TopicConfigurationResolver(image).clusterValue(of: .undo)
        return Milliseconds(min(max(0, text.flatMap { Int64($0) } ?? 0), .max / 4))
    }

    /// Why a deletion is final at once, in a topic or else in a group; `nil` if it makes an act.
    package func reasonToKeepNothing(of topic: MetadataImage.Topic?) -> String? {
        guard image.featureLevel >= .level4 else { return "undo needs feature level 4" }
        guard retention > 0 else { return "the cluster has undo.retention.ms=0" }
        guard topic?.isInternal != true else { return "the topic is internal" }
        return topic?.configs[UndoState.enableKey] == "false" ? UndoEnding.optedOut.earlyCause : nil
    }

    /// When the act becomes final.
    package func expiry(of act: UndoAct) -> ClusterTime {
        min(act.lastTime, ClusterTime(.max / 2)) + retention
    }

    /// The expired acts, oldest first; with undo turned off, no clock is needed for that.
    func expiredActs(at time: ClusterTime, limit: Int) -> [UndoAct] {
        let retention = self.retention
        return image.undo.byTime.entries.prefix(limit)
            .prefix { retention == 0 || $0.key <= time.rawValue &- retention.rawValue }.compactMap {
                image.undo[$0.id]
            }
    }

    func undoConfiguration(of topic: MetadataImage.Topic) -> UndoConfiguration {
        var configuration = UndoConfiguration()
        configuration.isKept = topic.isKept
        configuration.copyOf = image.undo.kept.copySources[topic.id]
        let acts = image.undo.acts(of: topic.id).filter { !$0.isPurging }
        configuration.acts = acts.map(\.id)
        var configs = topic.configs
        for act in acts.reversed() {
            if case .compaction(_, let copy) = act.kind { configuration.copies.append(copy) }
            // An undo has restored its values already.
            guard act.state == .kept else { continue }
            for previous in act.previousValues { configs[previous.key] = previous.value }
            guard act.shortensRetention else { continue }
            let earlier = TopicConfigurationResolver(image).clusterLookup(configs).effective
            let current = TopicConfigurationResolver(image).clusterConfiguration(of: topic)
            let later =
                configuration.retention
                ?? .init(
                    act: act.id,
                    milliseconds: current.retentionMilliseconds,
                    bytes: current.retentionBytes
                )
            configuration.retention = .init(
                act: later.act,
                milliseconds: RetentionLimits.higher(
                    earlier.retentionMilliseconds,
                    later.milliseconds
                ),
                bytes: RetentionLimits.higher(earlier.retentionBytes, later.bytes)
            )
        }
        return configuration
    }

    /// The previous values that an undo sets again; it never lowers a limit that was raised since.
    package func values(restoredBy act: UndoAct) -> [UndoAct.PreviousValue] {
        let configs = image.storedTopic(act.topicID)?.configs ?? [:]
        let lookup = TopicConfigurationResolver(image).clusterLookup(configs)
        return act.previousValues.filter { previous in
            // Only a topic's own values end its tiering.
            if DeletingKeys.tieringSwitches.contains(previous.key) {
                return configs[previous.key] != (previous.wasSet ? previous.value : nil)
            }
            let current = lookup.value(of: .known(previous.key))
            guard previous.isLimit else { return current != previous.value }
            return !RetentionDefault.bytes.keepsAll(with: current, as: previous.value)
        }
    }

    /// Throws an error that names the remedy if the undo cannot begin.
    package func checkUndo(
        of act: UndoAct,
        as name: String?,
        replacing replaced: KafkaUUID? = nil
    ) throws(MetadataError) {
        guard act.state == .kept else {
            let state = act.isPurging ? "purged" : "being undone"
            throw .init(.invalidRequest, "act \(act.id) is \(state); see chronik undo list")
        }
        guard act.kind == .topicDeletion || image.topic(act.topicID) != nil else {
            throw .init(
                .unknownTopicOrPartition,
                "topic '\(act.topic)' has been deleted since; undo that first"
            )
        }
        if act.deletedTable != nil, image.tables.live(of: act.topicID) != nil {
            throw .init(
                .topicAlreadyExists,
                "topic '\(act.topic)' has a new table; delete that first, with chronik table delete"
            )
        }
        guard let name else {
            guard act.kind == .topicDeletion else { return }
            throw .init(.invalidRequest, "restoring a deleted topic needs a topic name")
        }
        guard act.keptTopicID.flatMap({ image.storedTopic($0) }) != nil else {
            throw .init(
                .invalidRequest,
                "act \(act.id) is undone in topic '\(act.topic)' itself; give no other name"
            )
        }
        try TopicName.check(name)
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
        if let other = image.topic(name), act.kind == .topicDeletion, image.featureLevel >= .level5
        {
            guard other.id == replaced else {
                throw .init(
                    .topicAlreadyExists,
                    "topic '\(name)' exists; choose another name with --as, or take its place with --replace"
                )
            }
            try checkReplaceable(other)
        } else if let other = image.topic(name)?.name ?? image.topics.topicConfusable(with: name) {
            throw .init(
                .topicAlreadyExists,
                "topic '\(other)' exists; choose another name with --as, or delete that topic first"
            )
        }
        try image.undo.checkNotReserved(name)
    }

    /// Throws unless an undo may delete this topic in order to take its name.
    func checkReplaceable(_ topic: MetadataImage.Topic) throws(MetadataError) {
        guard !image.policies.cluster.has(.noTopicDeletion) else { throw .topicDeletionDisabled }
        guard !topic.holdsSchemas else { throw .init(.invalidTopicException, SchemasTopic.refusal) }
    }
}
