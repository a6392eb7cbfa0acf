import Platform

/// The broker's settings that the configuration sets directly, with their defaults.
package struct BrokerOptions: Sendable {
    package var memoryBytes = 1 << 30

    // Connections and fetches.
    package var maxConnections = 10_000
    package var maxIdleMilliseconds: Milliseconds = 600_000
    package var fetchSessionSlots = 1_000
    package var fetchMaxBytes = 57_671_680
    package var maxShareSessions = 2_000

    // Topics.
    package var autoCreateTopics = true
    package var defaultPartitions: Int32 = 1
    package var offsetsPartitions: Int32 = 50
    package var transactionPartitions: Int32 = 50

    /// How long a write may take before the disk of a cluster's node counts as failed.
    package var diskTimeoutMilliseconds: Milliseconds = 20_000

    // Log maintenance.
    package var retentionCheckMilliseconds: Milliseconds = 300_000
    /// For repairs, compaction and scrubbing together.
    package var backgroundBytesPerSecond = 64 << 20
    /// The time between the starts of two passes of the scrubber; 0 turns it off.
    package var scrubIntervalMilliseconds: Milliseconds = 604_800_000

    // Idempotent producers.
    package var producerExpirationMilliseconds: Milliseconds = 86_400_000
    package var producerCheckMilliseconds: Milliseconds?
    package var producerEvictionIdleMilliseconds: Milliseconds = 900_000

    // Metrics.
    package var maxMetricSeries = 50_000
    package var maxClientMetricSeries = 10_000
    package var telemetryMaxBytes = 1 << 20

    package init() {}
}

/// The configurable limits of one client connection.
package struct ConnectionOptions: Sendable {
    package var maxRequestBytes = 104_857_600
    package var maxInFlightRequests = 256

    package init() {}
}

/// The settings of links to other clusters.
package struct LinkOptions: Sendable {
    package var credentialsDirectory: String?
    /// The time between two synchronizations of a source's topics, rules and group offsets.
    package var syncIntervalMilliseconds: Milliseconds = 5_000

    package init() {}
}
