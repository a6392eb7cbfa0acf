import ClusterMetadata
import KafkaProtocol
import NodeCore
import Partitions
import Platform
import RaftRuntime
import Synchronization

/// Keeps a cluster's Raft groups on the nodes that the metadata assigns, with balanced leadership.
///
/// It owns the ``LeaderDuties`` of each loop and handles their reports.
package final class ClusterDuties: Sendable {
    /// How long a planned stop waits for others to take over.
    private static let timeout = Nanoseconds.seconds(4)
    private static let metadataTimeout = Nanoseconds.seconds(1)
    /// How long clients are redirected to the new leaders before connections are closed.
    private static let redirectPeriod = Nanoseconds.milliseconds(200)

    private let nodeID: NodeID
    private let loop: EventLoop
    private let metadata: MetadataService
    private let published: PublishedImage
    private let duties: [LeaderDuties]
    private let balance: LeadershipBalance
    private let shards: [PartitionShard]
    private let throttle: ReassignmentThrottle
    private let network: ClusterNetwork?
    private let isStarted = Atomic(false)
    private let log = Logger("cluster")

    /// `worker` computes the balance, which takes long with very many partitions.
    package init(_ moves: LeadershipMoves, worker: Worker) {
        let cluster = moves.cluster
        let (nodeID, shards, published) = (cluster.nodeID, cluster.shards, cluster.published)
        let (metadata, loop) = (cluster.metadata, cluster.metadata.loop)
        network = cluster.network
        self.loop = loop
        self.nodeID = nodeID
        self.metadata = metadata
        self.published = published
        self.shards = shards
        throttle = ReassignmentThrottle(
            nodeID: nodeID,
            config: cluster.shards[0].raft.config,
            published: published
        )
        let reports = LeadershipReports(loop: loop, nodeID: nodeID, metadata: metadata)
        let duties = shards.map { shard in
            LeaderDuties(shard: shard, nodeID: nodeID, published: published) { findings in
                loop.execute {
                    Task.immediate(executorPreference: loop) { await reports.take(findings) }
                }
            }
        }
        self.duties = duties
        balance = LeadershipBalance(moves, duties: duties, worker: worker)
    }

    private func duties(of groupID: UInt64) -> LeaderDuties {
        duties[Placement.loop(of: groupID, of: duties.count)]
    }

    /// Starts the duties for the groups that this node leads, and for those it will lead later.
    package func start(_ leaders: LeaderTable) async {
        isStarted.store(true, ordering: .sequentiallyConsistent)
        network?.learnDirectories(from: published.current)
        throttle.update(changed: published.current.topics.allGroups)
        for shard in shards {
            shard.loop.execute { [throttle] in shard.manager.throttle = throttle }
        }
        let duties = duties
        for ofLoop in duties { await ofLoop.follow() }
        leaders.observe(
            LeaderTable.Observer { leading in
                let ofLoop = duties[Placement.loop(of: leading.groupID, of: duties.count)]
                ofLoop.loop.execute {
                    Task.immediate(executorPreference: ofLoop.loop) {
                        await ofLoop.leads(leading.groupID)
                    }
                }
            }
        )
    }

    /// Call this once the node serves clients.
    package func startBalancing() async { await balance.start() }

    /// Reacts to a change of the metadata.
    package func changed(_ delta: MetadataDelta) async {
        guard isStarted.load(ordering: .sequentiallyConsistent) else { return }
        if !delta.brokers.isEmpty || !delta.removedBrokers.isEmpty {
            network?.learnDirectories(from: published.current)
        }
        throttle.update(changed: delta.partitions.compactMap { ($0.new ?? $0.old)?.groupID })
        await balance.changed(delta)
        for placed in delta.reassigned(on: nodeID) {
            await duties(of: placed.partition.groupID).assignmentChanged(placed.partition.groupID)
        }
    }

    // MARK: A planned stop

    /// Announces the shutdown and transfers this node's leaderships, the metadata's last.
    ///
    /// It returns once other nodes lead, or after a timeout.
    package func leave() async {
        await balance.stop()
        if let network, network.peers.table.list.hasRemoved(network.directoryID) { return }
        let began = loop.clock.monotonic
        await BrokerLifecycle.announceShutdown(in: metadata, within: Self.metadataTimeout)
        let left = await handOver(metadata: false, until: began + Self.timeout)
        let moved = await handOver(
            metadata: true,
            until: loop.clock.monotonic + Self.metadataTimeout
        )
        let took = (loop.clock.monotonic - began).inMilliseconds
        if left + moved > 0 {
            log.warning(
                "leaderships were not taken over in time; others will be elected",
                ["left": "\(left + moved)", "milliseconds": "\(took)"]
            )
        } else {
            log.info("leaderships are handed over", ["milliseconds": "\(took)"])
        }
        await loop.sleep(for: Self.redirectPeriod)
    }

    private func handOver(metadata: Bool, until deadline: MonotonicTime) async -> Int {
        var counts: [NodeID: Int] = [:]
        for topic in published.current.sortedTopics {
            for partition in topic.partitions {
                counts[partition.leadership.leader, default: 0] += 1
            }
        }
        while true {
            var left = 0
            for ofLoop in duties {
                let round = await ofLoop.handOver(metadata: metadata, counts)
                left += round.left
                counts = round.counts
            }
            guard left > 0, loop.clock.monotonic < deadline else { return left }
            await loop.sleep(for: .milliseconds(10))
        }
    }
}
