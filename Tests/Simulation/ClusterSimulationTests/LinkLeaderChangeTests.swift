import KafkaHistory
import KafkaMessages
import KafkaProtocol
import Platform
import Simulator
import TestSupport
import Testing

@testable import ClusterSimulation

extension ClusterSimulationTests {
    @Test func `a deposed leader's round does not move a copied position back`() throws {
        Logger.configure(level: .error, format: .text)
        let plan = LinkPlan(ClusterPlan(seed: 1, seconds: 1, faults: []))
        let clients = SimulatedPlatform(plan.simulation, host: "clients")
        let source = LinkSite(plan.sourceShape, of: plan, clients: clients)
        let target = LinkSite(plan.targetShape, of: plan, clients: clients)
        defer { for node in source.world.nodes + target.world.nodes { node.platform?.end() } }
        for site in [source, target] { try site.bringUp() }
        let link = LinkOperator(on: target, from: source)
        let id = TopicPartition(topic: "clicks", partition: 0)
        let (theirs, ours) = (
            SiteReader("writer", in: source.world), SiteReader("reader", in: target.world)
        )
        try source.perform("the topic and the link are created") {
            let admin = Operator(in: source.world)
            while !(await admin.create(id.topic, 1, replicas: 3, configs: [])) {}
            await link.create()
        }
        let consumer = UndoRequests("consumer", in: source.world)
        func advanceOnSource(to offset: Int64) throws {
            try source.perform("the group commits \(offset)") {
                await theirs.write(5, to: id)
                let topic = await theirs.retry {
                    await consumer.topics()?.first { $0.name == id.topic }
                }
                while !(await consumer.commit([offset], of: topic, for: "g")) {}
            }
        }
        func awaitImport(of offset: Int64) throws {
            try target.perform("the position \(offset) is copied") {
                while await ours.positions(of: "g")?.first?.offset != offset {
                    await ours.client.pause(upTo: .milliseconds(50))
                }
            }
        }
        func setConnected(_ isConnected: Bool, _ some: [SimulatedNode], _ others: [SimulatedNode]) {
            let network = plan.simulation.network
            let change = isConnected ? network.heal : network.partition
            for one in some {
                for other in others { change(one.host, other.host) }
            }
        }
        try advanceOnSource(to: 5)
        try awaitImport(of: 5)
        let leader = try target.perform("the metadata has a leader") {
            await ours.retry {
                await ours.client.ask(1, MetadataRequest(), version: 9)?.controllerId
            }
        }
        let former = target.world.nodes.filter { $0.id == leader }
        let others = target.world.nodes.filter { $0.id != leader }

        // Its next round waits for the source, and outlasts its leadership.
        setConnected(false, former, source.world.nodes)
        _ = plan.simulation.run(for: .seconds(6)) { false }
        setConnected(false, former, others)
        try advanceOnSource(to: 10)
        try awaitImport(of: 10)

        // The mirror stays behind, so the former leader knows no safe position beyond 5.
        setConnected(false, others, source.world.nodes)
        try advanceOnSource(to: 15)
        setConnected(true, former, others)
        _ = plan.simulation.run(for: .seconds(1)) { false }
        setConnected(true, former, source.world.nodes)
        _ = plan.simulation.run(for: .seconds(3)) { false }
        let positions = try target.perform("the position is read") {
            await ours.allPositions(of: ["g"]).map(\.offset)
        }
        expectEqual(positions, [10])
    }
}
