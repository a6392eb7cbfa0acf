import ClusterMetadata
import Coordinators
import KafkaProtocol
import NodeCore
import Partitions
import Platform

/// The settings and side effects that one kind of coordinator needs beyond its pure
/// ``CoordinatorShard``.
package protocol CoordinatorDriver: Sendable {
    associatedtype Shard: CoordinatorShard

    static var topic: InternalTopic { get }
    var snapshots: SnapshotPolicy { get }
    /// Nanoseconds between two calls of ``CoordinatorShard/removeExpired(image:now:)``.
    var retentionInterval: Nanoseconds { get }
    /// Milliseconds of disuse after which that call removes an entry.
    var expiryAge: Milliseconds { get }

    func makeShard(partition: Int32, clock: ClusterClock, generator: SeededGenerator) -> Shard

    /// Carries out a shard's action, in a task of its own on the shard's loop.
    func perform(_ action: Shard.Action, for leader: CoordinatorLeader<Self>) async

    /// The connection of a request that still waits for its reply has closed.
    func clientDisconnected(
        _ token: ReplyToken,
        key: String,
        in shard: Shard,
        now: Uptime
    ) -> Shard.Effects
}

extension CoordinatorDriver {
    package func clientDisconnected(
        _ token: ReplyToken,
        key: String,
        in shard: Shard,
        now: Uptime
    ) -> Shard.Effects { Shard.Effects() }
}

/// A shard for as long as this node leads its partition in one term; usable from any task.
package struct CoordinatorLeader<Driver: CoordinatorDriver>: Sendable {
    package let runtime: CoordinatorRuntime<Driver>
    package let partition: Int32
    let epoch: LeaderEpoch

    var loop: EventLoop { runtime.loop }

    func isCurrent() async -> Bool { await runtime.leads(partition, in: epoch) }

    /// Whether no other node can have led the partition between this term's start and this call.
    package func isConfirmed() async -> Bool {
        await runtime.confirmsLead(partition: partition) ? await isCurrent() : false
    }

    /// `nil` unless the term's leadership lasts until the result.
    package func read<T: Sendable>(_ body: @Sendable (Driver.Shard) -> T) async -> T? {
        let result = await runtime.read(partition: partition, body)
        return await isCurrent() ? result : nil
    }

    /// `nil` unless the term's leadership lasts until the reply.
    package func request(_ body: CoordinatorRuntime<Driver>.Request) async -> Driver.Shard.Reply? {
        let reply = await runtime.request(partition: partition, body)
        return await isCurrent() ? reply : nil
    }

    /// Does nothing once the term's leadership has ended.
    func run(_ body: @Sendable (Driver.Shard, _ now: Uptime) -> Driver.Shard.Effects) async {
        await runtime.run(partition, in: epoch, body)
    }
}
