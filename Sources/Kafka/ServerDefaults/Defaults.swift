/// The default values that the configuration shares with the parts that it configures.
package enum Defaults {
    package static let requestMaxBytes = 104_857_600
    package static let connectionMaxInFlightRequests = 256
    package static let dataDirectory = "./data"
    package static let nodeID = 1
    package static let autoCreateTopics = true
    package static let numPartitions = 1
    package static let offsetsTopicPartitions = 50
    package static let transactionTopicPartitions = 50
    package static let memoryBytes = 1 << 30
    package static let maxConnections = 10_000
    package static let logBackgroundBytesPerSecond = 64 << 20
    package static let connectionsMaxIdleMs = 600_000
    package static let logRetentionCheckMs = 300_000
    package static let undoRetentionMs = 86_400_000
    package static let logScrubIntervalMs = 604_800_000
    package static let producerIDExpirationMs = 86_400_000
    package static let producerIDEvictionIdleMs = 900_000
    package static let metricsMaxSeries = 50_000
    package static let metricsMaxClientSeries = 10_000
    package static let telemetryMaxBytes = 1 << 20
    package static let linkSyncIntervalMs = 5_000
    package static let fetchSessionCacheSlots = 1_000
    package static let fetchMaxBytes = 57_671_680
    package static let cleanerBackoffMs = 15_000

    package static let groupInitialRebalanceDelayMs = 3_000
    package static let groupMinSessionTimeoutMs = 6_000
    package static let groupMaxSessionTimeoutMs = 1_800_000
    package static let offsetMetadataMaxBytes = 4096
    package static let offsetsRetentionMs = 10_080 * 60_000
    package static let offsetsRetentionCheckMs = 600_000

    package static let transactionMaxTimeoutMs = 900_000
    package static let transactionalIDExpirationMs = 604_800_000
    package static let transactionalIDCheckMs = 3_600_000
    package static let transactionMaxHoldMs = 100
    package static let transactionMaxIDs = 100_000
    package static let transactionMaxOpen = 10_000
    package static let transactionMaxPartitions = 10_000

    package static let messageMaxBytes = 1_048_588
    package static let gzipLevel = -1
    package static let lz4Level = 9
    package static let zstdLevel = 3
    package static let cleanerDeleteRetentionMs = 86_400_000
    package static let logIndexIntervalBytes = 4096
    package static let cleanerMinCleanableRatio = 0.5
    package static let retentionMs = 168 * 3_600_000
    package static let logSegmentBytes = 1 << 30
    package static let rollMs = 168 * 3_600_000

    package static let shareGroupMaxSize = 200
    package static let maxShareSessions = 2_000
    package static let streamsMaxStandbyReplicas = 2
    package static let streamsInitialRebalanceDelayMs = 3_000
}
