import Admin
import Bytes
import ControlPlane
import Coordination
import KafkaClient
import KafkaProtocol
import KafkaWire
import NodeClient
import NodeCore
import Platform
import RecordMessages
import Security

/// Keeps the consumer instances of the groups that this node coordinates, and forwards requests for
/// the others.
///
/// So a load balancer may send each request to any node.
final class ConsumerRoutes: @unchecked Sendable {
    // Unchecked: confined to the first event loop.
    private struct Key: Hashable {
        let group: String
        let name: String
    }

    private static let maxInstances = 4_096
    /// For the positions and the membership of an instance with a hundred partitions.
    private static let instanceBytes = 16 << 10
    private static let idleTimeout = Nanoseconds.seconds(300)
    private static let unknown = ProxyError(
        .noConsumer,
        "there is no such consumer instance; it ends after five idle minutes, or when its group's coordinator moves; create it again"
    )

    private var instances: [Key: ConsumerInstance] = [:]

    /// Leaves the groups without a commit, since nobody knows whether the last records were processed.
    func stop(on loop: EventLoop) async {
        let all = instances.sorted { ($0.key.group, $0.key.name) < ($1.key.group, $1.key.name) }
            .map(\.value)
        guard !all.isEmpty else { return }
        for instance in all { instance.end.cancel() }
        // A member that cannot leave in time is removed when its session ends.
        let done = Signal()
        _ = loop.schedule(in: .seconds(1)) { done.fire() }
        Task(executorPreference: loop) {
            _ = await loop.mapInTasks(all) { await $0.leave() }
            done.fire()
        }
        await done.wait()
    }

    func respond(to call: ProxyCall) async throws -> AdminResponse {
        let group = call.path.group
        try call.require(.read, on: .group(group), for: .consumerGroupHeartbeat)
        var coordinator = call.node.groups.coordinator(of: group)
        if coordinator == nil, call.origin == .port {
            // This creates the topic of offsets, and waits for an election.
            coordinator = try await call.client.coordinators(of: [group])[group].map {
                NodeID(try $0.get())
            }
        }
        guard coordinator == call.node.cluster.nodeID else {
            guard call.origin == .port, let coordinator else {
                throw ProxyError(.unavailable, "the group's coordinator is moving; retry")
            }
            return try await call.forward(
                to: coordinator,
                within: .seconds(ProxyLimits.deadlineSeconds - 15)
            )
        }
        guard call.path.route != .createConsumer else { return try await create(call) }
        guard let instance = instances[Key(group: group, name: call.path.instance)],
            instance.owner == call.caller.principal
        else { throw Self.unknown }
        guard await instance.turn.enter(unless: call.departure) else { throw Self.unknown }
        defer {
            instance.lastUse = call.now
            instance.turn.leave()
        }
        guard !instance.end.isCancelled else { throw Self.unknown }
        return try await InstanceRoutes(instance: instance, call: call).respond()
    }

    private func create(_ call: ProxyCall) async throws -> AdminResponse {
        let settings = try await call.body(ConsumerSettings.init)
        if settings.format.schemaType != nil { _ = try call.registry }
        let key = Key(group: call.path.group, name: settings.name ?? "http-\(call.node.randomID())")
        guard instances[key] == nil else {
            throw ProxyError(
                .consumerExists,
                "the group has a consumer of this name; delete it, or choose another name"
            )
        }
        let lease = PortMemory.Lease(of: call.node.memory, clock: call.loop.clock)
        let limit = min(Self.maxInstances, call.node.memory.limit / 2 / Self.instanceBytes)
        guard instances.count < limit, lease.grow(by: Self.instanceBytes) else {
            throw ProxyError(
                .unavailable,
                "the group's coordinator has \(instances.count) consumer instances; delete unused ones"
            )
        }
        let instance = ConsumerInstance(key.name, settings, for: call)
        call.loop.preconditionInEventLoop()
        instances[key] = instance
        call.node.metrics.consumers.add(1)
        instance.end.onCancel { [self, node = call.node] in
            instances[key] = nil
            node.metrics.consumers.add(-1)
        }
        Task(executorPreference: call.loop) { [node = call.node] in
            await Self.maintain(instance, on: node)
            withExtendedLifetime(lease) {}
        }
        let group = key.group.wireBytes.map {
            ConsumerSettings.isPlain($0) ? String(Unicode.Scalar($0)) : "%" + [$0].hexadecimal
        }.joined()
        return .v2(
            .object([
                "instance_id": .string(key.name),
                "base_uri": .string("\(call.baseURL)/consumers/\(group)/instances/\(key.name)"),
            ])
        )
    }

    /// Sends the instance's heartbeats until it ends.
    private static func maintain(_ instance: ConsumerInstance, on node: ProxyNode) async {
        let loop = node.cluster.loop
        while true {
            await loop.sleep(for: .seconds(1))
            guard await instance.turn.enter(unless: instance.end) else { return }
            defer { instance.turn.leave() }
            guard !instance.end.isCancelled else { return }
            let coordinator = node.groups.coordinator(of: instance.group) ?? node.cluster.nodeID
            guard coordinator == node.cluster.nodeID,
                loop.clock.monotonic - instance.lastUse < idleTimeout
            else {
                instance.end.cancel()
                return await instance.leave()
            }
            await instance.heartbeatInBackground(now: loop.clock.monotonic)
        }
    }
}
