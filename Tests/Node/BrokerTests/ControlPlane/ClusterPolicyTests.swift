import Bytes
import ClusterMetadata
import KafkaMessages
import KafkaProtocol
import Platform
import Security
import ServerDefaults
import TestSupport
import Testing

@testable import Broker
@testable import ControlPlane
@testable import KafkaAPIs
@testable import NodeCore
@testable import Operations
@testable import Partitions
@testable import RecordAPIs

/// Nodes of one cluster with unequal security settings.
struct ClusterPolicyTests {
    private static let grant = CreateAclsRequest(of: [.alice(may: .read, .topic, "t")])
    private static let alice = ClientIdentity(
        principal: AuthorizedCluster.alice,
        host: "::1",
        listener: "SASL"
    )

    private func restart(_ machine: Machine, _ change: (inout BrokerSettings) -> Void) throws {
        machine.kill()
        machine.changeBroker(change)
        machine.start()
        try machine.waitReady()
    }

    private func severities(of machine: Machine) throws -> [NodeCondition.Severity] {
        try unwrap(machine.node).admin.shards[0].localNode.conditions.all
            .filter { $0.kind == "unequal_settings" }.map(\.severity)
    }

    private func errors(at node: NodeID, of secured: AuthorizedCluster) throws -> Set<ErrorCode> {
        try secured.ask(Self.grant, version: 3, over: secured.connect(to: node)).errors
    }

    @Test func `ACLs stay on when every node forgets them, and go off when every node says so`()
        throws
    {
        let secured = try AuthorizedCluster(3, seed: 1) { $0.broker.metadataSnapshotRecords = 5 }
        for machine in secured.cluster.machines {
            try restart(machine) { $0.authorization = AuthorizationOptions() }
            try expectEqual(errors(at: machine.id, of: secured), [.clusterAuthorizationFailed])
            try expectEqual(severities(of: machine), [.error])
        }
        for machine in secured.cluster.machines {
            try restart(machine) { $0.waivedProtections = [.acls] }
            let isLast = machine.id == 3
            try expectEqual(
                errors(at: machine.id, of: secured),
                [
                    isLast ? .securityDisabled : .clusterAuthorizationFailed
                ]
            )
            try expectEqual(severities(of: machine), (isLast ? [] : [.warning]))
        }
    }

    @Test(arguments: [false, true])
    func `an exemption needs a majority of the nodes`(isForEveryone: Bool) throws {
        let secured = try AuthorizedCluster(3, seed: 2)
        func exempt(_ settings: inout BrokerSettings) {
            settings.authorization.allowsEveryoneWithoutAcls = isForEveryone
            if !isForEveryone { settings.authorization.superUsers.append(AuthorizedCluster.alice) }
        }
        try restart(secured.cluster.machine(1), exempt)
        try expectEqual(errors(at: 1, of: secured), [.clusterAuthorizationFailed])
        try expectEqual(severities(of: secured.cluster.machine(1)), [.warning])
        try restart(secured.cluster.machine(2), exempt)
        try expectEqual(errors(at: 2, of: secured), [])
        try expectEqual(errors(at: 3, of: secured), [.clusterAuthorizationFailed])
    }

    @Test func `a running node without security settings follows the majority`() throws {
        let cluster = try NodeCluster(3, seed: 3)
        let open = cluster.machine(3)
        try restart(cluster.machine(1)) { $0.authorization.isEnabled = true }
        try cluster.eventually("a warning") { (try? severities(of: open)) == [.warning] }
        try expectEqual(cluster.ask(Self.grant, version: 3, of: open).errors, [.securityDisabled])
        try restart(cluster.machine(2)) { $0.authorization.isEnabled = true }
        try cluster.eventually("ACLs are on") { open.image.policies.cluster.has(.acls) }
        try expectEqual(
            cluster.ask(Self.grant, version: 3, of: open).errors,
            [
                .clusterAuthorizationFailed
            ]
        )
        try expectEqual(severities(of: open), [.warning])
    }

    @Test func `an upgraded cluster gets its policy with the feature level`() throws {
        let cluster = try AuthorizedCluster(3, seed: 4) { $0.broker.maxFeatureLevel = .level2 }
            .cluster
        for machine in cluster.machines {
            expectEqual(machine.image.policies, MetadataImage().policies)
            try restart(machine) { $0.maxFeatureLevel = .newest }
        }
        try cluster.eventually("the policy") {
            cluster.up.allSatisfy {
                $0.image.policies.cluster.exemptions.superUsers == [.anonymous]
            }
        }
    }

    @Test func `the metadata's leader authorizes a forwarded command by its client`() throws {
        let secured = try AuthorizedCluster(3, seed: 5)
        let cluster = secured.cluster
        for name in ["hers", "other"] { try cluster.createTopic(name, on: [[1]]) }
        try secured.setAcls([.alice(may: .delete, .topic, "hers")])
        let services = cluster.up.compactMap { $0.node?.admin.metadata }
        func delete(_ name: String) throws {
            let command = MetadataCommand(
                .deleteTopics([try unwrap(cluster.up[0].topic(name)).id])
            )
            try cluster.perform { _ in
                let follower = await services[0].isLeading ? services[1] : services[0]
                try await follower.write(command, for: Self.alice).requireDone()
            }
        }
        let refusal = #expect(throws: MetadataError.self) { try delete("other") }
        expectEqual(refusal?.code, .topicAuthorizationFailed)
        try delete("hers")
    }

