import Bytes
import KafkaMessages
import KafkaProtocol
import Platform

/// Consumes one topic in a share group (KIP-932); confined to its cluster's loop.
///
/// It asks the leaders in turn, and sends heartbeats only while it is polled.
package final class ShareConsumer {
    /// How many records a poll acquires.
    package struct Limit: Sendable {
        let records: Int32
        /// Otherwise the leader rounds up to whole batches, as it always does before Kafka 4.2.
        let isStrict: Bool

        package init(records: Int32, isStrict: Bool) {
            self.records = records
            self.isStrict = isStrict
        }
    }

    /// Offsets that are locked for this consumer; some may hold no record.
    package struct Delivery {
        package let partition: TopicPartition
        /// Ascending.
        package let acquired: [(offsets: ClosedRange<Int64>, deliveryCount: Int16)]
        /// Whole batches, which may hold other records too.
        package let batches: ByteRope
        fileprivate let session: ShareSession

        /// Accepts the acquired offsets below `end`; the next poll or close sends the
        /// acknowledgement.
        ///
        /// Call it at most once, and before the next poll.
        package func accept(below end: Int64 = .max) {
            for (offsets, _) in acquired where offsets.lowerBound < end {
                let last = min(offsets.upperBound, end - 1)
                session.accept(offsets.lowerBound...last, of: partition.partition)
            }
        }

        package func isAcquired(_ offset: Int64) -> Bool {
            acquired.contains { $0.offsets.contains(offset) }
        }
    }

    package let outcomes = ShareOutcomes()
    private let topic: String
    private let cluster: ClusterClient
    private let member: ShareMembership
    private var sessions: [Int32: ShareSession] = [:]
    private var turn = 0

    /// Joins the group; the topic must exist.
    package init(
        group: String,
        topic: String,
        memberID: KafkaUUID,
        in cluster: ClusterClient
    ) async throws(ClientError) {
        self.topic = topic
        self.cluster = cluster
        // A broker without share groups says so here, before anything is retried.
        _ = try await cluster.version(of: ShareFetchRequest.self)
        member = ShareMembership(
            group: group,
            id: "\(memberID)",
            topic: topic,
            topicID: try await cluster.metadata(of: [topic]).topic(topic).topicId,
            in: cluster
        )
        try await member.maintain()
    }

    /// Sends a heartbeat if one is due, and says whether the member has partitions.
    package func isAssigned() async throws(ClientError) -> Bool {
        try await member.maintain()
        return !member.partitions.isEmpty
    }

    /// The records of the next leader that has any; none after each was asked and `wait` is over.
    package func poll(_ limit: Limit, wait: Nanoseconds) async throws(ClientError) -> [Delivery] {
        var window = RetryWindow()
        while true {
            guard try await isAssigned() else {
                await closeSessions { _, _ in true }
                await cluster.loop.sleep(for: wait)
                return []
            }
            do {
                return try await fetchInTurn(limit, wait: wait)
            } catch {
                guard error.isRetriable, await cluster.backOff(&window) else { throw error }
                // After a failure the old leaders are tried, and the retry timeout bounds that.
                _ = try? await cluster.refresh([topic])
            }
        }
    }

    /// Sends what was accepted, releases the rest, and leaves the group.
    package func close() async {
        await closeSessions { _, _ in true }
        await member.leave()
    }

    private func fetchInTurn(
        _ limit: Limit,
        wait: Nanoseconds
    ) async throws(ClientError) -> [Delivery] {
        let byLeader = Dictionary(grouping: member.partitions) {
            cluster.routes.node(of: .leader(TopicPartition(topic: topic, partition: $0)))
        }
        await closeSessions { byLeader[$0] != $1.partitions || !$1.isReusable }
        let leaders = byLeader.keys.compactMap(\.self).sorted()
        var failure = byLeader[nil].map { _ in
            ClientError.refused(.leaderNotAvailable, "topic \(topic)")
        }
        // While one leader has records, the idle ones must not make the consumer wait.
        let waits = (leaders.count > 1 ? [0] : []) + [wait / Int64(max(1, leaders.count))]
        for wait in waits {
            for _ in leaders {
                turn = (turn + 1) % leaders.count
                do {
                    let leader = leaders[turn]
                    let session = try await session(with: leader, byLeader[leader] ?? [])
                    let deliveries = try await fetch(from: session, limit, wait: wait)
                    if deliveries.isEmpty { continue }
                    // The records are locked for this member, so a failed refresh must not drop them.
                    if failure != nil { _ = try? await cluster.refresh([topic]) }
                    return deliveries
                } catch {
                    guard error.isRetriable else { throw error }
                    failure = error
                }
            }
        }
        if let failure { throw failure }
        return []
    }

    /// A partition's error is thrown only without records, which would otherwise stay locked.
    private func fetch(
        from session: ShareSession,
        _ limit: Limit,
        wait: Nanoseconds
    ) async throws(ClientError) -> [Delivery] {
        let milliseconds = Int32(clamping: wait.inMilliseconds.rawValue)
        let results = try await session.fetch(limit, waitMilliseconds: milliseconds)
        let deliveries = results.compactMap { result -> Delivery? in
            let ranges = result.acquiredRecords.filter {
                $0.firstOffset >= 0 && $0.firstOffset <= $0.lastOffset && $0.lastOffset < .max
            }
            guard result.errorCode == 0, !ranges.isEmpty else { return nil }
            return Delivery(
                partition: TopicPartition(topic: topic, partition: result.partitionIndex),
                acquired: ranges.sorted { $0.firstOffset < $1.firstOffset }
                    .map { ($0.firstOffset...$0.lastOffset, $0.deliveryCount) },
                batches: result.records,
                session: session
            )
        }
        guard let failed = results.first(where: { $0.errorCode != 0 }) else { return deliveries }
        guard deliveries.isEmpty else {
            _ = try? await cluster.refresh([topic])
            return deliveries
        }
        let subject = "partition \(topic)-\(failed.partitionIndex)"
        throw .errorCode(failed.errorCode, subject, message: failed.errorMessage)
    }

    private func session(
        with leader: Int32,
        _ partitions: [Int32]
    ) async throws(ClientError) -> ShareSession {
        if let session = sessions[leader], session.isReusable { return session }
        await sessions.removeValue(forKey: leader)?.close()
        let connection = try await SocketConnection.connect(
            to: cluster.address(of: .broker(leader)),
            cluster.settings,
            on: cluster.loop
        )
        let session = ShareSession(
            of: member,
            partitions: partitions,
            on: connection,
            countingIn: outcomes
        )
        sessions[leader] = session
        return session
    }

    private func closeSessions(where isObsolete: (_ leader: Int32, ShareSession) -> Bool) async {
        for leader in sessions.filter({ isObsolete($0, $1) }).keys.sorted() {
            await sessions.removeValue(forKey: leader)?.close()
        }
    }
}
