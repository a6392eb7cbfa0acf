import Bytes
import KafkaProtocol

/// Compares one replica of a mirrored partition with one of its source, both at rest.
package struct MirrorChecker {
    /// What a link reports of one partition's promotion.
    package struct Promotion: Sendable {
        package var offset: Int64
        /// -1 if the link never saw it.
        package var sourceEnd: Int64
        /// By producer id, where its aborted transaction began.
        package var aborted: [Int64: Int64]
        package var isForced: Bool

        package init(offset: Int64, sourceEnd: Int64, aborted: [Int64: Int64], isForced: Bool) {
            self.offset = offset
            self.sourceEnd = sourceEnd
            self.aborted = aborted
            self.isForced = isForced
        }
    }

    /// The bytes of a batch in which each cluster writes its own leader epoch.
    private static let epochBytes = 12..<16

    private let source: ReplicaContent
    private let mirror: ReplicaContent

    package init(source: SavedState.Log, mirror: SavedState.Log, isCompacted: Bool) {
        func content(_ log: SavedState.Log) -> ReplicaContent {
            let (low, high) = (log.offsets.lowerBound, log.offsets.upperBound)
            return ReplicaContent(
                0,
                log.topicPartition,
                low,
                high,
                log.batches,
                isCompacted: isCompacted
            )
        }
        (self.source, self.mirror) = (content(source), content(mirror))
    }

    private func violation(_ rule: HistoryViolation.Rule, _ what: String) -> [HistoryViolation] {
        [HistoryViolation(rule, "\(mirror.topicPartition): \(what)")]
    }

    // MARK: Batches

    /// Below `end` the mirror is the source, wherever both still have their records.
    package func checkBatches(below end: Int64) -> [HistoryViolation] {
        guard end <= min(source.high, mirror.high) else {
            let ends = "the source ends at \(source.high), the mirror at \(mirror.high)"
            return violation(.mirrorDiffers, "\(end) offsets were mirrored, but \(ends)")
        }
        if let damage = mirror.damage.first { return violation(.mirrorDiffers, damage) }
        let from = max(source.low, mirror.low)
        guard from < end else { return [] }
        func shared(_ log: ReplicaContent) -> [RecordBatch] {
            log.batches.filter { $0.lastOffset.rawValue >= from && $0.baseOffset.rawValue < end }
        }
        let (theirs, ours) = (shared(source), shared(mirror))
        let offset =
            mirror.isCompacted
            ? Self.firstDifference(ofThinned: theirs, ours) ?? firstMissingValue(in: from..<end)
            : firstDifference(theirs, ours, from: from)
        return offset.map { violation(.mirrorDiffers, "offset \($0) is not the source's") } ?? []
    }

    /// A restore or a purge removes the deleted records from the batch in which a log starts.
    private func firstDifference(
        _ theirs: [RecordBatch],
        _ ours: [RecordBatch],
        from start: Int64
    ) -> Int64? {
        let cut = (theirs + ours).filter { $0.baseOffset.rawValue < start && !$0.isGap }
        let next = cut.map(\.nextOffset.rawValue).max() ?? start
        return (start..<next).first { source.records[$0] != mirror.records[$0] }
            ?? Self.firstDifference(
                theirs.filter { $0.nextOffset.rawValue > next },
                ours.filter { $0.nextOffset.rawValue > next }
            )
    }

    /// A source that went back to a backup has had two histories, and a mirror may hold either.
    package func checkOneHistory(below end: Int64, or other: MirrorChecker) -> [HistoryViolation] {
        guard let first = checkBatches(below: end).first,
            let second = other.checkBatches(below: end).first
        else { return [] }
        return violation(.mirrorDiffers, "it holds two histories: \(first.what); \(second.what)")
    }

    private static func isCopy(_ a: RecordBatch, of b: RecordBatch) -> Bool {
        a.bytes.prefix(epochBytes.lowerBound) == b.bytes.prefix(epochBytes.lowerBound)
            && a.bytes.dropFirst(epochBytes.upperBound) == b.bytes.dropFirst(epochBytes.upperBound)
    }

    private static func firstDifference(_ theirs: [RecordBatch], _ ours: [RecordBatch]) -> Int64? {
        let unequal = zip(theirs, ours).first { !isCopy($1, of: $0) }?.0
        let unpaired = theirs.dropFirst(ours.count).first ?? ours.dropFirst(theirs.count).first
        return (unequal ?? unpaired)?.baseOffset.rawValue
    }

    /// Each side is cleaned at its own time, so only batches that both have whole have equal bytes.
    private static func firstDifference(
        ofThinned theirs: [RecordBatch],
        _ ours: [RecordBatch]
    ) -> Int64? {
        let filled = theirs.filter { $0.recordCount > 0 }
        return ours.first { batch in
            let index = filled.partitioningIndex { $0.lastOffset >= batch.baseOffset }
            guard batch.recordCount > 0, let twin = filled.dropFirst(index).first,
                twin.baseOffset <= batch.lastOffset
            else { return false }
            let isWhole = [batch, twin].allSatisfy { $0.recordCount > $0.lastOffsetDelta }
            if isWhole, batch.attributes == twin.attributes { return !isCopy(batch, of: twin) }
            guard twin.baseOffset == batch.baseOffset, twin.lastOffset == batch.lastOffset,
                twin.producer == batch.producer, twin.baseSequence == batch.baseSequence,
                let (kept, others) = try? (batch.records(), twin.records())
            else { return true }
            return kept.contains { record in
                others.contains {
                    $0.offset == record.offset && ($0.key != record.key || $0.value != record.value)
                }
            }
        }?.baseOffset.rawValue
    }

    /// No cleaner removes a key's last value, unless a failover has aborted its transaction.
    private func firstMissingValue(in offsets: Range<Int64>) -> Int64? {
        var last: [String?: HistoryEvent.Entry] = [:]
        for entry in source.sortedRecords { last[entry.key] = entry }
        // A failover writes to the registry's topic, which supersedes a mirrored record.
        for entry in mirror.sortedRecords where entry.offset >= offsets.upperBound {
            last[entry.key] = nil
        }
        let transactional = Set(source.transactional.map(\.entry.offset))
        return last.values.filter {
            $0.value != nil && offsets.contains($0.offset) && !transactional.contains($0.offset)
                && mirror.records[$0.offset] != $0
        }.map(\.offset).min()
    }

    // MARK: The promotion

    /// `knowsSourceEnd` if the source stood still and responded while the topic was promoted.
    package func check(_ promotion: Promotion, knowsSourceEnd: Bool) -> [HistoryViolation] {
        var found = checkBatches(below: promotion.offset)
        if !promotion.isForced, promotion.offset != source.high || !promotion.aborted.isEmpty {
            found += violation(
                .wrongPromotion,
                "a planned promotion at offset \(promotion.offset) of \(source.high) has aborted"
                    + " \(promotion.aborted.count) transactions"
            )
        }
        if knowsSourceEnd ? promotion.sourceEnd != source.high : promotion.sourceEnd > source.high {
            found += violation(
                .wrongPromotion,
                "the source is reported to end at \(promotion.sourceEnd), and ends at \(source.high)"
            )
        }
        return found + checkAborted(by: promotion)
    }

    private func checkAborted(by promotion: Promotion) -> [HistoryViolation] {
        var (open, aborted): ([Int64: Int64], Set<Int64>) = ([:], [])
        for batch in mirror.batches where batch.isTransactional && batch.recordCount > 0 {
            let (base, id) = (batch.baseOffset.rawValue, batch.producerID)
            if base < promotion.offset {
                open[id] = batch.isControl ? nil : open[id] ?? base
            } else if TransactionMarker(batch)?.outcome == .abort {
                aborted.insert(id)
            }
        }
        for (id, first) in open.sorted(by: { $0.key < $1.key }) {
            let name = "the transaction of producer \(id) from offset \(first) on"
            guard aborted.contains(id) else {
                return violation(.hangingTransaction, "the promotion has not aborted \(name)")
            }
            // Its first records may have been deleted.
            guard let listed = promotion.aborted[id], listed <= first else {
                return violation(.wrongPromotion, "\(name) is not reported as aborted")
            }
        }
        // The cleaner removes aborted records at once.
        guard !mirror.isCompacted else { return [] }
        for (id, first) in promotion.aborted.sorted(by: { $0.key < $1.key })
        where first >= mirror.low && open[id] != first {
            let name = "producer \(id) had no open transaction from offset \(first) on"
            return violation(.wrongPromotion, "\(name), but it is reported as aborted")
        }
        return []
    }
}
