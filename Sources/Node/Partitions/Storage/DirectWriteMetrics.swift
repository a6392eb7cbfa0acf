import Platform

/// The metrics of batches that bypass the WAL.
package struct DirectWriteMetrics: Sendable {
    let writes: Counter
    let rounds: Counter
    let bytes: Counter
    let fallbacks: Counter

    package init(in metrics: MetricsRegistry = MetricsRegistry()) {
        writes = metrics.counter(
            "chronik_direct_writes_total",
            "Direct writes of a partition to its segments."
        )
        rounds = metrics.counter(
            "chronik_direct_write_rounds_total",
            "Rounds in which direct writes shared one sync, because the disk was the limit."
        )
        bytes = metrics.counter(
            "chronik_direct_write_bytes_total",
            "Bytes of batches for which the write-ahead log holds only a reference."
        )
        fallbacks = metrics.counter(
            "chronik_direct_write_fallbacks_total",
            "Direct writes that failed or could not begin; their batches went through the WAL."
        )
    }
}
