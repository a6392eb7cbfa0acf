import ClusterMetadata
import KafkaProtocol
import Platform
import Synchronization

/// The markers that kept partitions could not take before their transactions were completed.
///
/// Operators delete a topic that has lost its replicas, and transactions on its name must then go on.
/// While a producer is owed a marker, its later ones do not go to that partition: they would end its
/// open transaction with the outcome of another. A restart forgets what is owed.
final class OwedMarkers: Sendable {
    struct Target: Hashable, Sendable {
        /// The deletion; a topic may be deleted again after an undo.
        let act: Int64
        let partition: TopicPartition
    }

    struct Marker: Sendable {
        let marker: TransactionMarker
        let bumpsEpoch: Bool
    }

    private struct Entry {
        /// The first and the last of the failures in a row, by the monotonic clock.
        var failures: ClosedRange<Int64>?
        /// Oldest first; one per producer.
        var owed: [Marker] = []
    }

    /// For how long a kept partition holds transactions up; an election takes much less.
    static let timeout = Int64.seconds(20)
    /// Per partition; later ones are dropped, as their transactions began after the deletion.
    private static let limit = 1_000

    private let entries = Mutex<[Target: Entry]>([:])

    func owes(_ producer: Int64, to target: Target) -> Bool {
        entries.withLock { $0[target]?.owed.contains { $0.marker.producer.id == producer } == true }
    }

    /// Takes a failed attempt; true if the marker is owed from now on, and its transaction may go on.
    func failed(_ marker: Marker, at target: Target, now: Int64) -> Bool {
        entries.withLock { entries in
            if entries[target] == nil {
                entries = entries.filter {
                    !$1.owed.isEmpty || $1.failures?.upperBound ?? .min > now - Self.timeout
                }
            }
            var entry = entries.removeValue(forKey: target) ?? Entry()
            defer { entries[target] = entry }
            let earlier = entry.failures.flatMap { now - $0.upperBound < Self.timeout ? $0 : nil }
            let since = min(now, earlier?.lowerBound ?? now)
            entry.failures = since...now
            guard now - since >= Self.timeout || !entry.owed.isEmpty else { return false }
            if entry.owed.count < Self.limit { entry.owed.append(marker) }
            return true
        }
    }

    func delivered(to target: Target, of producer: Int64) {
        entries.withLock {
            $0[target]?.failures = nil
            $0[target]?.owed.removeAll { $0.marker.producer.id == producer }
            if $0[target]?.owed.isEmpty == true { $0[target] = nil }
        }
    }

    /// What is owed to the partitions that are still kept; the others are forgotten.
    func pending(in image: MetadataImage) -> [(target: Target, markers: [Marker])] {
        entries.withLock { entries in
            entries = entries.filter { image.undo[$0.key.act]?.isPurging == false }
            return entries.filter { !$0.value.owed.isEmpty }
                .sorted { $0.key.partition < $1.key.partition }.map { ($0.key, $0.value.owed) }
        }
    }
}
