import Platform

/// The codec of a topic's stored batches: `compression.type` with that codec's level.
package enum TopicCompression: Sendable, Equatable {
    /// Each batch keeps the codec its producer chose.
    case producer
    case uncompressed
    /// The level -1 is zlib's default.
    case gzip(level: Int32)
    case snappy
    case lz4(level: Int32)
    case zstd(level: Int32)
}

/// The settings of a topic whose `cleanup.policy` has `compact`.
package struct TopicCompaction: Sendable, Equatable {
    package var minDirtyRatio: Double
    package var minLagMilliseconds: Milliseconds
    package var maxLagMilliseconds: Milliseconds
    package var deleteRetentionMilliseconds: Milliseconds
    /// Whether the policy has `delete` too.
    package var alsoDeletes: Bool
}

/// The limits by which one node trims its follower replicas; -1 means no limit.
package struct OwnRetention: Sendable, Equatable {
    package let milliseconds: Milliseconds
    package let bytes: Int64
}

/// A topic's configuration after merging its overrides, the broker's settings and the defaults.
package struct EffectiveTopicConfiguration: Sendable, Equatable {
    package var retentionMilliseconds: Milliseconds
    package var retentionBytes: Int64
    /// Set where this node's own limits keep less than the cluster's.
    package var ownRetention: OwnRetention?
    package var segmentBytes: Int
    package var segmentMilliseconds: Milliseconds
    package var indexIntervalBytes: Int
    package var maxMessageBytes: Int
    package var usesLogAppendTime: Bool
    package var timestampBeforeMaxMilliseconds: Milliseconds
    package var timestampAfterMaxMilliseconds: Milliseconds
    package var indexBytes: Int
    package var minInSyncReplicas: Int
    package var compression: TopicCompression
    /// `nil` unless the topic is compacted.
    package var compaction: TopicCompaction?
    package var tiering: TopicTiering
    /// ``TieringEndRules/tieringEnd(of:)``; set only where the topic is known.
    package var tieringEnd: RetentionLimits?
    package var acceptsDeadLetters: Bool
    package var writeCaching: TopicWriteCaching
    /// Set only by ``TopicConfigurationResolver``, which knows the topic.
    package var replicationPath = ReplicationPath.direct
    package var schemaValidation: SchemaValidation?
    /// Only the schema registry appends.
    package var holdsSchemas = false
    /// `nil` unless the topic is or was a mirror; not set by a configuration key.
    package var mirror: MirrorConfiguration?
    /// Not set by a configuration key.
    package var undo = UndoConfiguration()

    /// Whether records are acknowledged unsynced; a mirror's are not, since positions rely on them.
    package var cachesWrites: Bool { writeCaching == .on && !mirror.isUnpromoted }

    package init(_ lookup: (TopicConfigurationKey) -> String) {
        func long(_ key: TopicConfigurationKey) -> Int64 { Int64(lookup(key)) ?? -1 }
        func duration(_ key: TopicConfigurationKey) -> Milliseconds { Milliseconds(long(key)) }
        let policies = lookup(Keys.cleanupPolicy).split(separator: ",")
        let deletes = policies.contains("delete")
        if policies.contains("compact") {
            compaction = TopicCompaction(
                minDirtyRatio: Double(lookup(Keys.minDirtyRatio)) ?? 1,
                minLagMilliseconds: duration(Keys.minCompactionLag),
                maxLagMilliseconds: duration(Keys.maxCompactionLag),
                deleteRetentionMilliseconds: duration(Keys.deleteRetention),
                alsoDeletes: deletes
            )
        }
        // The active segment is not compacted, so it must close within the longest lag.
        let maxLag = compaction?.maxLagMilliseconds ?? .max
        retentionMilliseconds = deletes ? duration(Keys.retentionMilliseconds) : -1
        retentionBytes = deletes ? long(Keys.retentionBytes) : -1
        segmentBytes = Int(lookup(Keys.internalSegmentBytes)) ?? Int(long(Keys.segmentBytes))
        segmentMilliseconds = min(duration(Keys.segmentMilliseconds), maxLag)
        indexIntervalBytes = Int(long(Keys.indexIntervalBytes))
        maxMessageBytes = Int(long(Keys.maxMessageBytes))
        usesLogAppendTime = lookup(Keys.timestampType) == "LogAppendTime"
        timestampBeforeMaxMilliseconds = duration(Keys.timestampBeforeMax)
        timestampAfterMaxMilliseconds = duration(Keys.timestampAfterMax)
        indexBytes = Int(long(Keys.indexBytes))
        minInSyncReplicas = Int(long(Keys.minInSyncReplicas))
        tiering = TopicTiering(lookup)
        schemaValidation = SchemaValidation(lookup)
        acceptsDeadLetters = lookup(Keys.acceptsDeadLetters) == "true"
        writeCaching = TopicWriteCaching { lookup(.known($0)) }
        compression =
            switch lookup(Keys.compressionType) {
            case "uncompressed": .uncompressed
            case "gzip": .gzip(level: Int32(clamping: long(Keys.gzipLevel)))
            case "snappy": .snappy
            case "lz4": .lz4(level: Int32(clamping: long(Keys.lz4Level)))
            case "zstd": .zstd(level: Int32(clamping: long(Keys.zstdLevel)))
            default: .producer
            }
    }

    /// Makes one node's configuration safe for a leader, whose deletions reach the cluster.
    ///
    /// The node may keep more than the cluster, and choose how dirty a log gets before it is compacted.
    mutating func restrict(to cluster: Self) {
        let own = OwnRetention(milliseconds: retentionMilliseconds, bytes: retentionBytes)
        retentionMilliseconds = RetentionLimits.higher(
            own.milliseconds,
            cluster.retentionMilliseconds
        )
        retentionBytes = RetentionLimits.higher(own.bytes, cluster.retentionBytes)
        if cluster.compaction?.alsoDeletes != false,
            max(-1, own.milliseconds) != retentionMilliseconds
                || max(-1, own.bytes) != retentionBytes
        {
            ownRetention = own
        }
        #if CHRONIK_PLANT
        if PlantedMistake.inForce == .ownPolicyCompacts, compaction != nil { return }
        #endif
        let ratio = compaction?.minDirtyRatio
        compaction = cluster.compaction
        if let ratio { compaction?.minDirtyRatio = ratio }
        segmentMilliseconds = min(segmentMilliseconds, compaction?.maxLagMilliseconds ?? .max)
    }

    /// The keys are looked up once, because a topic's configuration is recomputed on every change.
    private enum Keys {
        static let cleanupPolicy = key("cleanup.policy")
        static let minDirtyRatio = key("min.cleanable.dirty.ratio")
        static let minCompactionLag = key("min.compaction.lag.ms")
        static let maxCompactionLag = key("max.compaction.lag.ms")
        static let deleteRetention = key("delete.retention.ms")
        static let retentionMilliseconds = key("retention.ms")
        static let retentionBytes = key("retention.bytes")
        static let segmentBytes = key("segment.bytes")
        static let segmentMilliseconds = key("segment.ms")
        static let indexIntervalBytes = key("index.interval.bytes")
        static let maxMessageBytes = key("max.message.bytes")
        static let timestampType = key("message.timestamp.type")
        static let timestampBeforeMax = key("message.timestamp.before.max.ms")
        static let timestampAfterMax = key("message.timestamp.after.max.ms")
        static let indexBytes = key("segment.index.bytes")
        static let minInSyncReplicas = key(TopicConfigurationKey.minInSyncReplicas)
        static let internalSegmentBytes = key("internal.segment.bytes")
        static let compressionType = key("compression.type")
        static let acceptsDeadLetters = key(TopicConfigurationKey.acceptsDeadLetters)
        static let gzipLevel = key("compression.gzip.level")
        static let lz4Level = key("compression.lz4.level")
        static let zstdLevel = key("compression.zstd.level")

        private static func key(_ name: String) -> TopicConfigurationKey { .known(name) }
    }
}
