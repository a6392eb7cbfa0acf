import Platform
import Synchronization

/// The work of all consumers together.
struct ConsumePlan: Sendable {
    enum Place: Int64, Sendable {
        case latest = -1
        case earliest = -2
    }

    let layout: TopicLayout
    /// The number of consumers per group.
    let consumers: Int
    /// The first offset of each partition.
    let starts: [Int32: Int64]
    /// The offset at which each partition is fully read; empty if the run does not end there.
    let ends: [Int32: Int64]
    let maxBytes: Int
    let maxPartitionBytes: Int
    let durationNanoseconds: Int64?
    let retryTimeout: Nanoseconds
    let measuresEndToEnd: Bool
    /// The time between the departures of a batch's records; `nil` if they count as departing
    /// together.
    let recordSpacing: Int64?
    let progress: ConsumeProgress

    /// The partitions of one consumer: an equal share, from as few leaders as that allows.
    ///
    /// Consumers beyond the number of partitions read again what others read.
    func partitions(of consumer: Int) -> [Int32] {
        let all = layout.partitions
        guard consumers < all.count else { return [all[consumer % all.count]] }
        return Array(all[consumer * all.count / consumers..<(consumer + 1) * all.count / consumers])
    }
}

/// How much of the wanted number of records has been read, by consumers of all loops.
final class ConsumeProgress: Sendable {
    private let wanted: Int
    private let count = Atomic(0)

    init(wanted: Int?) { self.wanted = wanted ?? .max }

    var isUnfinished: Bool { count.load(ordering: .relaxed) < wanted }

    func consumed(_ records: Int) { count.add(records, ordering: .relaxed) }
}
