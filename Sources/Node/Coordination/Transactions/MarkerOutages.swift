import KafkaProtocol
import Platform
import Synchronization

/// Since when the partitions of deleted topics have taken no marker.
final class MarkerOutages: Sendable {
    /// For how long such a partition holds transactions up; an election takes much less.
    private static let timeout = Int64.seconds(20)

    /// The first and the last of the failures in a row, by the monotonic clock.
    private let failures = Mutex<[TopicPartition: ClosedRange<Int64>]>([:])

    /// Takes a failed attempt; true if the outage has outlasted the timeout.
    func failed(at partition: TopicPartition, now: Int64) -> Bool {
        failures.withLock { failures in
            func isCurrent(_ run: ClosedRange<Int64>) -> Bool {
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
