import Platform
import ServerDefaults

/// How a node cleans compacted partitions.
package struct CleanerSettings: Sendable {
    /// Time between two checks for partitions to compact.
    package var backoffMilliseconds = Defaults.cleanerBackoffMs
    /// Memory for key maps; each event loop gets an equal share.
    package var keyMapBytes = 128 << 20

    package init() {}
}

/// The metrics of a node's cleaners.
package struct CleanerMetrics: Sendable {
    package let passes: Counter
    package let failures: Counter
    package let supersededRecords: Counter
    package let droppedTombstones: Counter
    package let abortedRecords: Counter
    package let droppedMarkers: Counter
    package let ioBytes: Counter
    package let downloadedBytes: Counter
    package let refusedFetches: Counter
    package let pendingPartitions: Gauge

    package init(in registry: MetricsRegistry) {
        passes = registry.counter("chronik_cleaner_passes_total", "Cleaning passes that finished.")
        failures = registry.counter(
            "chronik_cleaner_failures_total",
            "Cleaning passes and downloads that ended in an error."
        )
        supersededRecords = registry.counter(
            "chronik_cleaner_superseded_records_total",
            "Records removed because their key has a later record."
        )
        droppedTombstones = registry.counter(
            "chronik_cleaner_dropped_tombstones_total",
            "Tombstones removed after delete.retention.ms."
        )
        abortedRecords = registry.counter(
            "chronik_cleaner_aborted_records_total",
            "Records removed because their transaction was aborted."
        )
        droppedMarkers = registry.counter(
            "chronik_cleaner_dropped_markers_total",
            "Transaction markers removed after their records and delete.retention.ms."
        )
        ioBytes = registry.counter(
            "chronik_cleaner_io_bytes_total",
            "Bytes of segments that the cleaner has read and written."
        )
        downloadedBytes = registry.counter(
            "chronik_cleaner_downloaded_bytes_total",
            "Bytes that compacted replicas have downloaded from the object store to be whole."
        )
        refusedFetches = registry.counter(
            "chronik_cleaner_refused_fetches_total",
            "Partition fetches refused because the replica had to clean first."
        )
        pendingPartitions = registry.gauge(
            "chronik_cleaner_pending_partitions",
            "Replicas that had cleaning to do at the last check."
        )
    }
}
