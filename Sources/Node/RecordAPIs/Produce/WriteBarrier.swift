import ClusterMetadata
import ControlPlane
import KafkaProtocol
import LogStorage
import NodeCore
import Partitions
import Platform
import Security

/// Determines whether a cut-over's fence has stopped clients' writes to some topics on this node.
///
/// The ACLs alone do not prove that: an earlier produce may still be on its way to the log, and
/// super users bypass them.
package final class WriteBarrier: Sendable {
    /// A super user who has produced within this time may do so again.
    private static let superUserTime = Nanoseconds.seconds(1)
    private static let timeout = Nanoseconds.milliseconds(250)

    private let cache: MetadataCache
    /// One counter per loop, by loop index.
    let produces: [OpenProduces]

    package init(cache: MetadataCache) {
        self.cache = cache
        produces = cache.shards.map { OpenProduces(on: $0.loop) }
    }

    /// True only if every produce that this node accepted for the topics is committed, and it
    /// accepts no more.
    package func hasStoppedWriters(of topics: Set<String>, enforcesAcls: Bool) async -> Bool {
        let acls = cache.image.acls
        guard enforcesAcls, topics.allSatisfy({ acls.contains(FenceAcls(topic: $0).denial) }) else {
            return false
        }
        for (shard, open) in zip(cache.shards, produces) {
            guard await earlierProducesEnd(open, on: shard) else { return false }
        }
        // With acks=1 a produce ends before its commit, and it may be for another loop's partition.
        for shard in cache.shards where await !commits(topics, on: shard) { return false }
        return true
    }

    private func earlierProducesEnd(
        _ open: OpenProduces,
        on shard: isolated PartitionShard
    ) async -> Bool {
        let since = shard.loop.clock.monotonic - Self.superUserTime
        guard open.superUserAt < since else { return false }
        open.beginGeneration()
        return await wait(on: shard) { open.earlier == 0 } && open.superUserAt < since
    }

    private func commits(_ topics: Set<String>, on shard: isolated PartitionShard) async -> Bool {
        let fenced = shard.partitions.values.filter { topics.contains($0.id.topic) }
        return await wait(on: shard) {
            fenced.allSatisfy {
                $0.leaderEpoch == nil || $0.nextOffset <= $0.log.logEndOffset
            }
        }
    }

    /// Polls, so that no produce has to check for a waiter.
    private func wait(on shard: isolated PartitionShard, until holds: () -> Bool) async -> Bool {
        let deadline = shard.loop.clock.monotonic + Self.timeout
        while !holds() {
            guard shard.loop.clock.monotonic < deadline else { return false }
            await shard.loop.sleep(for: .milliseconds(2))
        }
        return true
    }
}

/// Counts the produces of one loop that have begun and have no response yet.
final class OpenProduces: @unchecked Sendable {
    // Unchecked: confined to its loop.
    private let loop: EventLoop
    private var generation = 0
    private var current = 0
    /// The number of open produces from earlier generations.
    private(set) var earlier = 0
    /// When a super user last began a produce.
    var superUserAt = MonotonicTime.min

    init(on loop: EventLoop) { self.loop = loop }

    /// Counts a produce, and returns the generation to pass to ``end(_:)``.
    func begin() -> Int {
        loop.preconditionInEventLoop()
        current += 1
        return generation
    }

    func end(_ begun: Int) {
        if begun == generation { current -= 1 } else { earlier -= 1 }
        precondition(
            current >= 0 && earlier >= 0,
            "\(current) current and \(earlier) earlier produces"
        )
    }

    func beginGeneration() {
        loop.preconditionInEventLoop()
        (earlier, current) = (earlier + current, 0)
        generation += 1
    }
}
