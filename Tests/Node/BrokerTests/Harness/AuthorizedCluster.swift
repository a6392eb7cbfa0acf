import Bytes
import ClusterMetadata
import Coordinators
import KafkaMessages
import KafkaProtocol
import LogStorage
import Platform
import Security
import ServerDefaults
import Simulator
import TestSupport
import Testing

@testable import Broker
@testable import NodeCore
@testable import Partitions

/// A simulated cluster that enforces ACLs, with the user `alice` on a SASL listener.
///
/// The anonymous client of the plain listener is a super user, so ``NodeCluster``'s requests
/// administer it.
final class AuthorizedCluster {
    static let alice = Principal(user: "alice")

    let cluster: NodeCluster
    let audit: RecordedAudit
    private var session: TestClient?

    init(_ count: Int = 1, seed: UInt64, change: (inout Node.Settings) -> Void = { _ in }) throws {
        let audit = RecordedAudit()
        self.audit = audit
        cluster = try NodeCluster(count, seed: seed) { settings in
            let address = SocketAddress(host: settings.broker.listen.host, port: 9093)
            settings.broker.listeners.append(ListenerSettings(.saslPlaintext, address: address))
            settings.broker.authorization.isEnabled = true
            settings.broker.authorization.superUsers = [.anonymous]
            (
                settings.broker.options.offsetsPartitions,
                settings.broker.options.transactionPartitions
            ) = (1, 1)
            settings.groups.options.initialRebalanceDelay = 0
            settings.auditSink = audit
            change(&settings)
        }
        try cluster.eventually("level 2") {
            cluster.up.allSatisfy { $0.image.featureLevel >= .level2 }
        }
        let added = try cluster.ask(
            AlterUserScramCredentialsRequest(setting: ["alice"]),
            version: 0
        )
        try #require(added.errors == [])
        try cluster.eventually("alice exists") {
            cluster.up.allSatisfy { $0.image.users.credential(of: "alice", .sha256) != nil }
        }
    }

    /// Replaces all ACLs, and waits until the nodes that are up have them.
    func setAcls(_ bindings: [AclBinding]) throws {
        let wanted = AclSet(bindings).all
        if !cluster.up[0].image.acls.isEmpty {
            try #require(
                cluster.ask(DeleteAclsRequest(ofPrincipals: [nil]), version: 3).errors == []
            )
        }
        if !wanted.isEmpty {
            try #require(cluster.ask(CreateAclsRequest(of: wanted), version: 3).errors == [])
        }
        try cluster.eventually("the ACLs") { cluster.up.allSatisfy { $0.image.acls.all == wanted } }
    }

    /// A connection to the SASL listener, of alice unless `logsIn` is false.
    func connect(to node: NodeID = 1, logsIn: Bool = true) throws -> TestClient {
        try cluster.perform { loop in
            let client = try await TestClient.open(.init(host: "node\(node)", port: 9093), on: loop)
            if logsIn { try await client.logIn(.scramSHA256, "alice", "alice") }
            return client
        }
    }

    /// A request of alice: over `client`, or else over her one connection to node 1.
    func ask<R: KafkaRequest>(
        _ request: R,
        version: Int16,
        over client: TestClient? = nil
    ) throws -> R.Response {
        if client == nil && session == nil { session = try connect() }
        let client = try unwrap(client ?? session)
        return try cluster.perform { _ in try await client.call(request, version: version) }
    }

    /// Whether the node closes the connection instead of responding.
    func closes<R: KafkaRequest>(_ client: TestClient, on request: R, version: Int16) throws -> Bool
    {
        let frame = try TestClient.frame(request, version: version, correlationID: 1)
        return try cluster.perform { _ in
            defer { client.socket.close() }
            try await client.send(frame)
            return (try? await client.receive()) == nil
        }
    }

    /// Where every log of node 1 begins and ends, the metadata's and the coordinators' included.
    func logRanges() throws -> [TopicPartition: Range<Offset>] {
        _ = cluster.simulation.run(for: .milliseconds(20))
        let shards = try unwrap(cluster.machine(1).node).admin.shards
        return try cluster.perform { _ in
            var ranges: [TopicPartition: Range<Offset>] = [:]
            for shard in shards {
                let found = await shard.readEach {
                    $0.log.logStartOffset..<$0.log.logEndOffset
                }
                ranges.merge(found) { first, _ in first }
            }
            return ranges
        }
    }

    /// Commits offset 1 of each topic's first partition, as the super user.
    func commit(_ topics: [String], in group: String) throws {
        var find = FindCoordinatorRequest()
        find.key = group
        _ = try cluster.ask(find, version: 0)
        let request = OffsetCommitRequest(offset: 1, of: topics, in: group)
        try cluster.eventually("a commit") { (try? cluster.ask(request, version: 8).errors) == [] }
    }

    /// The audit events of alice.
    var events: [AuditEvent.Details] {
        audit.events.filter { $0.client.principal == Self.alice }.map(\.details)
    }
}

extension AclBinding {
    static func alice(may operation: AclOperation, _ type: ResourceType, _ name: String) -> Self {
        Self(.allow, AuthorizedCluster.alice, operation, on: type, name)
    }
}

extension KafkaMessage {
    /// The errors of a response, at whatever depth they are.
    var errors: Set<ErrorCode> { Self.errors(in: self) }

    private static func errors(in value: Any) -> Set<ErrorCode> {
        Mirror(reflecting: value).children.reduce(into: []) { found, child in
            if child.label == "errorCode" || child.label == "partitionErrorCode" {
                guard let code = child.value as? Int16, code != 0 else { return }
                found.insert(ErrorCode(rawValue: code) ?? .unknownServerError)
            } else if !(child.value is ByteSlice), child.label != "records" {
                found.formUnion(errors(in: child.value))
            }
        }
    }
}

extension OffsetCommitRequest {
    /// For the first partition of each topic, outside any membership.
    init(offset: Int64, of names: [String], in group: String) {
        self.init()
        groupId = group
        topics = names.map { name in
            var partition = OffsetCommitRequestPartition()
            partition.committedOffset = offset
            var topic = OffsetCommitRequestTopic()
            (topic.name, topic.partitions) = (name, [partition])
            return topic
        }
    }
}

extension ConsumerGroupHeartbeatRequest {
    init(joining group: String, for topics: [String]?) {
        self.init()
        (groupId, memberId, rebalanceTimeoutMs) = (group, "member", 60_000)
        (subscribedTopicNames, topicPartitions) = (topics, [])
    }
}
