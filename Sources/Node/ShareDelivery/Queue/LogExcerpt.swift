import Bytes
import KafkaProtocol
import LogStorage

/// A batch with records for a share group.
struct DataBatch: Sendable {
    let batch: RecordBatch
    let offsets: Range<Int64>
    /// Without one, the batch is taken to have a record at each of its offsets.
    var index: RecordIndex?

    init(_ batch: RecordBatch) {
        self.batch = batch
        offsets = batch.offsets
    }

    var byteCount: Int { MemoryLayout<Self>.stride + batch.bytes.count + (index?.byteCount ?? 0) }

    /// Whether compaction has removed some of its records.
    var isThinned: Bool { Int64(batch.recordCount) != offsets.length }

    func hasRecord(at offset: Int64) -> Bool {
        guard let index, index.covered.contains(offset) else { return offsets.contains(offset) }
        return !index.entries(in: offset..<offset + 1).isEmpty
    }
}

/// What a stretch of a partition's log has for a share group.
struct LogExcerpt: Sendable {
    /// Uncompressed bytes after which indexing ends, so that other partitions get their turn.
    private static let maxIndexedBytes = 4 << 20

    /// Those of them that no batch has a record at have nothing to deliver.
    private(set) var offsets: Range<Int64>
    private(set) var batches: [DataBatch] = []

    /// `bytes` are the checked batches of a read; markers, gaps and `aborted` batches are left out.
    init(_ bytes: ByteSlice, offsets: Range<Int64>, aborted: [AbortedTransaction]) {
        self.offsets = offsets
        let byProducer = Dictionary(grouping: aborted, by: \.producerID)
        var rest = bytes
        while let batch = try? RecordBatch.framed(rest) {
            rest = rest.dropFirst(batch.bytes.count)
            let isAborted =
                batch.isTransactional
                && byProducer[batch.producerID]?.contains {
                    $0.firstOffset <= batch.baseOffset && batch.baseOffset < $0.markerOffset
                } == true
            // Kafka lets members acquire markers. librdkafka may never acknowledge one, and their
            // locks would keep records from being delivered.
            if !batch.isControl, !batch.isGap, !isAborted { batches.append(DataBatch(batch)) }
        }
    }

    func batches(in offsets: Range<Int64>) -> ArraySlice<DataBatch> {
        let first = batches.firstPlace { $0.offsets.upperBound > offsets.lowerBound }
        return batches[first...].prefix { $0.offsets.lowerBound < offsets.upperBound }
    }

    func needsIndex(for fields: RecordIndex.Fields) -> Bool {
        fields.isEmpty ? batches.contains { $0.isThinned } : !batches.isEmpty
    }

    /// Reads the records of the batches that need it, on a worker; the excerpt may end earlier then.
    mutating func index(_ fields: RecordIndex.Fields, with decoder: RecordDecoder) {
        var (bytes, entries) = (0, 0)
        for place in batches.indices where !fields.isEmpty || batches[place].isThinned {
            let batch = batches[place].batch
            let index = (try? decoder.recordBytes(of: batch)).flatMap {
                RecordIndex(batch, records: $0, from: offsets.lowerBound, fields)
            }
            batches[place].index = index
            // What a bad batch has cost is not known, and counts as the most.
            bytes += index?.uncompressedBytes ?? Self.maxIndexedBytes
            entries += index?.entries.count ?? 0
            guard bytes >= Self.maxIndexedBytes || entries >= RecordIndex.maxEntries else {
                continue
            }
            let end = (index?.covered ?? batch.offsets).upperBound
            offsets = offsets.clamped(to: .min..<end)
            batches.removeSubrange((place + 1)...)
            return
        }
    }
}
