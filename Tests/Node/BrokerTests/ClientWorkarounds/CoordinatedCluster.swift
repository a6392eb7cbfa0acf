import ClusterMetadata
import KafkaClient
import KafkaMessages
import KafkaProtocol
import Platform
import Security
import Simulator
import TestSupport
import Testing

/// Three nodes with ACLs, whose group "g" has offset 1 in the topics "a" and "b".
final class CoordinatedCluster {
    static let places = ["a", "b"].map { TopicPartition(topic: $0, partition: 0) }

    let authorized: AuthorizedCluster
    let coordinator: Machine
    /// It has a replica of the group's offsets, and does not lead it.
    let other: Machine
    let third: Machine

    var nodes: NodeCluster { authorized.cluster }
    var now: Int64 { nodes.simulation.clock.monotonicNanoseconds }

    init(seed: UInt64) throws {
        authorized = try AuthorizedCluster(3, seed: seed)
        let nodes = authorized.cluster
        for topic in ["a", "b"] { try nodes.createTopic(topic, on: [[1, 2, 3]]) }
        _ = try nodes.ask(Self.lookup, version: 2)
        try nodes.eventually("a coordinator") {
            nodes.up.allSatisfy { $0.partition("__consumer_offsets")?.leadership.leader ?? -1 > 0 }
        }
        let leader = try unwrap(nodes.machine(1).partition("__consumer_offsets")).leadership.leader
        coordinator = nodes.machine(leader)
        let rest = nodes.machines.filter { $0.id != leader }
        (other, third) = (rest[0], rest[1])
        let commit = OffsetCommitRequest(offset: 1, of: ["a", "b"], in: "g")
        try #require(nodes.ask(commit, version: 8, of: coordinator).errors == [])
    }

    static var lookup: FindCoordinatorRequest {
        var request = FindCoordinatorRequest()
        request.key = "g"
        return request
    }

    /// A connection that has named its software; of alice, or else of the anonymous super user.
    func connect(
        to machine: Machine,
        software: String = "librdkafka",
        asAlice: Bool = false
    ) throws -> TestClient {
        let address = machine.address
        let client =
            asAlice
            ? try authorized.connect(to: machine.id)
            : try nodes.perform { try await TestClient.open(address, on: $0) }
        var request = ApiVersionsRequest()
        (request.clientSoftwareName, request.clientSoftwareVersion) = (software, "1")
        try #require(ask(request, version: 3, over: client).errorCode == 0)
        return client
    }

    func ask<R: KafkaRequest>(
        _ request: R,
        version: Int16,
        over client: TestClient
    ) throws -> R.Response {
        try authorized.ask(request, version: version, over: client)
    }

    /// The offsets of "g" that the client may see, by topic.
    func offsets(over client: TestClient) throws -> [String: Int64] {
        let response = try ask(OffsetFetchRequest(group: "g", nil), version: 7, over: client)
        try #require(response.errors == [])
        let found = response.topics.map { ($0.name, $0.partitions[0].committedOffset) }
        return Dictionary(uniqueKeysWithValues: found)
    }

    func run(milliseconds: Int64) { _ = nodes.simulation.run(for: .milliseconds(milliseconds)) }
}

extension Machine {
    func count(ofWorkaround name: String) -> Double? {
        gauge("chronik_client_workarounds_total{workaround=\"\(name)\"}")
    }
}
