import Bytes
import ClusterMetadata
import Coordinators
import KafkaProtocol
import LogStorage
import NodeCore
import Partitions
import Platform
import Raft
import RaftRuntime

/// When each share group last lost jobs in a partition; from feature level 5 on.
///
/// With it, the warning of a loss ends at the same time under every leader.
package struct JobLosses: PartitionState, Equatable {
    struct Loss: BinaryCodable, Equatable, Sendable {
        /// The group's count of expired jobs.
        let count: Int64
        /// When a leader last saw the count grow.
        let time: ClusterTime

        static let layout = Layout(Self.init, \.count, \.time)
            .require({ $0.time >= 0 }, else: { .invalidLength($0.time.rawValue) })
    }

    /// Replaces a group's entry, or removes it.
    package struct Command: FeatureCommand, BinaryCodable, Equatable {
        let group: String
        let loss: Loss?

        package static var tag: UInt8 { 101 }
        package static let layout = Layout(
            Self.init,
            fields: Field(\.group, as: .longText),
            Field(\.loss)
        )
    }

    package static var kind: StateKind { .deliveryState }
    package static var tag: UInt16 { 101 }
    package static var outlivesRecords: Bool { true }
    /// A loss that lies further in the future was dated by a wrong clock.
    private static let maxSkewMilliseconds: Milliseconds = 3_600_000

    private var groups: [String: Loss] = [:]

    package init() {}

    /// The section is the list of commands that builds it.
    package init(decoding bytes: ByteSlice) throws(MalformedBytes) {
        for entry in try [Command].layout.decode(bytes) { groups[entry.group] = entry.loss }
    }

    package func encoded() -> ByteSlice? {
        let entries = groups.keys.sorted().map { Command(group: $0, loss: groups[$0]) }
        return entries.isEmpty ? nil : [Command].layout.encode(entries)
    }

    package mutating func apply(_ command: Command, producers: inout ProducerTable) {
        groups[command.group] = command.loss
    }

    package mutating func truncate(at end: Offset) {}

    package static func memory(in memory: StateMemory) -> MemoryShare? { nil }

    package func rules(under configuration: EffectiveTopicConfiguration) -> PartitionRules {
        PartitionRules()
    }

    /// When the last of a group's `count` jobs was lost; `nil` if that is not recorded.
    func time(of group: String, count: Int64, now: ClusterTime) -> ClusterTime? {
        groups[group].flatMap {
            $0.count >= count && $0.time <= now + Self.maxSkewMilliseconds ? $0.time : nil
        }
    }

    /// The commands that record these counts, which are those of all groups in the partition.
    func changes(to counts: [String: Int64], now: ClusterTime) -> [Command] {
        Set(counts.keys).union(groups.keys).sorted().compactMap { group in
            let count = counts[group] ?? 0
            let time = time(of: group, count: count, now: now) ?? max(0, now)
            let loss = count > 0 ? Loss(count: count, time: time) : nil
            return loss == groups[group] ? nil : Command(group: group, loss: loss)
        }
    }

    /// Proposes the changes on a leader; its next sample repeats those that are refused or lost.
    static func record(
        _ counts: [String: Int64],
        in partition: Partition,
        _ localNode: LocalNode
    ) {
        guard localNode.published.read({ $0.featureLevel >= .level5 }),
            partition.leaderEpoch != nil,
            !partition.configuration.mirror.isUnpromoted
        else { return }
        let known = partition.log.features[Self.self]
        for change in known.changes(to: counts, now: localNode.clusterClock.now) {
            _ = try? partition.replica.propose(RaftPayload(change.entry))
        }
    }
}
