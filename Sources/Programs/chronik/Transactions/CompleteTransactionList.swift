import KafkaClient
import KafkaMessages
import KafkaProtocol
import Security

/// Lists transactions completely, or fails.
///
/// ListTransactions silently omits the ids that the user may not describe, and those of a coordinator
/// that is down or moving. Either would make a live transaction look as if it hung.
struct CompleteTransactionList {
    private static let log = "__transaction_state"

    let client: BatchClient

    func transactions(of producerIDs: [Int64]) async throws -> [TransactionQueries.Description] {
        try await requireEveryID()
        let epochs = try await coordinatorEpochs()
        var request = ListTransactionsRequest()
        request.producerIdFilters = producerIDs
        let found = try await TransactionQueries(client: client).list(request).map { try $0.get() }
        try await requireSameCoordinators(epochs)
        return found
    }

    /// For each set of ACLs that some transactional id matches, one such id.
    ///
    /// The broker decides alike for ids that match the same ACLs. An id is either named by an ACL,
    /// or matches the same ones as any other unnamed id with its longest named prefix. Returns
    /// `nil` if the ACLs leave no short id of that kind.
    static func representativeIDs(of acls: [AclBinding]) -> [String]? {
        let relevant = acls.filter { $0.resourceType == .transactionalID }
        let names = Set(relevant.map(\.resourceName))
        let prefixes = Set(relevant.filter { $0.pattern == .prefixed }.map(\.resourceName) + [""])
        var ids = names
        for prefix in prefixes {
            let longer = (UInt8(0x21)...0x7e).lazy.map { prefix + String(Unicode.Scalar($0)) }
            guard let unnamed = longer.first(where: { !names.contains($0) }) else { return nil }
            ids.insert(unnamed)
        }
        return ids.sorted()
    }

    private func acls() async throws(ClientError) -> [AclBinding] {
        do {
            return try await AclList.all(in: client.cluster)
        } catch {
            guard error.code == .securityDisabled else { throw error }
            return []
        }
    }

    /// Only the broker knows the user's principal and host, so it is asked about sample ids.
    private func requireEveryID() async throws {
        guard let ids = Self.representativeIDs(of: try await acls()) else {
            throw CommandError(
                "the ACLs name too many transactional ids to show that none is hidden",
                remedy: "use `kafka-transactions.sh abort` as a super user"
            )
        }
        let results = try await TransactionQueries(client: client).describe(ids)
        for id in ids {
            guard let error = results[id]?.error, error.code != .transactionalIdNotFound else {
                continue
            }
            guard error.code == .transactionalIdAuthorizationFailed else { throw error }
            throw CommandError(
                "this user may not describe every transactional id, such as '\(id.wireText)', "
                    + "so a live transaction may seem to hang",
                remedy: "use a user with --operation describe --transactional-id '*' and no denial",
                exitCode: .denied
            )
        }
    }

    /// The leader epoch of each partition of the coordinators' log.
    private func coordinatorEpochs() async throws -> [TopicPartition: Int32] {
        guard let topic = try await client.cluster.metadata(of: [Self.log]).topics.first else {
            throw ClientError.malformedResponse("Metadata without \(Self.log)")
        }
        try ClientError.check(topic.errorCode, "topic \(Self.log)")
        var epochs: [TopicPartition: Int32] = [:]
        for state in topic.partitions {
            let partition = TopicPartition(topic: Self.log, partition: state.partitionIndex)
            guard client.cluster.routes.brokers[state.leaderId] != nil, state.leaderEpoch >= 0
            else { throw ClientError.refused(.coordinatorNotAvailable, "partition \(partition)") }
            epochs[partition] = state.leaderEpoch
        }
        return epochs
    }

    /// A broker that still leads in the epoch from before the list was the coordinator throughout.
    private func requireSameCoordinators(_ epochs: [TopicPartition: Int32]) async throws {
        let results = try await client.ask(about: epochs.keys.sorted(), .leader(\.self)) { batch in
            var topic = ListOffsetsRequest.ListOffsetsTopic()
            topic.name = Self.log
            topic.partitions = batch.map {
                var entry = ListOffsetsRequest.ListOffsetsPartition()
                (entry.partitionIndex, entry.timestamp) = ($0.partition, -1)
                entry.currentLeaderEpoch = epochs[$0] ?? 0
                return entry
            }
            var request = ListOffsetsRequest()
            (request.replicaId, request.topics) = (-1, [topic])
            return request
        } entries: { response, _ in
            response.topics.flatMap(\.partitions).map {
                let id = TopicPartition(topic: Self.log, partition: $0.partitionIndex)
                return .init(id, (), code: $0.errorCode, "partition \(id)")
            }
        }
        for result in results.values { try result.get() }
    }
}
