import KafkaProtocol
import NodeCore
import Partitions
import Platform
import Synchronization

/// Logs each metadata leader, and a summary of partition elections.
package final class ElectionLog: PartitionObserver {
    /// A failure moves many leaderships within this time.
    private static let period = Nanoseconds.seconds(2)

    private let loop: EventLoop
    private let log = Logger("cluster")
    private let leaderless: LastingCondition
    /// Elections since the last line, by winner.
    private let elected = Mutex<[NodeID: Int]>([:])

    package init(loop: EventLoop) {
        self.loop = loop
        leaderless = LastingCondition(clock: loop.clock)
    }

    /// A replica of this node has learned of a leader; called on any loop.
    package func leaderChanged(of partition: Partition, to leader: KnownLeader) {
        guard partition.groupID != MetadataPartition.groupID else {
            return metadataLeaderChanged(to: leader)
        }
        guard let id = leader.id else { return }
        let isFirst = elected.withLock { elected in
            defer { elected[id, default: 0] += 1 }
            return elected.isEmpty
        }
        guard isFirst else { return }
        loop.execute { [self] in _ = loop.schedule(in: Self.period) { self.summarize() } }
    }

    private func metadataLeaderChanged(to leader: KnownLeader) {
        guard let id = leader.id else {
            return leaderless.holds { log.warning("the metadata has no leader") }
        }
        var seconds = "0.0"
        leaderless.ended { seconds = $0 }
        log.info(
            "the metadata has a leader",
            ["leader": "\(id)", "term": "\(leader.epoch)", "leaderless-seconds": seconds]
        )
    }

    private func summarize() {
        let counts = elected.withLock { exchange(&$0, with: [:]) }.sorted { $0.key < $1.key }
        log.info(
            "partitions elected leaders",
            [
                "elections": "\(counts.reduce(0) { $0 + $1.value })",
                "by-leader": counts.map { "\($0.key):\($0.value)" }.joined(separator: ","),
            ]
        )
    }
}
