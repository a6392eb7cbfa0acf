import KafkaProtocol
import ServerDefaults

/// Every topic key of Kafka 4.4 is in ``ConfigurationKey/all``, under Kafka's name.
package typealias TopicConfigurationKey = ConfigurationKey

/// A configuration key: its meaning, its values and its default.
package struct ConfigurationKey: Sendable {
    /// Which of the values that Kafka accepts are accepted here.
    enum Support: Sendable {
        case full
        /// Values other than the default need the level: older nodes would ignore them.
        case since(FeatureLevel)
        /// A list that holds the value needs the level.
        case listing(String, since: FeatureLevel)
        /// Every value is stored and described, and changes nothing.
        case noEffect(reason: String)
        /// Only the default is accepted, because the broker does not implement the other values.
        case onlyDefault(remedy: String)
    }

    package let name: String
    package let type: ConfigurationValueType
    package let defaultValue: String
    /// The broker-wide key that sets the default of all topics, where there is one.
    package let brokerKey: String?
    package let documentation: String
    private let support: Support

    init(
        _ name: String,
        _ type: ConfigurationValueType,
        _ defaultValue: String,
        broker brokerKey: String? = nil,
        support: Support = .full,
        _ documentation: String
    ) {
        self.name = name
        self.type = type
        self.defaultValue = defaultValue
        self.brokerKey = brokerKey
        self.support = support
        if case .noEffect(let reason) = support {
            self.documentation = "\(documentation) Has no effect: \(reason)."
        } else {
            self.documentation = documentation
        }
    }

    /// Why no value of the key changes anything here; `nil` if the key has an effect.
    package var reasonForNoEffect: String? {
        if case .noEffect(let reason) = support { reason } else { nil }
    }

    package static let minInSyncReplicas = "min.insync.replicas"
    package static let uncleanElections = "unclean.leader.election.enable"
    package static let acceptsDeadLetters = "errors.deadletterqueue.group.enable"

    package static func named(_ name: String) -> TopicConfigurationKey? { byName[name] }

    private static let byName = Dictionary(uniqueKeysWithValues: all.map { ($0.name, $0) })

    /// A key that the broker's own code names.
    static func known(_ name: String) -> TopicConfigurationKey {
        guard let key = named(name) else { preconditionFailure("there is no key \(name)") }
        return key
    }

    /// The keys described for a topic with these overrides.
    ///
    /// A key that Kafka 4.3 does not describe is listed only where it is set, or inherited as `path`.
    package static func listed(
        for overrides: [String: String],
        path: ReplicationPath = .direct
    ) -> [TopicConfigurationKey] {
        all.filter {
            !($0.name.hasPrefix("internal.") || $0.name.hasPrefix("confluent.")
                || $0.name == acceptsDeadLetters || $0.name == SchemasTopic.key
                || $0.name == TopicWriteCaching.key || $0.name == UndoState.enableKey
                || $0.name == PreferredRack.key || $0.name.hasPrefix(TableSettings.keyPrefix)
                || $0.name == ReplicationPath.key && path == .direct)
                || overrides[$0.name] != nil
        }
    }

    /// The longest string the protocol can carry.
    private static let maxValueBytes = Int(Int16.max)

    /// The form in which a value is stored.
    ///
    /// - Throws: `INVALID_CONFIG` if the value is malformed or cannot be honoured at this level.
    package func validated(_ text: String, at level: FeatureLevel) throws(MetadataError) -> String {
        guard text.utf8.count <= Self.maxValueBytes else {
            throw .init(
                .invalidConfig,
                "\(name) has at most \(Self.maxValueBytes) bytes, not \(text.utf8.count)"
            )
        }
        guard let value = type.canonical(text) else {
            throw .init(.invalidConfig, "\(name) is \(text.quotedInput); expected \(type.allowed)")
        }
        switch support {
        case .since(let needed) where level < needed && value != defaultValue:
            throw .init(.invalidConfig, "\(name)=\(value)", needs: needed, at: level)
        case .listing(let gated, let needed)
        where level < needed && ConfigurationValueType.elements(of: value).contains(gated):
            throw .init(.invalidConfig, "\(name)=\(value)", needs: needed, at: level)
        case .onlyDefault(let remedy) where value != defaultValue:
            throw .init(.invalidConfig, "\(name) would not be enforced; \(remedy)")
        default: return value
        }
    }
}

extension MetadataError {
    /// Refuses a configuration that the cluster's feature level does not allow yet.
    package init(_ code: ErrorCode, _ subject: String, needs: FeatureLevel, at level: FeatureLevel)
    {
        self.init(
            code,
            "\(subject) needs level \(needs) of the feature \(FeatureLevel.featureName),"
                + " and the cluster is at \(level); upgrade every node and do not hold the"
                + " level back with feature.level.max"
        )
    }
}

extension ConfigurationKey {
    private static let positiveLong: ConfigurationValueType = .long(0...Int64.max)

