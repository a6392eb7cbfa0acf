import KafkaProtocol
import Platform
import Synchronization

/// Tracks for how long the partitions of deleted topics have failed to accept markers.
final class MarkerOutages: Sendable {
    /// How long such a partition may block transactions; an election takes much less.
    private static let timeout = Nanoseconds.seconds(20)

    /// The times of the first and last consecutive failure.
    private let failures = Mutex<[TopicPartition: ClosedRange<MonotonicTime>]>([:])

    /// Records a failed attempt; returns true if the outage has outlasted the timeout.
    func failed(at partition: TopicPartition, now: MonotonicTime) -> Bool {
        failures.withLock { failures in
            func isCurrent(_ run: ClosedRange<MonotonicTime>) -> Bool {
                now - run.upperBound < Self.timeout
            }
            if failures[partition].map(isCurrent) != true {
                failures = failures.filter { isCurrent($0.value) }
            }
            let since = min(now, failures[partition]?.lowerBound ?? now)
            failures[partition] = since...now
            return now - since >= Self.timeout
        }
    }

    func succeeded(at partition: TopicPartition) { failures.withLock { $0[partition] = nil } }
}
