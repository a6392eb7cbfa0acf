import ClusterMetadata
import KafkaProtocol
import Platform

/// When a change of the metadata is acknowledged.
package enum MetadataAcknowledgement: Sendable {
    /// Once a majority has synced it.
    case quorum
    /// Once the leader has synced it, if losing it would not harm a client that relied on it.
    case leader
}

/// Tracks changes that a leader acknowledged before their commit, until they are kept or lost.
///
/// A metadata batch is identified by its offset and term, since no other leader's log has the same
/// pair. So the batch that is committed at that offset shows the outcome, however many leaders
/// later.
struct EarlyAcknowledgements {
    private struct Batch {
        let offset: Offset
        let epoch: LeaderEpoch
    }

    private var open: [Batch] = []
    private let inFlight: Gauge
    private let lost: Counter

    init(in registry: MetricsRegistry) {
        inFlight = registry.gauge(
            "chronik_metadata_early_acknowledgements",
            "Changes of the metadata acknowledged here and not known to be committed."
        )
        lost = registry.counter(
            "chronik_metadata_lost_acknowledgements_total",
            "Changes of the metadata acknowledged here and lost in a leader change."
        )
    }

    /// A change was acknowledged that is not committed yet.
    mutating func add(offset: Offset, epoch: LeaderEpoch) {
        let index = open.lastIndex { $0.offset < offset }.map { $0 + 1 } ?? 0
        open.insert(Batch(offset: offset, epoch: epoch), at: index)
        inFlight.set(open.count)
    }

    /// Notes a committed batch; returns how many acknowledged changes it shows to be lost.
    mutating func committed(_ batch: RecordBatch) -> Int {
        settle(below: batch.nextOffset) {
            $0.offset == batch.baseOffset
                && $0.epoch == batch.partitionLeaderEpoch
        }
    }

    /// A snapshot has replaced the log below `end`; the outcome of changes there is unknown, so
    /// they count as lost.
    mutating func replaced(below end: Offset) -> Int { settle(below: end) { _ in false } }

    private mutating func settle(below end: Offset, isKept: (Batch) -> Bool) -> Int {
        guard let first = open.first, first.offset < end else { return 0 }
        let count = open.firstIndex { $0.offset >= end } ?? open.count
        let gone = open[..<count].count { !isKept($0) }
        open.removeFirst(count)
        inFlight.set(open.count)
        lost.increment(by: gone)
        return gone
    }
}

extension MetadataCommand {
    /// Whether the command may be acknowledged before it is committed.
    ///
    /// A change to a topic, a partition or a configuration has no effect before its record is
    /// committed, so losing it leaves no trace. Results that others act on at once and irreversibly
    /// wait for the majority: producer ids, registrations, terms and members, removals, access
    /// rules.
    var mayBeAcknowledgedEarly: Bool {
        switch request {
        case .createTopics, .createPartitions, .alterTopicConfigs, .alterBrokerConfigs,
            .alterEntityConfigs:
            true
        case .deleteTopics, .registerBroker, .stopBroker, .replaceBroker, .unregisterBroker,
            .allocateProducerIDs, .reportLeaderships, .reportMembers, .survivors, .reassign,
            .reassignByPlan, .pin, .bucket, .security, .link, .undo,
            .registerListeners, .setBrokerStatus, .delegationToken, .table:
            false
        }
    }

    /// Whether the command leads to more use of disk space.
    var consumesSpace: Bool {
        switch request {
        case .createTopics, .createPartitions, .allocateProducerIDs, .link(.addTopics),
            .link(.addPartitions), .table(.create), .table(.commit):
            true
        default: false
        }
    }
}
