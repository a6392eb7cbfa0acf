import KafkaClient
import KafkaMessages
import KafkaProtocol
import Platform

/// Reads the end offsets of a ``SourceCut``; a broker that is down delays no other's partitions.
///
/// A transaction's committed offsets become visible once `__consumer_offsets` has its commit marker,
/// which may be before its output partitions have theirs. A failover would abort those outputs. So an
/// end is final only if it was read while no transaction below it was in the middle of its commit.
struct CutReader {
    typealias Goals = [TopicPartition: CutRules.Goal]

    let client: ClusterClient

    /// With `earlier` goals, transactions that have begun since those were read do not matter.
    func goals(
        of partitions: [TopicPartition],
        after earlier: Goals = [:]
    ) async throws(ClientError) -> Goals {
        guard !partitions.isEmpty else { return [:] }
        var goals = try await ends(of: partitions)
        let bounds = goals.compactMapValues(\.end).merging(earlier.compactMapValues(\.end)) { $1 }
        let responded = partitions.filter { goals[$0]?.isFinal == true }
        let stable = try await ends(of: responded, readCommitted: true)
        let withOpenTransaction = responded.filter { id in
            guard let bound = bounds[id] else {
                preconditionFailure("\(id) is final without an end")
            }
            let lastStable = stable[id]?.end ?? -1
            return lastStable < bound
        }
        let committing = await mayBeCommitting(withOpenTransaction)
        // Markers may have been written since the ends were first read.
        goals.merge(try await ends(of: responded.filter { !committing.contains($0) })) { $1 }
        for id in committing { goals[id] = bounds[id].map { .afterTransactions(below: $0) } }
        return goals
    }

    private func ends(
        of partitions: [TopicPartition],
        readCommitted: Bool = false
    ) async throws(ClientError) -> Goals {
        guard !partitions.isEmpty else { return [:] }
        return try await OffsetLookup(.latest, readCommitted: readCommitted, in: client)
            .results(of: partitions, retryTimeout: 0).mapValues { result in
                switch result {
                case .success(let end): .end(Offset(end))
                case .failure(let error):
                    error.code == .leaderNotAvailable ? .leaderless : .unknown(message(of: error))
                }
            }
    }

    /// Returns the partitions in which an open transaction may be writing its commit markers.
    ///
    /// A transaction that is merely long holds nothing back. One whose state is unknown does: its
    /// broker did not respond, or the link may not describe its transactional id.
    private func mayBeCommitting(_ partitions: [TopicPartition]) async -> Set<TopicPartition> {
        guard !partitions.isEmpty else { return [] }
        let producers = await openProducers(in: partitions)
        var request = ListTransactionsRequest()
        request.producerIdFilters = Set(producers.values.joined()).sorted()
        let brokers = request.producerIdFilters.isEmpty ? [] : client.routes.brokers.keys.sorted()
        let responses = await client.concurrently(brokers) {
            [client, request] broker async throws(ClientError) in
            try await client.sendOnce(request, to: .broker(broker))
        }
        let listed = responses.compactMap { try? $0.get() }.flatMap(\.transactionStates)
        let notCommitting = Set(listed.map(\.producerId))
            .subtracting(listed.filter { $0.transactionState == "PrepareCommit" }.map(\.producerId))
        return Set(partitions.filter { producers[$0]?.allSatisfy(notCommitting.contains) != true })
    }

    /// The producers with an open transaction, for the partitions whose leaders respond.
    private func openProducers(in partitions: [TopicPartition]) async -> [TopicPartition: [Int64]] {
        let byLeader = Dictionary(grouping: partitions) {
            client.routes.node(of: .leader($0)) ?? -1
        }
        let responses = await client.concurrently(byLeader.sorted { $0.key < $1.key }) {
            [client] led async throws(ClientError) in
            try await client.sendOnce(DescribeProducersRequest(led.value), to: .broker(led.key))
        }
        var producers: [TopicPartition: [Int64]] = [:]
        for topic in responses.compactMap({ try? $0.get() }).flatMap(\.topics) {
            for entry in topic.partitions where entry.errorCode == 0 {
                producers[TopicPartition(topic: topic.name, partition: entry.partitionIndex)] =
                    entry.activeProducers.filter { $0.currentTxnStartOffset >= 0 }.map(\.producerId)
            }
        }
        return producers
    }
}
