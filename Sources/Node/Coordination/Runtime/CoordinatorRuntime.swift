import ClusterMetadata
import Coordinators
import KafkaProtocol
import NodeCore
import Partitions
import Platform

/// The partitions of one kind of coordinator on one event loop.
package actor CoordinatorRuntime<Driver: CoordinatorDriver>: LoopActor {
    package typealias Shard = Driver.Shard
    package typealias Request = @Sendable (Shard, ReplyToken, _ now: Uptime) -> Shard.Effects

    package nonisolated let loop: EventLoop
    nonisolated let driver: Driver
    nonisolated let partitionShard: PartitionShard

    private let published: PublishedImage
    private var generator: SeededGenerator
    private var partitions: [Int32: CoordinatorPartition<Driver>] = [:]
    private var retentionTimer: LoopTimer?
    private let firstCheck = FirstCheck()

    init(
        _ driver: Driver,
        shard: PartitionShard,
        published: PublishedImage,
        generator: SeededGenerator
    ) {
        loop = shard.loop
        self.driver = driver
        partitionShard = shard
        self.published = published
        self.generator = generator
    }

    // MARK: Partitions

    /// The state for a partition that is about to start.
    func makeState(partition: Int32) -> any ReplicatedState {
        CoordinatorPartition(
            index: partition,
            runtime: self,
            generator: SeededGenerator(seed: generator.next())
        )
    }

    func add(_ partition: CoordinatorPartition<Driver>) {
        partitions[partition.index] = partition
        if retentionTimer == nil { scheduleRetention() }
    }

    func remove(_ partition: CoordinatorPartition<Driver>) {
        if partitions[partition.index] === partition { partitions[partition.index] = nil }
    }

    private var led: [CoordinatorPartition<Driver>] {
        partitions.keys.sorted().compactMap { partitions[$0] }.filter { $0.epoch != nil }
    }

    var currentLeaders: [CoordinatorLeader<Driver>] {
        led.compactMap { partition in
            partition.epoch.map { .init(runtime: self, partition: partition.index, epoch: $0) }
        }
    }

    // MARK: Requests

    /// Hands a request to the shard and waits for the reply; `nil` unless this node leads.
    func request(
        partition: Int32,
        from client: (connection: any RequestOrigin, key: String)? = nil,
        _ body: Request
    ) async -> Shard.Reply? {
        await partitions[partition]?.request(from: client, body)
    }

    /// Returns the error for a request that was not accepted.
    func refusal(partition: Int32) -> ErrorCode {
        partitions[partition]?.isElected == true ? .coordinatorLoadInProgress : .notCoordinator
    }

    func confirmsLead(partition: Int32) async -> Bool {
        guard let entry = partitions[partition], entry.epoch != nil else { return false }
        return await entry.replicatedLog.partition?.confirmsLead() ?? false
    }

    /// Reads a shard; `nil` unless this node leads.
    package func read<T: Sendable>(partition: Int32, _ body: @Sendable (Shard) -> T) -> T? {
        partitions[partition]?.ledShard.map(body)
    }

    /// Reads every shard that this node leads; `nil` while one is loading.
    func readAll<T: Sendable>(_ body: @Sendable (Shard) -> T) -> [T]? {
        guard partitions.values.allSatisfy({ $0.epoch != nil || !$0.isElected }) else { return nil }
        return led.compactMap(\.ledShard).map(body)
    }

    func broadcast(_ body: @Sendable (Shard, _ now: Uptime) -> Shard.Effects) {
        for partition in led { partition.run(body) }
    }

    func leads(_ partition: Int32, in epoch: LeaderEpoch) -> Bool {
        partitions[partition]?.epoch == epoch
    }

    func run(
        _ partition: Int32,
        in epoch: LeaderEpoch,
        _ body: @Sendable (Shard, _ now: Uptime) -> Shard.Effects
    ) {
        if leads(partition, in: epoch) { partitions[partition]?.run(body) }
    }

    // MARK: Retention

    func scheduleFirstCheck() {
        firstCheck.schedule(on: loop, interval: driver.retentionInterval) { [weak self] in
            self?.onLoop { $0.removeExpired() }
        }
    }

    private func scheduleRetention() {
        retentionTimer = loop.schedule(in: driver.retentionInterval) { [weak self] in
            self?.onLoop {
                $0.scheduleRetention()
                $0.removeExpired()
            }
        }
    }

    private func removeExpired() {
        let led = led
        guard !led.isEmpty else { return }
        let clock = partitionShard.localNode.clusterClock
        guard !clock.isStarting else { return scheduleFirstCheck() }
        guard clock.mayExpire(after: driver.expiryAge) else { return }
        for partition in led {
            // One partition per turn: each may have very many keys.
            loop.execute { [published] in
                partition.run { $0.removeExpired(image: published.current, now: $1) }
            }
        }
    }
}
