import Bytes
import ClusterMetadata
import ControlPlane
import KafkaClient
import KafkaMessages
import KafkaProtocol
import NodeCore
import Partitions
import Platform

/// Identifies a record batch without its records.
struct BatchFingerprint: Sendable, Equatable {
    /// The attribute of a batch that compaction has stamped with the time when its tombstones go.
    private static let deleteHorizon: Int16 = 0x40

    let offsets: ClosedRange<Offset>
    let recordCount: Int32
    let checksum: UInt32
    var byteCount = 0
    var isStamped = false

    /// Compaction rewrites and removes batches, on each side at its own time.
    ///
    /// Only it leaves fewer records in the same offsets, so that holds even if it is turned off again.
    func contradicts(_ other: Self, isCompacted: Bool) -> Bool {
        guard recordCount > 0, other.recordCount > 0, !isStamped, !other.isStamped else {
            return false
        }
        guard offsets == other.offsets, recordCount == other.recordCount else {
            return !isCompacted && offsets != other.offsets
        }
        return checksum != other.checksum
    }
}

extension BatchFingerprint {
    /// Reads the first batch of these records; `nil` without a whole header of format 2.
    init?(_ records: ByteSlice) {
        guard records.count >= RecordBatch.headerBytes, records[16] == 2 else { return nil }
        let base: Int64 = records.loadBigEndian(at: 0)
        let delta = Int64(records.loadBigEndian(at: 23, as: Int32.self))
        guard delta >= 0, (0...Int64.max - delta).contains(base) else { return nil }
        self.init(
            offsets: Offset(base)...Offset(base + delta),
            recordCount: records.loadBigEndian(at: 57),
            checksum: records.loadBigEndian(at: 17),
            byteCount: Int(records.loadBigEndian(at: 8, as: Int32.self))
                + RecordBatch.lengthPrefixBytes,
            isStamped: records.loadBigEndian(at: 21, as: Int16.self) & Self.deleteHorizon != 0
        )
    }
}

/// Compares the last batch of partitions that this node leads with the source's at that offset.
///
/// Equal ends prove little: a source that lost its tail may have been filled up again since.
struct LastBatches: Sendable {
    private struct Tail: Sendable {
        let id: TopicPartition
        let offset: Offset
        let batch: BatchFingerprint
        let isCompacted: Bool
    }

    typealias Outcomes = [TopicPartition: MirrorReport.Outcome]

    private static let partitionsPerRead = 64
    private static let partitionsPerFetch = 256
    private static let bytesPerFetch = 8 << 20

    let cluster: ClusterState
    let connector: SourceConnector

    /// The outcomes other than `done`.
    func compare(
        _ reports: [MirrorReport],
        of link: ClusterLink
    ) async -> Outcomes {
        var (tails, outcomes) = await tails(of: reports.filter { $0.mirroredEnd > $0.start })
        guard !tails.isEmpty else { return outcomes }
        do {
            let client = try await connector.client(for: link, on: cluster.loop)
            defer { client.close() }
            _ = try await client.metadata(of: Set(tails.map(\.id.topic)).sorted())
            tails.sort { $0.id < $1.id }
            let byLeader = Dictionary(grouping: tails) {
                client.routes.node(of: .leader($0.id)) ?? -1
            }
            // A task for each leader, whose responses come one at a time.
            let shares = byLeader.sorted { $0.key < $1.key }.map(\.value)
            let results = await client.concurrently(shares) { led async throws(ClientError) in
                var found: Outcomes = [:]
                for batch in Self.fetches(led) {
                    found.merge(try await compare(batch, at: client)) { $1 }
                }
                return found
            }
            for (led, result) in zip(shares, results) {
                switch result {
                case .success(let found): outcomes.merge(found) { $1 }
                case .failure(let error):
                    for tail in led { outcomes[tail.id] = .pending(message(of: error)) }
                }
            }
        } catch {
            for tail in tails { outcomes[tail.id] = .pending(message(of: error)) }
        }
        return outcomes
    }

    /// Reads the last batches, with one read per shard; a batch that is only in the bucket, or has
    /// expired, has no tail.
    private func tails(of reports: [MirrorReport]) async -> (tails: [Tail], unread: Outcomes) {
        let image = cluster.image
        var (tails, unread): ([Tail], Outcomes) = ([], [:])
        var wanted = [[(report: MirrorReport, group: UInt64)]](
            repeating: [],
            count: cluster.shards.count
        )
        for report in reports {
            guard let group = image.group(of: report.id.topic, report.id.partition)?.id else {
                unread[report.id] = .pending("its topic is gone")
                continue
            }
            wanted[Placement.loop(of: group, of: wanted.count)].append((report, group))
        }
        let reads = zip(cluster.shards, wanted).map { shard, led in
            let items = led.map {
                ReadItem(
                    groupID: $0.group,
                    offset: $0.report.mirroredEnd - 1,
                    maxBytes: 1,
                    mode: .inOrder(.init(bytes: 1))
                )
            }
            return Task(executorPreference: cluster.loop) { await Self.read(items, on: shard) }
        }
        for (led, read) in zip(wanted, reads) {
            for (report, result) in zip(led.map(\.report), await read.value) {
                switch result {
                case .failure(let error): unread[report.id] = .pending(error.description)
                case .success(nil): continue
                case .success(let batch?):
                    let policy = image.topic(report.id.topic)?.configs["cleanup.policy"]
                    let isCompacted = policy?.split(separator: ",").contains("compact") ?? true
                    // A purge thins the batch in which a log starts, on each side at its own time.
                    let isCut = batch.offsets.lowerBound < max(report.start, report.sourceStart)
                    tails.append(
                        Tail(
                            id: report.id,
                            offset: report.mirroredEnd - 1,
                            batch: batch,
                            isCompacted: isCompacted || isCut
                        )
                    )
                }
            }
        }
        return (tails, unread)
    }

