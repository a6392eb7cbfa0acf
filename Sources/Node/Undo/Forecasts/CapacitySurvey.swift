import Bytes
import ClusterMetadata
import ControlPlane
import Coordination
import Coordinators
import KafkaProtocol
import NodeCore
import Partitions
import Platform

/// Asks nodes whether they have the disk space and the memory to keep planned acts.
struct CapacitySurvey: NodeCallHandler {
    struct Request: Sendable, BinaryCodable {
        var acts: [UndoAct] = []
        var groups: [String] = []

        static let layout = Layout(
            Self.init(acts:groups:),
            fields: Field(\.acts),
            Field(\.groups, as: .list(.longText))
        )
    }

    struct Capacity: Sendable, BinaryCodable {
        var isDiskLow = false
        var isDiskFull = false
        /// The planned acts among ``ActYield/ending`` and ``ActYield/exposed``.
        var ending: [Int64] = []
        var exposed: [Int64] = []
        /// For each requested group; `nil` unless the node coordinates it.
        var groups: [PositionCapacity?] = []

        static let layout = Layout.constant(Self())
            .then(\.isDiskLow).then(\.isDiskFull).then(\.ending).then(\.exposed).then(\.groups)
            .ignoringTrailingBytes
    }

    private static let call = NodeCall(
        .capacityForActs,
        request: Request.layout,
        response: Capacity.layout
    )
    private static let timeout = Nanoseconds.seconds(3)

    let cluster: ClusterState
    let groups: GroupService
    let worker: Worker

    var routes: [any NodeCallRoute] {
        [Self.call.route { request, _ in await respond(to: request) }]
    }

    /// The responses, by node; below feature level 5 only this node gives one.
    func ask(_ nodes: [NodeID], _ request: Request) async -> [NodeID: Capacity] {
        let capacities = await cluster.loop.mapInTasks(nodes) { node -> Capacity? in
            guard node != cluster.nodeID else { return await respond(to: request) }
            guard cluster.isLive(node), cluster.image.featureLevel >= .level5 else { return nil }
            return try? await cluster.network?
                .send(Self.call, request, to: node, within: Self.timeout)
        }
        return zip(nodes, capacities).reduce(into: [:]) { $0[$1.0] = $1.1 }
    }

    private func respond(to request: Request) async -> Capacity {
        var capacity = Capacity()
        for id in request.groups {
            capacity.groups.append(await groups.read(key: id) { $0.groupActs.capacity(for: id) })
        }
        #if CHRONIK_PLANT
        if PlantedMistake.inForce == .smallActsYield { return capacity }
        #endif
        let space = await DiskSpace.measure(in: cluster.dataDisk, on: worker)
        capacity.isDiskLow = space.free < space.reserve
        capacity.isDiskFull = await cluster.status().isDiskFull
        let copies = request.acts.filter { $0.priority == .copy }
        guard capacity.isDiskLow || !copies.isEmpty else { return capacity }
        let (image, ids) = (cluster.image, Set(request.acts.map(\.id)))
        let bytes = await KeptBytes(on: cluster.shards, in: image, planned: request.acts).byAct
        let choice = ActYield(
            of: image.undo.all.filter { !ids.contains($0.id) } + request.acts,
            bytes: bytes,
            free: copies.reduce(space.free) { $0 - (bytes[$1.id] ?? 0) },
            reserve: space.reserve
        )
        capacity.ending = choice.ending.filter(ids.contains)
        capacity.exposed = choice.exposed.intersection(ids).sorted()
        return capacity
    }
}