    @Test func `a partition's leader appends only the allowed part of a forwarded produce`() throws
    {
        let secured = try AuthorizedCluster(3, seed: 6) { $0.cluster?.proxiesProduces = true }
        let (cluster, names) = (secured.cluster, ["first", "hers", "last"])
        for name in names { try cluster.createTopic(name, on: [[2]]) }
        try secured.setAcls([.alice(may: .write, .topic, "hers")])
        var request = ProduceRequest()
        (request.acks, request.timeoutMs) = (-1, 5_000)
        request.topicData = names.map { name in
            var builder = RecordBatchBuilder(baseTimestamp: 1)
            builder.append(key: nil, value: ByteSlice(name))
            var partition = ProduceRequest.PartitionProduceData()
            partition.records = ByteRope(builder.finish().bytes)
            var topic = ProduceRequest.TopicProduceData()
            (topic.name, topic.partitionData) = (name, [partition])
            return topic
        }
        let first = try unwrap(cluster.machine(1).node).admin.cluster
        let proxy = ProduceProxy(
            loop: first.loop,
            calls: try unwrap(first.network),
            metrics: ProxyMetrics(in: MetricsRegistry()),
            isLive: { first.isLive($0) }
        )
        let outcome = try cluster.perform { [request] _ in
            await proxy.forward(request, of: ForwardedClient(node: 1, identity: Self.alice), to: 2)
        }
        guard case .responded(let response) = outcome else {
            Issue.record("\(outcome)")
            return
        }
        let denied = ErrorCode.topicAuthorizationFailed.rawValue
        expectEqual(response.responses.map(\.name), names)
        expectEqual(
            response.responses.map { $0.partitionResponses[0].errorCode },
            [denied, 0, denied]
        )
        let counts = try names.map { try cluster.content(of: $0, on: cluster.machine(2)).count }
        expectEqual(counts, [0, 1, 0])
    }

    @Test func `a node that would delete topics cannot in a cluster that does not`() throws {
        let cluster = try NodeCluster(3, seed: 7) {
            $0.broker.protection.allowsTopicDeletion = $0.broker.nodeID == 1
        }
        try cluster.createTopic("t", on: [[1]])
        var request = DeleteTopicsRequest()
        request.topicNames = ["t"]
        for machine in cluster.machines {
            try expectEqual(
                cluster.ask(request, version: 3, of: machine).errors,
                [.topicDeletionDisabled]
            )
            try expectEqual(cluster.ask(request, version: 2, of: machine).errors, [.invalidRequest])
        }
    }

    @Test func `the coordinators' topics get their own replicas, and cannot be deleted`() throws {
        let cluster = try NodeCluster(4, seed: 8) {
            $0.cluster?.defaultReplicationFactor = 1
            $0.broker.options.transactionPartitions = 1
            $0.broker.protection.transactionReplicas = 4
        }
        for (type, name, replicas) in [(0, "__consumer_offsets", 3), (1, "__transaction_state", 4)]
        {
            var find = FindCoordinatorRequest()
            (find.key, find.keyType) = ("key", Int8(type))
            _ = try cluster.ask(find, version: 1)
            var request = DeleteTopicsRequest()
            request.topicNames = [name]
            try expectEqual(cluster.ask(request, version: 3).errors, [.policyViolation])
            expectEqual(cluster.machine(1).partition(name)?.replicas.count, replicas)
        }
        try restart(cluster.machine(1)) { $0.protection.offsetsReplicas = 4 }
        let conditions = try unwrap(cluster.machine(1).node).admin.shards[0].localNode.conditions
        expectTrue(
            conditions.all.contains {
                $0.message.hasPrefix("__consumer_offsets has a replication factor of 3")
            }
        )
    }

    @Test func `an internal topic from before the third node has registered is reported`() throws {
        let cluster = try NodeCluster(seed: 9, starts: false) {
            $0.cluster?.defaultReplicationFactor = 1
        }
        let (first, late) = (cluster.machine(1), cluster.machine(3))
        for count in [2, 3] {
            for machine in cluster.machines.prefix(2) {
                machine.kill()
                machine.configure(nodes: count)
                machine.start()
            }
            for machine in cluster.machines.prefix(2) { try machine.waitReady() }
        }
        var find = FindCoordinatorRequest()
        find.key = "key"
        _ = try cluster.ask(find, version: 1)
        expectEqual(first.partition("__consumer_offsets")?.replicas.count, 1)
        let conditions = try unwrap(first.node).admin.shards[0].localNode.conditions
        #expect(conditions.all.isEmpty)
        late.start()
        try cluster.eventually("health warns") {
            conditions.all.contains {
                $0.severity == .warning
                    && $0.message.hasPrefix("__consumer_offsets has a replication factor of 1")
            }
        }
    }
}
