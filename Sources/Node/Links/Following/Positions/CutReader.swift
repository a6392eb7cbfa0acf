import KafkaClient
import KafkaMessages
import KafkaProtocol
import Platform

/// Reads from a source how far its partitions must be copied; a broker that is down delays nothing.
///
/// A transaction's offsets become visible with one of its markers, maybe before the others are
/// written. So an end counts only if it was read after every such transaction had all its markers.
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
        let known = partitions.filter { goals[$0]?.isFinal == true }
        let stable = try await ends(of: known, readCommitted: true)
        let open = known.filter { stable[$0]?.end ?? -1 < bounds[$0] ?? 0 }
        let committing = await mayBeCommitting(open)
        // Markers may have been written since the first reading.
        goals.merge(try await ends(of: known.filter { !committing.contains($0) })) { $1 }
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

    /// Returns the partitions except those whose open transactions are known to be undecided.
    ///
    /// So a long transaction holds nothing back. A source hides the transactional ids that the link
    /// may not describe.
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
        let harmless = Set(listed.map(\.producerId))
            .subtracting(listed.filter { $0.transactionState == "PrepareCommit" }.map(\.producerId))
        return Set(partitions.filter { producers[$0]?.allSatisfy(harmless.contains) != true })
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
