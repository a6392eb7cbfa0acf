import Bytes
import KafkaProtocol
import LogStorage
import Platform

/// A batch with records for a share group.
struct DataBatch: Sendable {
    let batch: RecordBatch
    let offsets: Range<Offset>
    /// Without one, the batch is taken to have a record at each of its offsets.
    var index: RecordIndex?

    init(_ batch: RecordBatch) {
        self.batch = batch
        offsets = batch.offsets
    }

    var byteCount: Int { MemoryLayout<Self>.stride + batch.bytes.count + (index?.byteCount ?? 0) }

    /// Whether compaction has removed some of its records.
    var isThinned: Bool { Int64(batch.recordCount) != offsets.length }

    /// The same batch without the buffer of the read that it came from.
    func copied() -> DataBatch {
        guard let batch = try? RecordBatch.framed(batch.bytes.copied()) else { return self }
        var copy = DataBatch(batch)
        // The index of an uncompressed batch refers to that buffer, and is cheap to build again.
        if batch.codec != 0 { copy.index = index }
        return copy
    }

    func hasRecord(at offset: Offset) -> Bool {
        guard let index, index.covered.contains(offset) else { return offsets.contains(offset) }
        return !index.entries(in: offset..<offset + 1).isEmpty
    }
}

/// A range of a partition's log, as a share group sees it.
struct LogExcerpt: Sendable {
    /// The fields that a record's delivery depends on.
    struct Record {
        let offset: Offset
        let key: KeyHash
        /// The largest timestamp of its batch.
        let timestamp: Int64
        /// 0 without the time header.
        let header: ClusterTime
    }

    /// Uncompressed bytes after which indexing ends, so that other partitions get their turn.
    private static let maxIndexedBytes = 4 << 20

    /// The offsets covered; those without a record in any batch have nothing to deliver.
    private(set) var offsets: Range<Offset>
    private(set) var batches: [DataBatch] = []
    /// The offsets of markers and aborted batches, ascending.
    private(set) var controlled: [Range<Offset>] = []
    /// The size of the buffer that the batches share.
    let byteCount: Int

    /// `bytes` are the checked batches of a read; markers, gaps and `aborted` batches are left out.
    init(_ bytes: ByteSlice, offsets: Range<Offset>, aborted: [AbortedTransaction]) {
        self.offsets = offsets
        byteCount = bytes.count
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
            guard !batch.isGap else { continue }
            if batch.isControl || isAborted {
                controlled.append(batch.offsets)
            } else {
                batches.append(DataBatch(batch))
            }
        }
    }

    func batches(in offsets: Range<Offset>) -> ArraySlice<DataBatch> {
        let first = batches.firstPosition { $0.offsets.upperBound > offsets.lowerBound }
        return batches[first...].prefix { $0.offsets.lowerBound < offsets.upperBound }
    }

    /// Visits the records within `offsets` in ascending order, whatever their batches claim.
    ///
    /// - Returns: The offset of the record for which `visit` returned false.
    @inline(__always)
    func forEachRecord(in offsets: Range<Offset>, _ visit: (Record) -> Bool) -> Offset? {
        var rest = offsets
        for data in batches(in: offsets) {
            let (timestamp, own) = (data.batch.maxTimestamp, data.offsets.clamped(to: rest))
            rest = own.upperBound..<rest.upperBound
            guard let index = data.index else {
                for offset in own
                where !visit(
                    Record(offset: offset, key: .unordered, timestamp: timestamp, header: 0)
                ) {
                    return offset
                }
                continue
            }
            for entry in index.entries(in: own) {
                let record = Record(
                    offset: entry.offset,
                    key: entry.key,
                    timestamp: timestamp,
                    header: entry.due
                )
                guard visit(record) else { return entry.offset }
            }
        }
        return nil
    }

    /// Divides offsets without a record: those within `compacted` are lost, unless they are `controlled`.
    func parts(
        of gap: Range<Offset>,
        lostWithin compacted: Range<Offset>
    ) -> [(offsets: Range<Offset>, isLost: Bool)] {
        var rest = compacted.clamped(to: gap)
        var parts = [(offsets: gap.lowerBound..<rest.lowerBound, isLost: false)]
        let first = controlled.firstPosition { $0.upperBound > rest.lowerBound }
        for offsets in controlled[first...].prefix(while: { $0.lowerBound < rest.upperBound }) {
            let own = offsets.clamped(to: rest)
            parts += [(rest.lowerBound..<own.lowerBound, true), (own, false)]
            rest = own.upperBound..<rest.upperBound
        }
        parts += [(rest, true), (rest.upperBound..<gap.upperBound, false)]
        return parts.filter { !$0.offsets.isEmpty }
    }

    /// Leaves out the batches from `end` on.
    mutating func end(at end: Offset) {
        batches.removeSubrange(batches.firstPosition { $0.offsets.lowerBound >= end }...)
        offsets = offsets.clamped(to: .min..<end)
    }

    func needsIndex(for fields: RecordIndex.Fields) -> Bool {
        fields.isEmpty ? batches.contains { $0.isThinned } : !batches.isEmpty
    }

    /// Reads the records of the batches that need it, on a worker; the excerpt may end earlier then.
    mutating func index(_ fields: RecordIndex.Fields, with decoder: RecordDecoder) {
        var (bytes, entries) = (0, 0)
        for position in batches.indices where !fields.isEmpty || batches[position].isThinned {
            let batch = batches[position].batch
            let index = (try? decoder.recordBytes(of: batch)).flatMap {
                RecordIndex(batch, records: $0, from: offsets.lowerBound, fields)
            }
            batches[position].index = index
            // The cost of a bad batch is unknown, and counts as the maximum.
            bytes += index?.uncompressedBytes ?? Self.maxIndexedBytes
            entries += index?.entries.count ?? 0
            guard bytes >= Self.maxIndexedBytes || entries >= RecordIndex.maxEntries else {
                continue
            }
            let end = (index?.covered ?? batch.offsets).upperBound
            offsets = offsets.clamped(to: .min..<end)
            batches.removeSubrange((position + 1)...)
            return
        }
    }
}
