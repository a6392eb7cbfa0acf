import Bytes
import KafkaClient
import KafkaMessages
import KafkaProtocol
import Platform

/// Distinguishes a source that has lost cached records from one whose log has diverged.
///
/// Both end the epoch of the mirror's last record early. After a loss, the source skips every
/// offset that it may have served, so none of its records contradicts the mirror's.
struct LossProbe {
    /// The offsets that a source skips after a loss, in every release with write caching.
    private static let skippedOffsets: Int64 = 1_000_000
    private static let maxGapBatches = 16
    /// The only version that has the last fetched epoch and names its topics.
    private static let version: Int16 = 12

    let client: ClusterClient
    /// The mirror's end.
    let position: SourcePosition

    /// Returns the mirror's offsets that the source has lost; `nil` if a loss explains nothing.
    func lostOffsets() async throws(ClientError) -> Range<Offset>? {
        let end = position.offset
        guard position.lastEpoch >= 0,
            try await client.version(of: FetchRequest.self) >= Self.version,
            let reply = try await fetch(end, after: position.lastEpoch),
            case let first = Offset(reply.divergingEpoch.endOffset),
            (0..<MirrorIntake.offsetLimit).contains(first)
        else { return nil }
        var cursor = first
        for _ in 0..<Self.maxGapBatches {
            guard let data = try await fetch(cursor) else { return nil }
            // A deletion may have cut the beginning of the gap off.
            let isCut = first > 0 && first < end && first == Offset(data.logStartOffset)
            let needed = isCut ? end : max(end, first + Self.skippedOffsets)
            guard Offset(data.highWatermark) >= needed else { return nil }
            guard let records = data.records?.joined(), !records.isEmpty else {
                throw .refused(
                    .offsetNotAvailable,
                    "the source sends no batch for offset \(cursor)"
                )
            }
            guard let batch = try? RecordBatch.framed(records), batch.isIntact,
                (0..<MirrorIntake.offsetLimit).contains(batch.baseOffset)
            else { return nil }
            cursor = (batch.isGap ? batch.nextOffset : batch.baseOffset)
            if cursor >= needed { return min(first, end)..<end }
            guard batch.isGap else { return nil }
        }
        return nil
    }

    /// Fetches one batch; `nil` if the offset is out of range.
    private func fetch(
        _ offset: Offset,
        after epoch: LeaderEpoch = -1
    ) async throws(ClientError) -> FetchResponse.PartitionData? {
        var request = FetchRequest(position.partition, from: offset, bytes: 1)
        request.topics[0].partitions[0].currentLeaderEpoch = position.leaderEpoch.rawValue
        request.topics[0].partitions[0].lastFetchedEpoch = epoch.rawValue
        let response = try await client.send(
            request,
            to: .leader(position.partition),
            versions: Self.version...Self.version
        )
        let data = response.responses.first?.partitions.first
        let code = data?.errorCode ?? ErrorCode.unknownServerError.rawValue
        guard code != ErrorCode.offsetOutOfRange.rawValue else { return nil }
        try ClientError.check(code, "the fetch of offset \(offset)")
        return data
    }
}

extension FetchRequest {
    /// A request for one partition, by its name and without a session.
    init(_ id: TopicPartition, from offset: Offset, bytes: Int32) {
        self.init()
        var partition = FetchPartition()
        (partition.partition, partition.fetchOffset) = (id.partition, offset.rawValue)
        partition.partitionMaxBytes = bytes
        var topic = FetchTopic()
        (topic.topic, topic.partitions) = (id.topic, [partition])
        (sessionEpoch, maxBytes, topics) = (-1, bytes, [topic])
    }
}
