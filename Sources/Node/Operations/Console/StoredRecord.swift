import Admin
import Bytes
import ClusterMetadata
import KafkaMessages
import KafkaProtocol
import NodeCore
import Platform
import Security

/// The exact key, value and headers of one record, whatever its size.
struct StoredRecord: Sendable {
    /// Limits memory: an empty header takes two bytes in a batch, and far more here.
    static let maxHeaders = 10_000

    let partition: Int32
    let offset: Offset
    let key: ByteSlice?
    let value: ByteSlice?
    /// `nil` if the record has more than ``maxHeaders``.
    let headers: [(key: ByteSlice, value: ByteSlice?)]?

    /// Needs Read on the topic, and also finds records that are not committed.
    static func read(
        offset: Offset,
        of partition: Int32,
        in topic: MetadataImage.Topic,
        client: ConsoleContext
    ) async throws(ConsoleError) -> StoredRecord {
        _ = try client.topic(topic.name, for: .read, .fetch)
        let missing = ConsoleError(
            404,
            "\(topic.name)-\(partition) has no record at offset \(offset); it may have been deleted"
        )
        let bounds = try await client.bounds(of: [partition], in: topic, time: nil)[partition]?
            .get()
        guard let bounds, Offset(bounds.start) <= offset, offset < Offset(bounds.end) else {
            throw missing
        }
        let fetched = await RecordFetcher(client: client, topic: topic, isReadCommitted: false)
            .fetch([.init(partition, from: offset, to: offset + 1)])
        guard let data = try fetched[partition]?.get() else { throw missing }
        let found = await client.worker.run {
            Result { try find(offset, of: partition, in: data.records?.joined() ?? ByteSlice()) }
        }
        switch found {
        case .success(let record?): return record
        case .success(nil): throw missing
        case .failure(let error):
            throw ConsoleError(503, "nothing was written: offset \(offset) is unreadable: \(error)")
        }
    }

    /// A fetch begins with the batch that holds the offset, if one does.
    private static func find(
        _ offset: Offset,
        of partition: Int32,
        in fetched: ByteSlice
    ) throws -> StoredRecord? {
        let batch = try RecordBatch.framed(fetched)
        guard !batch.isControl else { return nil }
        let bytes = try RecordDecoder().recordBytes(of: batch).copied()
        return try bytes.withUnsafeBytes { raw in
            var walker = RecordWalker(raw)
            for _ in 0..<max(0, batch.recordCount) {
                var headers: [(key: ByteSlice, value: ByteSlice?)] = []
                let entry = try walker.next { key, value in
                    guard headers.count <= Self.maxHeaders else { return }
                    headers.append((bytes[key], value.map { bytes[$0] }))
                }
                guard batch.offset(of: entry) == offset else { continue }
                return StoredRecord(
                    partition: partition,
                    offset: offset,
                    key: entry.key.map { bytes[$0] },
                    value: entry.value.map { bytes[$0] },
                    headers: headers.count <= Self.maxHeaders ? headers : nil
                )
            }
            return nil
        }
    }
}
