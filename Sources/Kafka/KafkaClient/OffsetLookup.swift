import KafkaMessages
import KafkaProtocol
import Platform

/// Asks the leaders of partitions for offsets, with one request per leader.
package struct OffsetLookup: Sendable {
    package enum Position: Equatable, Sendable {
        case earliest
        case latest
        /// The first record at or after these milliseconds since 1970; offset -1 if there is none.
        case time(Int64)

        var timestamp: Int64 {
            switch self {
            case .earliest: -2
            case .latest: -1
            case .time(let milliseconds): max(milliseconds, 0)
            }
        }
    }

    package typealias Results = [TopicPartition: Result<Int64, ClientError>]

    private let cluster: ClusterClient
    private let position: Position
    private let isReadCommitted: Bool

    /// With `readCommitted`, the latest offset is the last stable one.
    package init(_ position: Position, readCommitted: Bool = false, in cluster: ClusterClient) {
        self.cluster = cluster
        self.position = position
        isReadCommitted = readCommitted
    }

    /// The offset of every partition, or the first error.
    package func offsets(
        of partitions: [TopicPartition]
    ) async throws(ClientError) -> [TopicPartition: Int64] {
        let results = try await results(of: partitions)
        var offsets: [TopicPartition: Int64] = [:]
        for partition in partitions { offsets[partition] = try results[partition]?.get() }
        return offsets
    }

    /// A result for every partition; transient errors are retried for `retryTimeout`.
    package func results(
        of partitions: [TopicPartition],
        retryTimeout: Nanoseconds? = nil
    ) async throws(ClientError) -> Results {
        var results: Results = [:]
        var (missing, window) = (partitions, RetryWindow())
        var isStale = partitions.contains { cluster.routes.node(of: .leader($0)) == nil }
        repeat {
            let topics = Set(missing.map(\.topic)).sorted()
            let metadata = isStale ? try await cluster.metadata(of: topics) : nil
            let byLeader = Dictionary(grouping: missing) { cluster.routes.node(of: .leader($0)) }
            for partition in byLeader[nil] ?? [] {
                let unknown = ClientError.refused(.leaderNotAvailable, "partition \(partition)")
                results[partition] = .failure(metadata?.reasonForNoLeader(of: partition) ?? unknown)
            }
            let shares = byLeader.compactMap { leader, led in leader.map { ($0, led) } }
                .sorted { $0.0 < $1.0 }
            let responses = await cluster.concurrently(shares) { share async throws(ClientError) in
                try await ask(share.0, for: share.1)
            }
            for (share, response) in zip(shares, responses) {
                for partition in share.1 {
                    let absent = ClientError.malformedResponse("ListOffsets lacks a partition")
                    results[partition] = response.flatMap { $0[partition] ?? .failure(absent) }
                }
            }
            missing = missing.filter { isTransient(results[$0], of: $0) }
            if missing.isEmpty { break }
            isStale = true
        } while await cluster.backOff(&window, timeout: retryTimeout)
        return results
    }

    /// A leader may learn of a new partition after the broker that named it.
    private func isTransient(_ result: Result<Int64, ClientError>?, of key: TopicPartition) -> Bool
    {
        guard case .failure(let error) = result else { return false }
        let hasLeader = cluster.routes.node(of: .leader(key)) != nil
        return hasLeader ? error.isRetriable : error.code?.isTransient == true
    }

    private func ask(
        _ leader: Int32,
        for partitions: [TopicPartition]
    ) async throws(ClientError) -> Results {
        let request = ListOffsetsRequest(
            position,
            of: partitions,
            readCommitted: isReadCommitted,
            timeoutMs: 30_000
        )
        let response = try await cluster.sendOnce(
            request,
            to: .broker(leader),
            versions: 1...Int16.max
        )
        var results: Results = [:]
        for topic in response.topics {
            for entry in topic.partitions {
                let partition = TopicPartition(topic: topic.name, partition: entry.partitionIndex)
                results[partition] =
                    entry.errorCode == 0
                    ? .success(entry.offset)
                    : .failure(.errorCode(entry.errorCode, "offsets of partition \(partition)"))
            }
        }
        return results
    }
}
