import Bytes
import ClusterMetadata
import KafkaMessages
import KafkaProtocol
import Platform
import Security
import Simulator
import TestSupport
import Testing

@testable import Broker
@testable import ControlPlane
@testable import KafkaAPIs
@testable import NodeCore

/// What the audit log gets of requests that are padded, repeat themselves, or have no known outcome.
struct AuditedChangeTests {
    private static let padding = String(repeating: "x", count: AuditLogger.maxValueLength)

    private func details(_ secured: AuthorizedCluster) -> [String] {
        secured.events.compactMap {
            if case .changed(_, _, let detail) = $0 { detail } else { nil }
        }
    }

    private func start() throws -> AuthorizedCluster {
        let secured = try AuthorizedCluster(seed: 59)
        try secured.cluster.createTopic("t", on: [[1]])
        try secured.setAcls([
            .alice(may: .all, .topic, "t"), .alice(may: .all, .cluster, ResourceType.clusterName),
        ])
        return secured
    }

    @Test func `no key of a request pushes another off its line`() throws {
        let secured = try start()
        let keys: [(String, ConfigChanges.Operation, String?)] = [
            (Self.padding, .delete, nil), ("segment.ms", .delete, nil),
            ("retention.bytes", .set, "5"), ("retention.ms", .set, "1"),
        ]
        var configs = IncrementalAlterConfigsRequest()
        configs.resources = [.init()]
        (configs.resources[0].resourceType, configs.resources[0].resourceName) = (2, "t")
        configs.resources[0].configs = keys.map { name, operation, value in
            var key = IncrementalAlterConfigsRequest.AlterableConfig()
            (key.name, key.configOperation, key.value) = (name, operation.rawValue, value)
            return key
        }
        try expectEqual(secured.ask(configs, version: 1).errors, [])
        var quotas = AlterClientQuotasRequest()
        quotas.entries = [
            .init(of: [("user", "bob")], setting: [(Self.padding, nil), ("producer_byte_rate", 1)])
        ]
        try expectEqual(secured.ask(quotas, version: 1).errors, [])
        expectEqual(
            details(secured),
            [
                "delete segment.ms", "set retention.bytes=5", "set retention.ms=1",
                "set producer_byte_rate=1.0",
            ]
        )
    }

    @Test func `items that change nothing more add no lines`() throws {
        let secured = try start()
        for _ in 0..<3 {
            _ = try secured.ask(ProduceRequest(ByteSlice([1]), to: "t", 0), version: 9)
        }
        var request = DeleteRecordsRequest()
        request.topics = [.init()]
        request.topics[0].name = "t"
        request.topics[0].partitions = [2, 2, 1, 0, 2].map { (offset: Int64) in
            var partition = DeleteRecordsRequest.DeleteRecordsPartition()
            partition.offset = offset
            return partition
        }
        try expectEqual(secured.ask(request, version: 2).errors, [])
        expectEqual(details(secured), ["delete the records of partition 0 before 2"])
    }

    @Test func `a change that a leader proposed before it lost its majority is audited`() throws {
        let secured = try AuthorizedCluster(3, seed: 59)
        try secured.setAcls([.alice(may: .alter, .cluster, ResourceType.clusterName)])
        let cluster = secured.cluster
        let metadata = try unwrap(cluster.machine(1).node).admin.metadata
        let leader = try unwrap(cluster.perform { _ in await metadata.leader })
        let client = try secured.connect(to: leader)
        cluster.cutOff(leader)
        let request = AlterUserScramCredentialsRequest(setting: ["bob"])
        try expectEqual(secured.ask(request, version: 0, over: client).errors, [.requestTimedOut])
        expectEqual(
            details(secured),
            ["timed out, and may have taken effect: set the sha256 credential"]
        )
    }
}