    private static func read(
        _ items: [ReadItem],
        on shard: PartitionShard
    ) async -> [Result<BatchFingerprint?, LinkError>] {
        var results: [Result<BatchFingerprint?, LinkError>] = []
        // Each read may hold a whole batch in memory.
        for part in items.batches(of: partitionsPerRead) {
            var outcomes: [ReadOutcome] = []
            await shard.read(part, into: &outcomes)
            results += await shard.dataDisk.coldReader.run { [outcomes] in
                outcomes.map { read -> Result<BatchFingerprint?, LinkError> in
                    guard read.error == .none || read.error == .offsetOutOfRange else {
                        return .failure(
                            LinkError("its last batch cannot be read: \(read.error.name)")
                        )
                    }
                    guard !read.records.isEmpty else { return .success(nil) }
                    guard let batch = header(of: read.records).flatMap(BatchFingerprint.init) else {
                        return .failure(LinkError("its last batch cannot be read"))
                    }
                    return .success(batch)
                }
            }
        }
        return results
    }

    /// Blocks: a read may return a region of a file.
    private static func header(of records: ByteRope) -> ByteSlice? {
        switch records.pieces.first(where: { _ in true }) {
        case .bytes(let slice): return slice.prefix(RecordBatch.headerBytes).copied()
        case .file(let region):
            var bytes = [UInt8](repeating: 0, count: RecordBatch.headerBytes)
            let count = bytes.withUnsafeMutableBytes {
                try? (region.file as? File)?.read(into: $0, at: region.offset)
            }
            return count == bytes.count ? ByteSlice(bytes) : nil
        case nil: return nil
        }
    }

    private static func fetches(_ tails: [Tail]) -> [[Tail]] {
        var (fetches, bytes): ([[Tail]], Int) = ([], bytesPerFetch)
        for tail in tails {
            bytes += tail.batch.byteCount
            if bytes > bytesPerFetch || fetches.last?.count ?? .max >= partitionsPerFetch {
                fetches.append([])
                bytes = tail.batch.byteCount
            }
            fetches[fetches.count - 1].append(tail)
        }
        return fetches
    }

    /// Each partition is asked for the size of the local batch, which is enough for an equal one.
    private func compare(
        _ tails: [Tail],
        at client: ClusterClient
    ) async throws(ClientError) -> Outcomes {
        var request = FetchRequest()
        (request.sessionEpoch, request.maxBytes) = (-1, .max)
        (request.minBytes, request.maxWaitMs) = (1, 500)
        for tail in tails {
            if request.topics.last?.topic != tail.id.topic {
                request.topics.append(.init())
                request.topics[request.topics.count - 1].topic = tail.id.topic
            }
            var partition = FetchRequest.FetchPartition()
            (partition.partition, partition.fetchOffset) = (tail.id.partition, tail.offset.rawValue)
            partition.partitionMaxBytes = Int32(clamping: tail.batch.byteCount)
            request.topics[request.topics.count - 1].partitions.append(partition)
        }
        // Up to version 12 a fetch names its topics; the cut-over has compared their ids.
        let response = try await client.send(request, to: .leader(tails[0].id), versions: 4...12)
        try ClientError.check(response.errorCode, "Fetch")
        var found: [TopicPartition: FetchResponse.PartitionData] = [:]
        for topic in response.responses {
            for data in topic.partitions {
                found[TopicPartition(topic: topic.topic, partition: data.partitionIndex)] = data
            }
        }
        var outcomes: Outcomes = [:]
        for tail in tails {
            let code = found[tail.id]?.errorCode ?? ErrorCode.unknownServerError.rawValue
            // The source's retention has deleted it.
            if code == ErrorCode.offsetOutOfRange.rawValue { continue }
            guard code == 0 else {
                outcomes[tail.id] = .pending(
                    "the source's last batch: \(ClientError.name(of: code))"
                )
                continue
            }
            if let theirs = found[tail.id]?.records?.joined().flatMap(BatchFingerprint.init) {
                guard tail.batch.contradicts(theirs, isCompacted: tail.isCompacted) else {
                    continue
                }
                outcomes[tail.id] = .differs(
                    "has other records at offset \(tail.offset) than the source"
                )
            } else if tails.count > 1 {
                // Only the first partition of a fetch gets a batch that is larger than asked for.
                outcomes.merge(try await compare([tail], at: client)) { $1 }
            } else if !tail.isCompacted {
                outcomes[tail.id] = .pending("the source sent no batch for offset \(tail.offset)")
            }
        }
        return outcomes
    }
}
