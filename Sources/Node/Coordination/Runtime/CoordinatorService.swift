import ClusterMetadata
import Coordinators
import KafkaProtocol
import NodeCore
import Partitions
import Platform

/// Finds the coordinator of a group or transactional id: the leader of the partition it hashes to.
package final class CoordinatorService<Driver: CoordinatorDriver>: Sendable {
    package typealias Shard = Driver.Shard

    private let runtimes: [CoordinatorRuntime<Driver>]
    private let published: PublishedImage
    private let leaders: LeaderTable

    /// `shards` and `generators` have one element per loop.
    package init(
        _ driver: Driver,
        shards: [PartitionShard],
        published: PublishedImage,
        leaders: LeaderTable,
        generators: [SeededGenerator]
    ) {
        runtimes = zip(shards, generators).map {
            CoordinatorRuntime(driver, shard: $0, published: published, generator: $1)
        }
        self.published = published
        self.leaders = leaders
    }

    /// The state for a partition of the coordinator's topic that is about to start on `loop`.
    func makeState(partition: Int32, on loop: EventLoop) async -> any ReplicatedState {
        await runtimes[loop.index].makeState(partition: partition)
    }

    /// The broker that coordinates `key`; `nil` while its partition has no leader.
    package func coordinator(of key: String) -> NodeID? {
        locate(key).flatMap { leaders.leader(of: $0.partition, in: published.current) }
    }

    /// The leader epoch of the partition of `key`, as the metadata has it.
    package func epoch(of key: String) -> LeaderEpoch? { locate(key)?.partition.leadership.epoch }

    /// Returns the error for a client whose request was not accepted.
    package func refusal(key: String) async -> ErrorCode {
        guard let location = locate(key) else { return .notCoordinator }
        return await location.runtime.refusal(partition: location.partition.index)
    }

    /// Returns `nil` if this node is not the coordinator, or stops being it before the reply.
    ///
    /// The driver is notified if `client` disconnects while the request waits.
    package func request(
        key: String,
        of client: (any RequestOrigin)? = nil,
        _ body: CoordinatorRuntime<Driver>.Request
    ) async -> Shard.Reply? {
        guard let location = locate(key) else { return nil }
        return await location.runtime.request(
            partition: location.partition.index,
            from: client.map { ($0, key) },
            body
        )
    }

    /// Whether no other node can have become the coordinator before this call.
    package func confirmsLead(key: String) async -> Bool {
        guard let location = locate(key) else { return false }
        return await location.runtime.confirmsLead(partition: location.partition.index)
    }

    /// `nil` when this node is not the coordinator.
    package func read<T: Sendable>(key: String, _ body: @Sendable (Shard) -> T) async -> T? {
        guard let location = locate(key) else { return nil }
        return await location.runtime.read(partition: location.partition.index, body)
    }

    /// Reads every shard that this node leads; `nil` while one is loading.
    package func readAll<T: Sendable>(_ body: @Sendable (Shard) -> T) async -> [T]? {
        var all: [T] = []
        for runtime in runtimes {
            guard let found = await runtime.readAll(body) else { return nil }
            all += found
        }
        return all
    }

    /// The shards that this node leads now.
    package func currentLeaders() async -> [CoordinatorLeader<Driver>] {
        var all: [CoordinatorLeader<Driver>] = []
        for runtime in runtimes { all += await runtime.currentLeaders }
        return all
    }

    /// Calls every shard that this node leads.
    func broadcast(_ body: @Sendable (Shard, _ now: Uptime) -> Shard.Effects) async {
        for runtime in runtimes { await runtime.broadcast(body) }
    }

    private func locate(
        _ key: String
    ) -> (partition: MetadataImage.Partition, runtime: CoordinatorRuntime<Driver>)? {
        guard let topic = published.current.topic(Driver.topic.rawValue), !topic.partitions.isEmpty
        else { return nil }
        let index = OffsetsPartitioner.partition(of: key, count: Int32(topic.partitions.count))
        let partition = topic.partitions[Int(index)]
        return (partition, runtimes[Placement.loop(of: partition.groupID, of: runtimes.count)])
    }
}
