import Platform

/// Default values that both the configuration and the node need, outside of the option structs.
package enum Defaults {
    package static let dataDirectory = "./data"
    package static let nodeID = 1
    package static let undoRetentionMs: Milliseconds = 86_400_000
    package static let cleanerBackoffMs: Milliseconds = 15_000

    package static let messageMaxBytes = 1_048_588
    package static let gzipLevel = -1
    package static let lz4Level = 9
    package static let zstdLevel = 3
    package static let cleanerDeleteRetentionMs: Milliseconds = 86_400_000
    package static let logIndexIntervalBytes = 4096
    package static let cleanerMinCleanableRatio = 0.5
    package static let retentionMs: Milliseconds = 168 * 3_600_000
    package static let logSegmentBytes = 1 << 30
    package static let rollMs: Milliseconds = 168 * 3_600_000

    package static let shareGroupMaxSize = 200
    package static let streamsMaxStandbyReplicas = 2
    package static let streamsInitialRebalanceDelayMs: Milliseconds = 3_000
}
