import Platform

/// A node's metrics for scrubbing and repair.
struct RepairMetrics: Sendable {
    let scrubbedBytes: Counter
    let scrubPasses: Counter
    let damageFound: Counter
    let segmentsRepaired: Counter
    let repairedBytes: Counter
    let indexesRebuilt: Counter
    let filesRestored: Counter

    init(in metrics: MetricsRegistry = MetricsRegistry()) {
        scrubbedBytes = metrics.counter(
            "chronik_scrubbed_bytes_total",
            "Bytes of segments and indexes that the scrubber has read."
        )
        scrubPasses = metrics.counter(
            "chronik_scrub_passes_total",
            "Completed passes of the scrubber over all partitions."
        )
        damageFound = metrics.counter(
            "chronik_damaged_ranges_found_total",
            "Damaged ranges found in segments."
        )
        segmentsRepaired = metrics.counter(
            "chronik_segments_repaired_total",
            "Damaged segments that were repaired."
        )
        repairedBytes = metrics.counter(
            "chronik_repair_received_bytes_total",
            "Bytes of batches that repairs have received from other replicas."
        )
        indexesRebuilt = metrics.counter(
            "chronik_indexes_rebuilt_total",
            "Segments whose indexes were rebuilt."
        )
        filesRestored = metrics.counter(
            "chronik_partition_files_restored_total",
            "Damaged or missing checkpoint and partition.metadata files that were written again."
        )
    }
}
