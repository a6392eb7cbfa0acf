import ClusterMetadata
import KafkaProtocol
import KafkaWire
import Mirroring

/// Decides what a link makes of its source's topics and their configurations.
struct TopicRules {
    /// The actions that follow from the source's list of topics; never a deletion.
    struct Plan {
        var new: [SourceTopic] = []
        var growths: [MetadataCommand.PartitionGrowth] = []
        var failures: [(topic: MirroredTopic, failure: TopicFailure)] = []
        /// Mirrors that failed when another topic took the name, which their source has again.
        var returned: [MirroredTopic] = []
        /// Names that another topic has here.
        var conflicts: [String] = []
    }

    /// These decide when records are deleted, so they are set even where they equal this cluster's
    /// defaults.
    private static let pinnedKeys: Set = [
        "cleanup.policy", "retention.ms", "retention.bytes", "delete.retention.ms",
    ]
    /// These describe a cluster's own replicas and storage.
    private static let localKeys: Set = [
        "min.insync.replicas", "leader.replication.throttled.replicas",
        "follower.replication.throttled.replicas", "local.retention.ms", "local.retention.bytes",
        "remote.storage.enable", "remote.log.copy.disable", "remote.log.delete.on.disable",
        "file.delete.delay.ms", "preallocate", "segment.jitter.ms", "remote.copy.lag.bytes",
        "remote.copy.lag.ms", TopicWriteCaching.key, UndoState.enableKey, ReplicationPath.key,
        PreferredRack.key, TableSettings.modeKey.name, TableSettings.lagKey.name,
        TableSettings.retentionKey.name,
    ]

    /// Redpanda gives -1 for these where there is no limit.
    private static let unlimitedKeys: Set = [
        "delete.retention.ms", "max.compaction.lag.ms", "segment.ms",
    ]

    let link: ClusterLink
    let image: MetadataImage
    let nodeID: NodeID
    let staticConfigs: [String: String]

    func plan(for source: [SourceTopic]) -> Plan {
        var plan = Plan()
        let listed = Dictionary(source.map { ($0.name, $0) }) { first, _ in first }
        let own = MirroredTopics(image).all(of: link)
        for known in own where known.isFetched {
            let name = known.topic.name
            guard let theirs = listed[name] else { continue }
            if let reason = Self.divergence(of: known, from: theirs) {
                plan.failures.append((known, TopicFailure(.recreated, reason, hasRemedy: false)))
                continue
            }
            if theirs.partitionCount > known.topic.partitions.count {
                plan.growths.append(.init(topic: name, count: Int32(theirs.partitionCount)))
            }
        }
        plan.returned = own.filter { known in
            guard case .failed(let failure) = known.mirror.state,
                listed[known.topic.name]?.id == known.mirror.sourceTopicID
            else { return false }
            return failure.cause == .recreated
        }
        let names = Set(own.map(\.topic.name))
        for topic in source where !names.contains(topic.name) && selects(topic.name) {
            if image.topic(topic.name) == nil {
                plan.new.append(topic)
            } else {
                plan.conflicts.append(topic.name)
            }
        }
        return plan
    }

    private func selects(_ name: String) -> Bool {
        link.topics.selects(topic: name) && !image.links.hasReleased(name, from: link)
    }

    /// A lower partition count is not a divergence: a broker of the source may have old metadata.
    static func divergence(of ours: MirroredTopic, from theirs: SourceTopic) -> String? {
        let id = ours.mirror.sourceTopicID
        guard id != .zero, theirs.id != .zero, id != theirs.id else { return nil }
        return "the source's topic was deleted and created again: its id is \(theirs.id), not \(id)"
    }

    /// The values to set on a topic that has these overrides, and the source's that are not copied.
    func changes(
        toFollow source: [SourceConfig],
        from overrides: [String: String]
    ) -> (values: [(key: String, value: String)], skipped: [SkippedConfig]) {
        let lookup = ConfigurationLookup(
            topic: overrides,
            on: nodeID,
            in: image,
            staticBroker: staticConfigs
        )
        var (values, skipped): ([(key: String, value: String)], [SkippedConfig]) = ([], [])
        for config in source.sorted(by: { $0.key < $1.key }) {
            func skip(_ reason: String) {
                skipped.append(SkippedConfig(key: config.key, value: config.value, reason: reason))
            }
            guard let key = TopicConfigurationKey.named(config.key),
                !Self.localKeys.contains(key.name)
            else {
                let isLocal = Self.localKeys.contains(config.key)
                let reason = isLocal ? "each cluster sets its own" : "unknown here"
                if config.isOverride { skip(reason) }
                continue
            }
            if key.name == TopicConfigurationKey.uncleanElections {
                if config.value != key.defaultValue { skip("elections stay clean here") }
                continue
            }
            do {
                let value = try key.validated(Self.inKafkaTerms(config), at: image.featureLevel)
                let current =
                    Self.pinnedKeys.contains(key.name)
                    ? overrides[key.name] : lookup.layers(of: key).first?.value
                if value != current { values.append((key.name, value)) }
            } catch {
                if config.value != key.defaultValue { skip(error.message) }
            }
        }
        return (values, skipped)
    }

    func skipped(of source: [SourceConfig]) -> [SkippedConfig] {
        changes(toFollow: source, from: [:]).skipped
    }

    private static func inKafkaTerms(_ config: SourceConfig) -> String {
        if config.value == "-1", unlimitedKeys.contains(config.key) { return "\(Int64.max)" }
        return config.value == "none" && config.key == "cleanup.policy" ? "" : config.value
    }

    /// Refuses a topic whose retention is not known: this cluster's default could expire its records.
    func mirror(
        of topic: SourceTopic,
        configs: [SourceConfig],
        id: KafkaUUID
    ) throws(LinkError) -> LinkCommand.NewMirror {
        let values = changes(toFollow: configs, from: [:]).values
        for key in ["cleanup.policy", "retention.ms"]
        where !values.contains(where: { $0.key == key }) {
            throw LinkError("the source gives no \(key) that this cluster accepts")
        }
        let creation = MetadataCommand.TopicCreation(
            id: id,
            name: topic.name,
            partitions: Int32(topic.partitionCount),
            configs: values.map { .init($0.key, $0.value) }
        )
        return .init(creation, sourceTopicID: topic.id, sourceEpoch: topic.highestEpoch)
    }
}
