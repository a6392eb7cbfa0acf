import ClusterMetadata

/// How the swarm's operator changes a topic key or a group key, away from its value and back.
///
/// The operator draws from the product's own lists of keys, and a test requires an entry for each.
enum KeyChange: Sendable {
    /// The key gets this value for a round, together with the settings that the value requires.
    case value(String, needs: SwarmFeature? = nil, with: [SwarmPlan.Config] = [])
    /// The change belongs to a feature, as those do that delete records.
    case by(SwarmFeature)
    case never(reason: String)

    private static func ofTiering(_ value: String, with: [SwarmPlan.Config] = []) -> Self {
        .value(value, needs: .tiering, with: with)
    }

    private static func ofCodec(_ codec: String) -> Self {
        .value("2", with: [("compression.type", codec)])
    }

    /// A value that a run's topics have already is unset instead.
    ///
    /// Local limits and lags are below the retention that `shorten-retention` sets.
    static let ofTopics: [String: Self] = [
        "cleanup.policy": .by(.enableCompaction),
        "compression.gzip.level": ofCodec("gzip"),
        "compression.lz4.level": ofCodec("lz4"),
        "compression.type": .value("snappy"),
        "compression.zstd.level": ofCodec("zstd"),
        "confluent.key.schema.validation": .value("true", needs: .schemas),
        "confluent.key.subject.name.strategy": .value(recordNames, needs: .schemas),
        "confluent.schema.validation.context.name": .value(".other", needs: .schemas),
        "confluent.value.schema.validation": .value("true", needs: .schemas),
        "confluent.value.subject.name.strategy": .value(recordNames, needs: .schemas),
        "delete.retention.ms": .value("172800000"),
        ConfigurationKey.acceptsDeadLetters: .value("true", needs: .queue),
        "file.delete.delay.ms": .value("60000"),
        "flush.messages": .value("1"),
        "flush.ms": .value("1"),
        "follower.replication.throttled.replicas": .value("*"),
        "iceberg.mode": .by(.table),
        "iceberg.retention.ms": .value("15552000000", needs: .table),
        "iceberg.target.lag.ms": .value("3000", needs: .table),
        "index.interval.bytes": .value("1"),
        "internal.segment.bytes": .value("512"),
        "leader.replication.throttled.replicas": .value("*"),
        "local.retention.bytes": ofTiering("1"),
        "local.retention.ms": ofTiering("5"),
        "max.compaction.lag.ms": .value("150"),
        "max.message.bytes": .value("300"),
        "message.timestamp.after.max.ms": .value("3600000"),
        "message.timestamp.before.max.ms": .value("3600000"),
        "message.timestamp.type": .value("LogAppendTime"),
        "min.cleanable.dirty.ratio": .value("0.01"),
        "min.compaction.lag.ms": .value("100"),
        ConfigurationKey.minInSyncReplicas: .value("3"),
        "preallocate": .value("true"),
        "preferred.leader.rack": .value("a", needs: .bucketReplication),
        "remote.copy.lag.bytes": ofTiering("1", with: [("remote.copy.lag.ms", "-1")]),
        "remote.copy.lag.ms": ofTiering("5"),
        "remote.log.copy.disable": ofTiering(
            "true",
            with: [("local.retention.bytes", "-2"), ("local.retention.ms", "-2")]
        ),
        "remote.log.delete.on.disable": .by(.endTiering),
        "remote.storage.enable": .by(.endTiering),
        "replication.path": .by(.bucketReplication),
        "retention.bytes": .by(.shortenRetention),
        "retention.ms": .by(.shortenRetention),
        SchemasTopic.key: .never(reason: "only the registry sets it, and only on its own topic"),
        "segment.bytes": .value("1024"),
        "segment.index.bytes": .value("24"),
        "segment.jitter.ms": .value("100"),
        "segment.ms": .value("200"),
        ConfigurationKey.uncleanElections: .value("true"),
        "undo.enable": .value("false"),
        "write.caching": .value("true"),
    ]

    private static let recordNames = "io.confluent.kafka.serializers.subject.RecordNameStrategy"

    /// A key applies to the group of its protocol, and a run without that group leaves it out.
    static let ofGroups: [String: Self] = [
        "consumer.assignment.interval.ms": .value("500"),
        "consumer.heartbeat.interval.ms": .value("300"),
        "consumer.session.timeout.ms": .value(
            "4000",
            with: [("consumer.heartbeat.interval.ms", "400")]
        ),
        SwarmPlan.copiesLettersKey: .value("false"),
        "errors.deadletterqueue.topic.name": .value(SwarmPlan.otherDeadLetters),
        "share.assignment.interval.ms": .value("200"),
        "share.auto.offset.reset": .value("by_duration:P90D"),
        "share.delivery.count.limit": .value("2"),
        "share.delivery.delay.ms": .value("300"),
        "share.delivery.time.header": .value("due"),
        "share.heartbeat.interval.ms": .value("300"),
        SwarmPlan.isolationKey: .value("read_uncommitted"),
        "share.ordering": .value("key"),
        "share.partition.max.record.locks": .value("100"),
        "share.record.lock.duration.ms": .value("300"),
        "share.renew.acknowledge.enable": .value("false"),
        "share.retention.extension.ms": .value("15552000000"),
        "share.retry.backoff.max.ms": .value("200", with: [("share.retry.backoff.ms", "100")]),
        "share.retry.backoff.ms": .value("50"),
        "share.session.timeout.ms": .value("4000"),
        "streams.acceptable.recovery.lag": .value("0"),
        "streams.assignment.interval.ms": .value("500"),
        "streams.assignor.name": .never(reason: "it has only one value"),
        "streams.heartbeat.interval.ms": .value("300"),
        "streams.initial.rebalance.delay.ms": .value("600"),
        "streams.num.standby.replicas": .value("2"),
        "streams.num.warmup.replicas": .value("0"),
        "streams.rack.aware.assignment.tags": .value("zone"),
        "streams.session.timeout.ms": .value("4000"),
        "streams.task.offset.interval.ms": .value("15000"),
    ]
}
