import KafkaProtocol
import Platform
import ReplicaPlanning

/// The partitions' rates, averaged over a window so that a burst moves nothing.
struct TrafficAverages: Sendable {
    /// In bytes per second.
    struct Rates: Sendable {
        var produced = 0.0
        var consumed = 0.0
        /// The time that the averages cover; 0 while they are unknown.
        fileprivate var seconds = 0.0

        var total: Int64 { Int64(produced + consumed) }
    }

    private struct Entry {
        let node: NodeID
        let replica: LoadReport.Replica
        let time: MonotonicTime
        var rates: Rates
    }

    private var entries: [UInt64: Entry] = [:]
    /// Whether any rate is known, which takes two rounds.
    private(set) var isKnown = false

    subscript(group: UInt64) -> Rates { entries[group]?.rates ?? Rates() }

    /// The groups whose rates are known.
    var totals: [UInt64: Int64] {
        entries.compactMapValues { $0.rates.seconds > 0 ? $0.rates.total : nil }
    }

    /// A partition keeps its averages across a change of leader, which has counters of its own.
    mutating func add(_ reports: [NodeID: LoadReport], at time: MonotonicTime, window: Nanoseconds)
    {
        let earlier = entries
        entries = [:]
        for (node, report) in reports.sorted(by: { $0.key < $1.key }) {
            for replica in report.replicas {
                let last = earlier[replica.group]
                guard replica.isLeader else {
                    if entries[replica.group] == nil { entries[replica.group] = last }
                    continue
                }
                var entry = Entry(
                    node: node,
                    replica: replica,
                    time: time,
                    rates: last?.rates ?? Rates()
                )
                if let last, last.node == node { average(&entry, since: last, window: window) }
                entries[replica.group] = entry
            }
        }
    }

    private mutating func average(_ entry: inout Entry, since last: Entry, window: Nanoseconds) {
        let seconds = (entry.time - last.time).fractionalSeconds
        let produced = entry.replica.produced - last.replica.produced
        let consumed = entry.replica.consumed - last.replica.consumed
        // A restart resets the counters.
        guard seconds > 0, produced >= 0, consumed >= 0 else { return }
        entry.rates.seconds = min(entry.rates.seconds, window.fractionalSeconds) + seconds
        let weight = seconds / entry.rates.seconds
        let limit = Double(ReplicaLayout.Partition.maxAmount / 2)
        entry.rates.produced +=
            weight * (min(Double(produced) / seconds, limit) - entry.rates.produced)
        entry.rates.consumed +=
            weight * (min(Double(consumed) / seconds, limit) - entry.rates.consumed)
        isKnown = true
    }
}
