import Bytes
import ClusterMetadata
import KafkaMessages
import KafkaProtocol
import Platform
import Simulator
import TestSupport
import Testing

/// A transactional producer of a simulated cluster, which retries as clients do.
final class TransactionalProducer {
    private static let retriable: Set<ErrorCode> = [
        .coordinatorLoadInProgress, .coordinatorNotAvailable, .notCoordinator,
        .concurrentTransactions, .notLeaderOrFollower, .notEnoughReplicas,
    ]

    let cluster: NodeCluster
    let id: String
    /// Whether it speaks KIP-890's protocol.
    let bumpsEpoch: Bool
    private(set) var identity = ProducerIdentity(id: -1, epoch: -1) {
        didSet { if identity != oldValue { sequences = [:] } }
    }
    private var sequences: [String: Int32] = [:]

    init(
        _ cluster: NodeCluster,
        id: String = "app",
        bumpsEpoch: Bool,
        timeout: Int32 = 300_000
    ) throws {
        (self.cluster, self.id, self.bumpsEpoch) = (cluster, id, bumpsEpoch)
        try cluster.eventually("level 2") {
            cluster.up.allSatisfy { $0.image.featureLevel >= .level2 }
        }
        var request = InitProducerIdRequest()
        (request.transactionalId, request.transactionTimeoutMs) = (id, timeout)
        let response = try call(request, version: 5, \.errorCode)
        try #require(response.errorCode == 0)
        identity = ProducerIdentity(id: response.producerId, epoch: response.producerEpoch)
    }

    private func retrying<Response>(
        _ code: (Response) -> Int16,
        _ attempt: () throws -> Response?
    ) throws -> Response {
        var last: Response?
        for _ in 0..<600 {
            last = try attempt()
            if let last, !Self.retriable.contains(ErrorCode(rawValue: code(last)) ?? .none) {
                break
            }
            _ = cluster.simulation.run(for: .milliseconds(50))
        }
        return try unwrap(last)
    }

    /// The coordinator, as `machine` or any node that is up knows it.
    func coordinator(knownTo machine: Machine? = nil) throws -> Machine {
        var request = FindCoordinatorRequest()
        (request.key, request.keyType) = (id, 1)
        let found = try retrying({ (response: FindCoordinatorResponse) in response.errorCode }) {
            let response = try cluster.ask(request, version: 3, of: machine)
            let isUp = cluster.up.contains { $0.id == NodeID(response.nodeId) }
            return response.errorCode != 0 || isUp ? response : nil
        }
        try #require(found.errorCode == 0)
        return cluster.machine(NodeID(found.nodeId))
    }

    func call<R: KafkaRequest>(
        _ request: R,
        version: Int16,
        _ code: (R.Response) -> Int16
    ) throws -> R.Response {
        try retrying(code) { try cluster.ask(request, version: version, of: coordinator()) }
    }

    /// For the first partition of each topic.
    func addRequest(_ topics: [String]) -> AddPartitionsToTxnRequest {
        var request = AddPartitionsToTxnRequest()
        request.v3AndBelowTransactionalId = id
        (request.v3AndBelowProducerId, request.v3AndBelowProducerEpoch) = (
            identity.id, identity.epoch
        )
        request.v3AndBelowTopics = topics.map { name in
            var topic = AddPartitionsToTxnRequest.AddPartitionsToTxnTopic()
            (topic.name, topic.partitions) = (name, [0])
            return topic
        }
        return request
    }

    func endRequest(commits: Bool) -> EndTxnRequest {
        var request = EndTxnRequest()
        (request.transactionalId, request.committed) = (id, commits)
        (request.producerId, request.producerEpoch) = (identity.id, identity.epoch)
        return request
    }

    var endVersion: Int16 { bumpsEpoch ? 5 : 3 }

    /// One record to the topic's first partition, which joins the transaction.
    func send(_ value: String, to topic: String) throws {
        if !bumpsEpoch {
            let added = try call(addRequest([topic]), version: 3) { $0.codes[0].rawValue }
            try #require(added.codes == [ErrorCode.none])
        }
        var builder = RecordBatchBuilder(baseTimestamp: 1_750_000_000_000)
        (builder.producerID, builder.producerEpoch) = (identity.id, identity.epoch)
        builder.baseSequence = sequences[topic, default: 0]
        builder.kind = .transactional
        builder.append(key: nil, value: ByteSlice(Array(value.utf8)))
        var request = ProduceRequest(ByteSlice(), to: topic, 0)
        request.transactionalId = id
        request.topicData[0].partitionData[0].records = ByteRope(builder.finish().bytes)
        let code = try retrying({ (code: Int16) in code }) {
            guard let leader = leader(of: topic) else { return nil }
            return try cluster.ask(request, version: bumpsEpoch ? 12 : 9, of: leader)
                .responses[0].partitionResponses[0].errorCode
        }
        try #require(code == 0)
        sequences[topic, default: 0] += 1
    }

    func end(commits: Bool) throws {
        let response = try call(endRequest(commits: commits), version: endVersion, \.errorCode)
        try #require(response.errorCode == 0)
        guard bumpsEpoch else { return }
        identity = ProducerIdentity(id: response.producerId, epoch: response.producerEpoch)
    }

    func describe() throws -> DescribeTransactionsResponse.TransactionState {
        var request = DescribeTransactionsRequest()
        request.transactionalIds = [id]
        return try call(request, version: 0) { $0.transactionStates[0].errorCode }
            .transactionStates[0]
    }

    func wait(for state: String) throws {
        for _ in 0..<600 {
            if try describe().transactionState == state { return }
            _ = cluster.simulation.run(for: .milliseconds(50))
        }
        try #require(try describe().transactionState == state)
    }

    private func leader(of topic: String) -> Machine? {
        // A standalone node reports no leaderships.
        if cluster.machines.count == 1 { return cluster.up.first }
        return cluster.up.first { $0.partition(topic)?.leadership.leader == $0.id }
    }

    /// The topic's first partition up to its last stable offset: values, "commit" and "abort".
    func stableLog(of topic: String) throws -> [String] {
        var request = FetchRequest(topic, 0, from: 0)
        request.isolationLevel = 1
        let response = try retrying({ (found: FetchResponse) in
            found.responses[0].partitions[0].errorCode
        }) {
            try leader(of: topic).map { try cluster.ask(request, version: 11, of: $0) }
        }
        var rest = try unwrap(response.responses[0].partitions[0].records?.joined())
        var log: [String] = []
        while !rest.isEmpty {
            let length = Int(rest.loadBigEndian(at: 8) as Int32) + 12
            let batch = try RecordBatch.framed(rest.prefix(length))
            if let marker = TransactionMarker(batch) {
                log.append("\(marker.outcome)")
            } else {
                log += try batch.records().compactMap(\.value).map {
                    $0.withUnsafeBytes { String(decoding: $0, as: UTF8.self) }
                }
            }
            rest = rest.dropFirst(length)
        }
        return log
    }
}

extension AddPartitionsToTxnResponse {
    var codes: [ErrorCode] {
        (resultsByTopicV3AndBelow + resultsByTransaction.flatMap(\.topicResults))
            .flatMap(\.resultsByPartition)
            .map { ErrorCode(rawValue: $0.partitionErrorCode) ?? .unknownServerError }
    }
}
