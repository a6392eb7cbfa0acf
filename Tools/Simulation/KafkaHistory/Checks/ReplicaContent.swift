import Bytes
import KafkaProtocol

/// What one node holds of one partition at rest.
struct ReplicaContent {
    let node: Int32
    let topicPartition: TopicPartition
    let low: Int64
    let high: Int64
    /// Offsets may then be without records, and replicas may be cleaned to different points.
    let isCompacted: Bool
    /// The offsets that the partition has given up after a possible loss of cached writes.
    private let skipped: [Range<Int64>]
    private(set) var batches: [RecordBatch] = []
    /// By offset, from `low` to below `high`; if it is compacted, without uncommitted records.
    private(set) var records: [Int64: HistoryEvent.Entry] = [:]
    /// Describes the bytes that are not valid batches.
    private(set) var damage: [String] = []
    private var markers = MarkerMatcher()

    init(
        _ node: Int32,
        _ topicPartition: TopicPartition,
        _ low: Int64,
        _ high: Int64,
        _ raw: [ByteSlice],
        isCompacted: Bool,
        skipped: [Range<Int64>] = []
    ) {
        self.skipped = skipped
        self.isCompacted = isCompacted
        self.node = node
        self.topicPartition = topicPartition
        self.low = low
        self.high = high
        for bytes in raw { take(bytes) }
        for (entry, marker) in transactional where isCompacted && marker != .commit {
            records[entry.offset] = nil
        }
    }

    var transactional: [MarkerMatcher.Record] { markers.records }

    var name: String { "\(topicPartition) on node \(node)" }

    private mutating func take(_ bytes: ByteSlice) {
        do {
            let batch = try RecordBatch.framed(bytes)
            guard batch.bytes.count == bytes.count, batch.isIntact else {
                damage.append("the batch at \(batch.baseOffset) is not that of its checksum")
                return
            }
            batches.append(batch)
            if let marker = TransactionMarker(batch) { markers.add(marker) }
            if batch.isControl { return }
            let held = try batch.records()
            guard fits(held.map(\.offset), batch) else {
                damage.append(
                    "the records of the batch at \(batch.baseOffset) do not fit its offsets"
                )
                return
            }
            for record in held {
                let offset = record.offset.rawValue
                guard low <= offset, offset < high else { continue }
                let entry = HistoryEvent.Entry(
                    offset: offset,
                    key: HistoryText.text(record.key),
                    value: HistoryText.text(record.value)
                )
                records[offset] = entry
                if batch.isTransactional { markers.add(entry, producerID: batch.producerID) }
            }
        } catch {
            damage.append("\(error)")
        }
    }

    /// Whether the offsets ascend within the batch, and fill it unless compaction has thinned it.
    ///
    /// A purge removes the records below the log's start from the batch that holds it.
    private func fits(_ offsets: [Offset], _ batch: RecordBatch) -> Bool {
        let first = max(low, batch.baseOffset.rawValue)
        let due = max(0, batch.lastOffset.rawValue + 1 - first)
        return batch.lastOffsetDelta >= 0
            && (isCompacted || offsets.count { $0.rawValue >= first } == due
                || offsets.isEmpty && nextOffset(from: first) > batch.lastOffset.rawValue)
            && zip(offsets, offsets.dropFirst()).allSatisfy { $0 < $1 }
            && offsets.allSatisfy { batch.baseOffset <= $0 && $0 <= batch.lastOffset }
    }

    func nextOffset(from offset: Int64) -> Int64 { skipped.nextOffset(from: offset) }

    /// A fetch leaves out the batch of the skipped offsets if records follow it.
    private func follows(_ end: Int64, _ base: Int64) -> Bool {
        (end...nextOffset(from: end)).contains(base)
    }

    var sortedRecords: [HistoryEvent.Entry] { records.values.sorted { $0.offset < $1.offset } }

    // MARK: Checks of one replica

