import Bytes
import KafkaProtocol
import Platform

/// The newest batches of a partition, in memory, in order and without gaps.
struct BatchWindow {
    /// The approximate memory of a batch besides its bytes: its slot here, its owner object, and
    /// the header of its request.
    static let overhead = 192

    private struct Slot {
        let baseOffset: Offset
        let nextOffset: Offset
        let maxTimestamp: Int64
        /// The running total of batch bytes through this batch, since the window began.
        let end: Int
        let bytes: ByteSlice
        /// Only a mirror appends gap batches.
        var isGap = false
        var isThinned = false

        var memory: Int { bytes.count + BatchWindow.overhead }
    }

    private var slots: [Slot] = []
    private var first = 0
    /// The index of the first batch that is not in a segment.
    private var firstUnflushed = 0
    /// The batches since the last ``takeUnflushed()``, listed while they are in the CPU cache.
    ///
    /// Listing thousands at once would stall the loop for milliseconds on reference counting.
    private var untaken: [RecordBatch] = []
    private var end = 0
    private(set) var memory = 0
    private(set) var unflushedBytes = 0

    var unflushedMemory: Int { unflushedBytes + (slots.count - firstUnflushed) * Self.overhead }

    var firstOffset: Offset? { first < slots.count ? slots[first].baseOffset : nil }

    /// Adds the next batch; returns the memory it takes.
    mutating func append(_ batch: RecordBatch) -> Int {
        end += batch.bytes.count
        let slot = Slot(
            baseOffset: batch.baseOffset,
            nextOffset: batch.nextOffset,
            maxTimestamp: batch.maxTimestamp,
            end: end,
            bytes: batch.bytes,
            isGap: batch.isGap,
            isThinned: batch.thinnedBytes > 0
        )
        slots.append(slot)
        untaken.append(batch)
        memory += slot.memory
        unflushedBytes += batch.bytes.count
        return slot.memory
    }

    /// Reads the batches that overlap `offsets`, whose first offset must be in memory.
    func read(_ offsets: Range<Offset>, maxBytes: Int, minOneBatch: Bool) -> ReadBatches {
        var index = batchIndex(of: offsets.lowerBound)
        #if CHRONIK_PLANT
        if PlantedMistake.inForce == .fetchSkips, offsets.lowerBound.rawValue % 64 == 63 {
            index = min(index + 1, slots.count - 1)
        }
        #endif
        let limit = slots[index...].firstPosition { $0.baseOffset >= offsets.upperBound }
        while index < limit - 1, slots[index].isGap { index += 1 }
        var (after, count, copied) = (index, 0, 0)
        for next in index..<limit where next == index || !slots[next].isGap {
            let length = slots[next].bytes.count
            guard count + length <= maxBytes || (minOneBatch && next == index) else { break }
            count += length
            if length < ByteWriter.spliceThreshold { copied += length }
            after = next + 1
        }
        guard after > index else { return ReadBatches(ByteRope(), end: offsets.lowerBound) }
        let end = slots[after - 1].nextOffset
        let tail = slots[after - 1].isThinned ? slots[after - 1].bytes.count : 0
        guard after - index > 1 else {
            return ReadBatches(
                ByteRope(slots[index].bytes),
                end: end,
                isGap: slots[index].isGap,
                thinnedTailBytes: tail
            )
        }
        guard copied > 0 else {
            var rope = ByteRope()
            for slot in slots[index..<after] where !slot.isGap { rope.append(slot.bytes) }
            return ReadBatches(rope, end: end, thinnedTailBytes: tail)
        }
        // Small batches are copied into one piece, and large ones are passed without a copy.
        var out = ByteWriter(capacity: copied)
        for slot in slots[index..<after] where !slot.isGap { out.write(slot.bytes) }
        return ReadBatches(out.finish(), end: end, thinnedTailBytes: tail)
    }

    /// Bytes from the batch that holds an offset to the end.
    func bytes(from offset: Offset) -> Int {
        let index = batchIndex(of: offset)
        guard index < slots.count else { return 0 }
        return end - slots[index].end + slots[index].bytes.count
    }

    /// The index of the batch that holds an offset, which is the first that ends after it.
    private func batchIndex(of offset: Offset) -> Int {
        // Most readers are near the end, and older slots are not in the processor's cache.
        var (low, high) = (max(first, slots.count - 4), slots.count)
        if low > first, slots[low - 1].nextOffset > offset { (low, high) = (first, low - 1) }
        while low < high {
            let middle = (low + high) / 2
            if slots[middle].nextOffset <= offset { low = middle + 1 } else { high = middle }
        }
        return low
    }

    /// The first batch with at least `timestamp`, starting at the one that holds `offset`.
    func firstBatch(from offset: Offset, reaching timestamp: Int64) -> RecordBatch? {
        slots[batchIndex(of: offset)...].first { $0.maxTimestamp >= timestamp }
            .map { RecordBatch(committed: $0.bytes) }
    }

    /// The batch with the largest timestamp, starting at the one that holds `offset`.
    func batchOfMaxTimestamp(from offset: Offset) -> RecordBatch? {
        slots[batchIndex(of: offset)...].max { $0.maxTimestamp < $1.maxTimestamp }
            .map { RecordBatch(committed: $0.bytes) }
    }

    /// The batches from the one that holds `offset` through the one that reaches `maxBytes` in
    /// total.
    func batches(from offset: Offset, maxBytes: Int) -> [RecordBatch] {
        let start = end - bytes(from: offset)
        return slots[batchIndex(of: offset)...]
            .prefix { $0.end - $0.bytes.count - start < maxBytes }
            .map { RecordBatch(committed: $0.bytes) }
    }

    /// The batches from the one that holds an offset on.
    func batches(from offset: Offset) -> some Sequence<RecordBatch> {
        slots[batchIndex(of: offset)...].lazy.map { RecordBatch(committed: $0.bytes) }
    }

    var unflushed: [RecordBatch] {
        slots[firstUnflushed...].map { RecordBatch(committed: $0.bytes) }
    }

    /// The unflushed batches for a flush; only a flush after a failure has to list them again.
    mutating func takeUnflushed() -> [RecordBatch] {
        defer { untaken = [] }
        return untaken.count == slots.count - firstUnflushed ? untaken : unflushed
    }

    var unflushedNewestFirst: some Sequence<RecordBatch> {
        slots[firstUnflushed...].reversed().lazy.map { RecordBatch(committed: $0.bytes) }
    }

    /// Marks the batches below `offset` as flushed, and returns the newly flushed bytes.
    mutating func markFlushed(through offset: Offset) -> Int {
        var count = 0
        while firstUnflushed < slots.count, slots[firstUnflushed].nextOffset <= offset {
            count += slots[firstUnflushed].bytes.count
            firstUnflushed += 1
        }
        unflushedBytes -= count
        return count
    }

    /// Drops batches below `offset`, all of which are in segments; returns their memory.
    mutating func evict(through offset: Offset) -> Int {
        let start = first
        var count = 0
        while first < firstUnflushed, slots[first].nextOffset <= offset {
            count += slots[first].memory
            first += 1
        }
        memory -= count
        // The dropped batches are freed now, and their slots with the array's next compaction.
        if first == slots.count || first - start > 0 && first > slots.count / 2 || first > 1024 {
            slots.removeFirst(first)
            firstUnflushed -= first
            first = 0
        } else {
            for index in start..<first {
                slots[index] = Slot(
                    baseOffset: 0,
                    nextOffset: slots[index].nextOffset,
                    maxTimestamp: -1,
                    end: slots[index].end,
                    bytes: ByteSlice()
                )
            }
        }
        return count
    }
}
