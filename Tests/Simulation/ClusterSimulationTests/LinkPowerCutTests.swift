import ClusterMetadata
import KafkaProtocol
import Platform
import Simulator
import TestSupport
import Testing

@testable import ClusterSimulation

extension ClusterSimulationTests {
    @Test func `a standby keeps what power cuts take from its primary's cache, and is promoted`()
        throws
    {
        Logger.configure(level: .error, format: .text)
        let plan = LinkPlan(ClusterPlan(seed: 1, seconds: 1, faults: []))
        let clients = SimulatedPlatform(plan.simulation, host: "clients")
        let source = LinkSite(plan.sourceShape, of: plan, clients: clients)
        let target = LinkSite(plan.targetShape, of: plan, clients: clients)
        defer { for node in source.world.nodes + target.world.nodes { node.platform?.end() } }
        for site in [source, target] { try site.bringUp() }
        let (link, id) = (
            LinkOperator(on: target, from: source), TopicPartition(topic: "clicks", partition: 0)
        )
        let (theirs, ours) = (
            SiteReader("writer", in: source.world), SiteReader("reader", in: target.world)
        )
        try source.perform("the topic and the link are created") {
            let (admin, configs) = (Operator(in: source.world), [("write.caching", "true")])
            while !(await admin.create(id.topic, 1, replicas: 3, configs: configs)) {}
            await link.create()
        }
        func writeAndMirror() throws {
            for _ in 0..<5 {
                try source.perform("records are mirrored") {
                    await theirs.write(2, to: id)
                    let end = await theirs.retry { await theirs.end(of: id) }
                    while await ours.end(of: id) != end {
                        await ours.client.pause(upTo: .milliseconds(50))
                    }
                }
            }
        }
        try writeAndMirror()
        for _ in 0..<2 {
            for node in source.world.nodes { node.cutPower() }
            try source.bringUp()
            try writeAndMirror()
        }
        let status = try target.perform("the standby is promoted") {
            await link.promote(isForced: false)
            return await link.status()
        }
        let topic = try unwrap(status?["topics"]?.arrayValue?.first)
        let partition = try unwrap(topic["partitions"]?.arrayValue?.first)
        expectEqual(partition["lost_at_source"]?.arrayValue?.isEmpty, false)
        expectEqual(topic["promotion"]?["lost"]?.integerValue, 0)
        expectEqual(link.failures, [:])
        expectContains(link.listed, "records:clicks")
    }
}