    /// The batches follow each other without gap or overlap, from low to high.
    ///
    /// Compaction leaves gaps, but none at the end: a consumer could not get past that.
    func checkDense(_ violate: (HistoryViolation.Rule, String) -> Void) {
        if low > high {
            violate(.gapInOffsets, "\(name) begins at \(low), above its high watermark \(high)")
        }
        var expected: Int64?
        for batch in batches {
            let (base, last) = (batch.baseOffset.rawValue, batch.lastOffset.rawValue)
            if let expected {
                if isCompacted ? base < expected : !follows(expected, base) {
                    violate(.gapInOffsets, "\(name) has a batch at \(base), expected \(expected)")
                }
            } else if last < low || (base > nextOffset(from: low) && !isCompacted) {
                violate(
                    .gapInOffsets,
                    "\(name) begins at \(low), its first batch is \(base) to \(last)"
                )
            }
            expected = last &+ 1
        }
        let end = expected ?? low
        if end < high {
            violate(.gapInOffsets, "\(name) ends at \(end), below its high watermark \(high)")
        }
    }

    /// A consumer may have read another record at a skipped offset, so none is used again.
    func checkSkipped(_ violate: (HistoryViolation.Rule, String) -> Void) {
        guard let used = records.keys.filter({ nextOffset(from: $0) != $0 }).min() else { return }
        violate(.inconsistentOffset, "\(name) has a record at \(used), which it skips")
    }

    /// At rest, a marker follows every transactional record.
    func checkMarkers(_ violate: (HistoryViolation.Rule, String) -> Void) {
        guard let open = transactional.first(where: { $0.marker == nil }) else { return }
        violate(.hangingTransaction, "\(name) has no marker for offset \(open.entry.offset)")
    }

    func checkEpochs(_ violate: (HistoryViolation.Rule, String) -> Void) {
        for (before, after) in zip(batches, batches.dropFirst())
        where after.partitionLeaderEpoch < before.partitionLeaderEpoch {
            violate(
                .epochGoingBack,
                "\(name): epoch \(after.partitionLeaderEpoch) at \(after.baseOffset)"
                    + " after \(before.partitionLeaderEpoch)"
            )
        }
    }

    // MARK: Comparisons of two replicas

    /// Below both high watermarks, the same bytes at the same offsets.
    func checkEqual(
        _ other: ReplicaContent,
        _ violate: (HistoryViolation.Rule, String) -> Void
    ) {
        if high != other.high {
            violate(
                .replicasDiffer,
                "\(topicPartition) has high watermarks \(high) on node \(node) and"
                    + " \(other.high) on node \(other.node)"
            )
        }
        if isCompacted { return checkHeaders(other, violate) }
        let (from, to) = (max(low, other.low), min(high, other.high))
        let theirs = Dictionary(
            other.batches.map { ($0.baseOffset.rawValue, $0) },
            uniquingKeysWith: { first, _ in first }
        )
        var left = other.batches.count { touches($0, from, to) }
        for batch in batches where touches(batch, from, to) {
            guard let twin = theirs[batch.baseOffset.rawValue], twin.bytes == batch.bytes else {
                violate(
                    .replicasDiffer,
                    "\(topicPartition) at \(batch.baseOffset): nodes \(node) and \(other.node)"
                )
                return
            }
            left -= 1
        }
        if left > 0 {
            violate(
                .replicasDiffer,
                "\(topicPartition): node \(other.node) has \(left) batches that node \(node) has not"
            )
        }
    }

    /// Thinning a batch leaves its offsets, its leader epoch and its producer as they were.
    private func checkHeaders(
        _ other: ReplicaContent,
        _ violate: (HistoryViolation.Rule, String) -> Void
    ) {
        let theirs = Dictionary(
            other.batches.map { ($0.baseOffset.rawValue, $0) },
            uniquingKeysWith: { first, _ in first }
        )
        for batch in batches where batch.recordCount > 0 {
            guard let twin = theirs[batch.baseOffset.rawValue], twin.recordCount > 0,
                twin.lastOffset != batch.lastOffset
                    || twin.partitionLeaderEpoch != batch.partitionLeaderEpoch
                    || twin.producerID != batch.producerID
                    || twin.baseSequence != batch.baseSequence
            else { continue }
            return violate(
                .replicasDiffer,
                "\(topicPartition) at \(batch.baseOffset): nodes \(node) and \(other.node)"
            )
        }
    }

    private func touches(_ batch: RecordBatch, _ from: Int64, _ to: Int64) -> Bool {
        let (base, last) = (batch.baseOffset.rawValue, batch.lastOffset.rawValue)
        return last >= from && base < to && nextOffset(from: base) <= last
    }
}