    /// Sorted by name.
    package static let all: [TopicConfigurationKey] = [
        .init(
            "cleanup.policy",
            .list(["delete", "compact"]),
            "delete",
            broker: "log.cleanup.policy",
            support: .listing("compact", since: .level2),
            "What happens to old data: 'delete' applies retention, 'compact' keeps the last record"
                + " of each key, an empty list keeps it all."
        ),
        .init(
            "compression.gzip.level",
            .int(-1...9, except: 0),
            String(Defaults.gzipLevel),
            broker: "compression.gzip.level",
            "Level used when compression.type is gzip."
        ),
        .init(
            "compression.lz4.level",
            .int(1...17),
            String(Defaults.lz4Level),
            broker: "compression.lz4.level",
            "Level used when compression.type is lz4."
        ),
        .init(
            "compression.type",
            .choice(["uncompressed", "zstd", "lz4", "snappy", "gzip", "producer"]),
            "producer",
            broker: "compression.type",
            support: .since(.level2),
            "The codec of stored batches; 'producer' keeps each batch as it was sent."
        ),
        .init(
            "compression.zstd.level",
            .int(-131_072...22),
            String(Defaults.zstdLevel),
            broker: "compression.zstd.level",
            "Level used when compression.type is zstd."
        ),
        SchemaValidation.keyKeys.validation, SchemaValidation.keyKeys.strategy,
        SchemaValidation.contextKey,
        SchemaValidation.valueKeys.validation, SchemaValidation.valueKeys.strategy,
        .init(
            "delete.retention.ms",
            positiveLong,
            String(Defaults.cleanerDeleteRetentionMs),
            broker: "log.cleaner.delete.retention.ms",
            "How long a compacted topic keeps the markers of deleted keys."
        ),
        .init(
            acceptsDeadLetters,
            .boolean,
            "false",
            support: .since(.level3),
            "Whether share groups may write their dead letters to the topic."
        ),
        .init(
            "file.delete.delay.ms",
            positiveLong,
            "0",
            broker: "log.segment.delete.delay.ms",
            support: .noEffect(reason: "a segment is deleted at once, and open reads finish"),
            "How long a removed segment stays on disk."
        ),
        .init(
            "flush.messages",
            .long(1...Int64.max),
            "9223372036854775807",
            broker: "log.flush.interval.messages",
            "Below 1000000 it turns write.caching off, so that every acknowledged record is synced."
        ),
        .init(
            "flush.ms",
            positiveLong,
            "9223372036854775807",
            broker: "log.flush.interval.ms",
            "Below 5000 it turns write.caching off, so that every acknowledged record is synced."
        ),
        .init(
            "follower.replication.throttled.replicas",
            .replicaList,
            "",
            "New replicas that follower.replication.throttled.rate applies to."
        ),
        TableSettings.modeKey, TableSettings.retentionKey, TableSettings.lagKey,
        .init(
            "index.interval.bytes",
            .int(0...Int64(Int32.max)),
            String(Defaults.logIndexIntervalBytes),
            broker: "log.index.interval.bytes",
            "Bytes of log between two offset index entries."
        ),
        .init(
            "internal.segment.bytes",
            .int(14...Int64(Int32.max)),
            "",
            support: .since(.level2),
            "Overrides segment.bytes; test suites written for Kafka set it to get small segments."
        ),
        .init(
            "leader.replication.throttled.replicas",
            .replicaList,
            "",
            "Replicas that leader.replication.throttled.rate applies to while they lead."
        ),
        .init(
            "local.retention.bytes",
            .long(-2...Int64.max),
            "-2",
            broker: "log.local.retention.bytes",
            "Bytes kept on the local disk when object storage holds the rest; -2: retention.bytes."
        ),
        .init(
            "local.retention.ms",
            .long(-2...Int64.max),
            "-2",
            broker: "log.local.retention.ms",
            "Time kept on the local disk when object storage holds the rest; -2: retention.ms."
        ),
        .init(
            "max.compaction.lag.ms",
            .long(1...Int64.max),
            "9223372036854775807",
            broker: "log.cleaner.max.compaction.lag.ms",
            "The longest a record may stay uncompacted."
        ),
        .init(
            "max.message.bytes",
            .int(0...Int64(Int32.max)),
            String(Defaults.messageMaxBytes),
            broker: "message.max.bytes",
            "The largest batch a producer may send, in bytes."
        ),
        .init(
            "message.timestamp.after.max.ms",
            positiveLong,
            "9223372036854775807",
            broker: "log.message.timestamp.after.max.ms",
            "How far a record's timestamp may lie in the future."
        ),
        .init(
            "message.timestamp.before.max.ms",
            positiveLong,
            "9223372036854775807",
            broker: "log.message.timestamp.before.max.ms",
            "How far a record's timestamp may lie in the past."
        ),
        .init(
            "message.timestamp.type",
            .choice(["CreateTime", "LogAppendTime"]),
            "CreateTime",
            broker: "log.message.timestamp.type",
            "Whose clock stamps a record."
        ),
        .init(
            "min.cleanable.dirty.ratio",
            .ratio,
            String(Defaults.cleanerMinCleanableRatio),
            broker: "log.cleaner.min.cleanable.ratio",
            "The share of uncompacted bytes at which compaction starts."
        ),
        .init(
            "min.compaction.lag.ms",
            positiveLong,
            "0",
            broker: "log.cleaner.min.compaction.lag.ms",
            "The shortest a record stays uncompacted."
        ),
        .init(
            minInSyncReplicas,
            .int(1...Int64(Int32.max)),
            "1",
            broker: minInSyncReplicas,
            "Replicas that must have a batch before acks=all is acknowledged; a majority is always required."
        ),
        .init(
            "preallocate",
            .boolean,
            "false",
            broker: "log.preallocate",
            support: .noEffect(reason: "segments are written in large pieces"),
            "Whether segment files are allocated in advance."
        ),
        .init(
            PreferredRack.key,
            .text,
            "",
            support: .since(.level5),
            "The rack whose replicas lead the partitions whenever they can; empty: none."
        ),
        .init(
            "remote.copy.lag.bytes",
            .long(-1...Int64.max),
            "-1",
            broker: "log.remote.copy.lag.bytes",
            support: .since(.level4),
            "Newer bytes at which a segment is uploaded before remote.copy.lag.ms has passed;"
                + " -1: local.retention.bytes."
        ),
        .init(
            "remote.copy.lag.ms",
            .long(-1...Int64.max),
            "0",
            broker: "log.remote.copy.lag.ms",
            support: .since(.level4),
            "The age at which a segment is uploaded, unless a recovery point needs it earlier;"
                + " 0: no delay; -1: local.retention.ms."
        ),
        .init(
            "remote.log.copy.disable",
            .boolean,
            "false",
            "Stops uploading; what object storage holds stays readable."
        ),
        .init(
            "remote.log.delete.on.disable",
            .boolean,
            "false",
            "Deletes what only object storage holds once the topic has remote.storage.enable=false."
        ),
        .init(
            "remote.storage.enable",
            .boolean,
            "false",
            broker: "log.remote.storage.enable",
            support: .since(.level2),
            "Whether records are uploaded to object storage; needs object.store.url."
        ),
        .init(
            ReplicationPath.key,
            .choice(ReplicationPath.allCases.map(\.rawValue)),
            ReplicationPath.direct.rawValue,
            broker: ReplicationPath.defaultKey,
            support: .since(.level5),
            "How records reach the replicas in other racks: 'bucket' sends them through the object"
                + " store, which takes about 400 ms; needs broker.rack and object.store.url."
        ),
        .init(
            "retention.bytes",
            .long(Int64.min...Int64.max),
            "-1",
            broker: "log.retention.bytes",
            "The size at which a partition's oldest segments are deleted; negative: no limit."
        ),
        .init(
            "retention.ms",
            .long(-1...Int64.max),
            String(Defaults.retentionMs),
            broker: "log.retention.ms",
            "The age at which a segment is deleted; -1: never."
        ),
        .init(
            SchemasTopic.key,
            .boolean,
            "false",
            support: .since(.level3),
            "Whether _schemas belongs to the schema registry, which sets this itself."
        ),
        .init(
            "segment.bytes",
            .int(14...Int64(Int32.max)),
            String(Defaults.logSegmentBytes),
            broker: "log.segment.bytes",
            "The size at which a segment is closed and the next begun."
        ),
        .init(
            "segment.index.bytes",
            .int(4...Int64(Int32.max)),
            "10485760",
            broker: "log.index.size.max.bytes",
            "The largest size of a segment's index."
        ),
        .init(
            "segment.jitter.ms",
            positiveLong,
            "0",
            broker: "log.roll.jitter.ms",
            support: .noEffect(reason: "each segment closes after segment.ms"),
            "Random time taken off segment.ms, so that not all segments close at once."
        ),
        .init(
            "segment.ms",
            .long(1...Int64.max),
            String(Defaults.rollMs),
            broker: "log.roll.ms",
            "The age at which a segment is closed even if it is not full."
        ),
        .init(
            uncleanElections,
            .boolean,
            "false",
            broker: uncleanElections,
            support: .noEffect(reason: "elections stay clean, unless an operator requests another"),
            "Whether a replica that may lack acknowledged records is elected automatically."
        ),
        .init(
            UndoState.enableKey,
            .boolean,
            "true",
            support: .since(.level5),
            "Whether deleting the topic or its records can be undone for undo.retention.ms."
        ),
        .init(
            TopicWriteCaching.key,
            .boolean,
            "false",
            support: .since(.level4),
            "Whether records are acknowledged before they are synced. A crash or power cut of a"
                + " majority of the machines can then lose those of the last 5 seconds."
        ),
    ]
}
