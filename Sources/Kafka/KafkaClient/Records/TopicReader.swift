import KafkaMessages
import KafkaProtocol
import Platform

/// Reads ranges of offsets from the leaders of partitions; confined to its cluster's loop.
package final class TopicReader {
    package enum Event {
        case records([Record], partition: TopicPartition)
        /// Retention or a deletion has removed these offsets before they were read.
        case skipped(Range<Int64>, partition: TopicPartition)
    }

    private typealias Fetched = Result<FetchResponse.PartitionData, ClientError>

    private struct Cursor {
        var range: Range<Int64>
        var retry = RetryWindow()
    }

    private static let partitionBytes: Int32 = 1 << 20
    private static let responseBytes: Int32 = 16 << 20
    /// Short, because a round lasts until its last leader has responded.
    private static let idleWaitMilliseconds: Int32 = 200

    /// The next offset of each partition, including those that are read to their end.
    ///
    /// It advances once a fetch has been handled completely.
    package private(set) var positions: [TopicPartition: Int64] = [:]
    private let cluster: ClusterClient
    private let isReadCommitted: Bool
    private var cursors: [TopicPartition: Cursor] = [:]
    private var round = 0
    private var lastAdvance: (round: Int, time: MonotonicTime) = (0, 0)

    /// A range that ends at `Int64.max` is followed for ever.
    package init(
        ranges: [TopicPartition: Range<Int64>],
        readCommitted: Bool,
        in cluster: ClusterClient
    ) {
        self.cluster = cluster
        isReadCommitted = readCommitted
        add(ranges)
    }

    package var isDone: Bool { cursors.isEmpty }

    package func add(_ ranges: [TopicPartition: Range<Int64>]) {
        for (partition, range) in ranges {
            positions[partition] = range.lowerBound
            cursors[partition] = range.isEmpty ? nil : Cursor(range: range)
        }
        lastAdvance.time = now
    }

    package func keep(only partitions: Set<TopicPartition>) {
        for partition in positions.keys where !partitions.contains(partition) {
            (positions[partition], cursors[partition]) = (nil, nil)
        }
    }

    /// Reads until every range is read or `handle` returns false.
    package func read(_ handle: (Event) async -> Bool) async throws(ClientError) {
        while !isDone, try await readRound(handle) {}
    }

    /// Handles one fetch from each leader; false if `handle` has ended it.
    @discardableResult
    package func readRound(_ handle: (Event) async -> Bool) async throws(ClientError) -> Bool {
        var failed: Set<String> = []
        for (partition, result) in await fetchRound() {
            do {
                guard try await take(result.get(), of: partition, handle) else { return false }
            } catch {
                let timeout = cluster.settings.retryTimeout
                guard error.isRetriable,
                    cursors[partition]?.retry.allowsRetry(at: now, timeout: timeout) == true
                else { throw error }
                failed.insert(partition.topic)
            }
        }
        guard !failed.isEmpty else { return true }
        await cluster.backOff()
        // After a failure the old leaders are tried, and the retry timeout bounds that.
        _ = try? await cluster.refresh(failed.sorted())
        return true
    }

    private var now: MonotonicTime { cluster.loop.clock.monotonic }

    private func take(
        _ data: FetchResponse.PartitionData,
        of partition: TopicPartition,
        _ handle: (Event) async -> Bool
    ) async throws(ClientError) -> Bool {
        guard let range = cursors[partition]?.range else { return true }
        let location = "offset \(range.lowerBound) of \(partition)"
        if data.errorCode == ErrorCode.offsetOutOfRange.rawValue,
            let start = try await OffsetLookup(.earliest, in: cluster).offsets(of: [partition])
                .first?.value, start > range.lowerBound
        {
            advance(partition, to: start)
            return await handle(.skipped(range.lowerBound..<start, partition: partition))
        }
        try ClientError.check(data.errorCode, location)
        var fetched = FetchedRecords(data, of: partition, in: range)
        while let records = try fetched.next() {
            if records.isEmpty { continue }
            guard await handle(.records(records, partition: partition)) else { return false }
        }
        if fetched.position > range.lowerBound {
            advance(partition, to: fetched.position)
            return true
        }
        cursors[partition]?.retry = RetryWindow()
        // Records in object storage take a while; a log that has lost its end never has them.
        let limit = cluster.settings.requestTimeout + cluster.settings.retryTimeout
        guard range.upperBound == .max || now - lastAdvance.time < limit else {
            throw .malformedResponse("fetches keep returning nothing for \(location)")
        }
        return true
    }

    private func advance(_ partition: TopicPartition, to position: Int64) {
        guard let end = cursors[partition]?.range.upperBound else { return }
        cursors[partition] = position < end ? Cursor(range: position..<end) : nil
        positions[partition] = min(position, end)
        lastAdvance = (round, now)
    }

    /// One fetch from each leader, with a result for every partition.
    private func fetchRound() async -> [(TopicPartition, Fetched)] {
        let byLeader = Dictionary(grouping: cursors.keys.sorted()) {
            cluster.routes.node(of: .leader($0))
        }
        let shares = byLeader.compactMap { leader, led in leader.map { ($0, led, request(led)) } }
        round += 1
        let responses = await cluster.concurrently(shares) {
            [cluster] share async throws(ClientError) in
            // Later versions name topics by id.
            let response = try await cluster.sendOnce(
                share.2,
                to: .broker(share.0),
                versions: 4...12
            )
            try ClientError.check(response.errorCode, "Fetch")
            let pairs = response.responses.flatMap { topic in
                topic.partitions.map {
                    (TopicPartition(topic: topic.topic, partition: $0.partitionIndex), $0)
                }
            }
            return Dictionary(pairs) { first, _ in first }
        }
        var results: [TopicPartition: Fetched] = [:]
        for partition in byLeader[nil] ?? [] {
            results[partition] = .failure(.refused(.leaderNotAvailable, "partition \(partition)"))
        }
        for (share, response) in zip(shares, responses) {
            // A broker may leave out a partition for which the response had no space.
            for id in share.1 { results[id] = response.map { $0[id] ?? .init() } }
        }
        return results.sorted { $0.key < $1.key }.map { ($0.key, $0.value) }
    }

    private func request(_ partitions: [TopicPartition]) -> FetchRequest {
        // Partitions take turns at the front, so that full responses starve none.
        let first = round % partitions.count
        let offsets = (partitions[first...] + partitions[..<first]).map {
            ($0, cursors[$0]?.range.lowerBound ?? 0)
        }
        var request = FetchRequest(offsets, partitionBytes: Self.partitionBytes)
        // While records come, an idle leader must not hold up the others.
        request.maxWaitMs = lastAdvance.round == round ? 0 : Self.idleWaitMilliseconds
        request.minBytes = 1
        request.maxBytes = Self.responseBytes
        request.isolationLevel = isReadCommitted ? 1 : 0
        return request
    }
}
