import Bytes
import Compression
import KafkaProtocol
import LogStorage
import NodeCore
import Partitions
import Platform

/// Builds the dead letters for the first records that are owed, in bounded memory and time.
struct DeadLetterRound: ~Copyable {
    private static let batchBytes = 512 << 10
    /// The round ends with the letter that exceeds one of these limits.
    private static let maxLetterBytes = 2 << 20
    private static let maxBatches = 64
    /// Bounds the memory for a record of nothing but empty headers.
    private static let maxHeaders = 10_000
    /// More than a record takes beside its key, value and headers.
    private static let recordOverhead = 32

    private let format: DeadLetter.Format
    private var owed: ArraySlice<ShareUpdate>
    private var preserved: [Offset: String]
    private var finished: [DeadLetterBatch] = []
    private var current = DeadLetterBatch()
    private var builder: RecordBatchBuilder
    /// The codec of the jobs in `builder`, so that their letters take no more disk space than
    /// needed.
    private var codec = Codec.none
    private var letterBytes = 0

    private init(_ owed: [ShareUpdate], _ format: DeadLetter.Format, _ preserved: [Offset: String])
    {
        self.format = format
        self.owed = owed[...]
        self.preserved = preserved
        builder = format.emptyBatch()
    }

    /// Batches that settle the first records of `ranges`, at least one.
    ///
    /// `ranges` are archiving, ascend and lie within `batches` as far as the log has their records.
    /// `preserved` is that of the batches that were written before.
    static func batches(
        for ranges: [ShareUpdate],
        from batches: [DataBatch],
        _ format: DeadLetter.Format,
        preserved: [Offset: String] = [:],
        decoder: RecordDecoder
    ) -> [DeadLetterBatch] {
        var round = Self(ranges, format, preserved)
        var (decoded, end) = (0, Offset.max)
        for data in batches {
            round.addMissing(before: data.offsets.lowerBound)
            guard decoded < CodecWorker.bytesPerJob else {
                end = data.offsets.lowerBound
                break
            }
            if round.next(before: data.offsets.upperBound) != nil {
                decoded += round.add(from: data, decoder)
            }
        }
        round.addMissing(before: end)
        round.finishBatch()
        // The writer would repeat such a round forever.
        precondition(ranges.isEmpty || !round.finished.isEmpty, "a round settles none of \(ranges)")
        return round.finished
    }

    /// The first record that is owed, unless the round is full.
    private func next(before end: Offset) -> DeadLetter? {
        guard letterBytes < Self.maxLetterBytes, finished.count < Self.maxBatches,
            let range = owed.first, range.offsets.lowerBound < end,
            case .archiving(let deliveries, let cause) = range.outcome
        else { return nil }
        let offset = range.offsets.lowerBound
        return DeadLetter(offset: offset, deliveries: deliveries, cause: cause)
    }

    // MARK: Reading

    /// - Returns: The cost, in uncompressed bytes.
    private mutating func add(from data: DataBatch, _ decoder: RecordDecoder) -> Int {
        var (cost, failure) = (CodecWorker.bytesPerJob, String?.none)
        do {
            let records = try decoder.recordBytes(of: data.batch)
            let count = Self.soundRecords(of: data, in: records)
            if count != data.batch.recordCount { failure = "its records are malformed" }
            add(count, records: records, of: data, failure: failure)
            cost = records.count
        } catch .decompressedTooLarge(let limit) {
            failure = "it decompresses to more than \(limit) bytes"
        } catch {
            failure = "it cannot be decompressed"
        }
        addAbsent(from: data, before: data.offsets.upperBound, failure: failure)
        return cost
    }

    /// How many records at the start are well formed, at rising offsets of the batch.
    private static func soundRecords(of data: DataBatch, in records: ByteSlice) -> Int32 {
        records.withUnsafeBytes { raw in
            var (walker, count, previous) = (RecordWalker(raw), Int32(0), Int32(-1))
            while count < data.batch.recordCount, let record = try? walker.next(),
                record.offsetDelta > previous, record.offsetDelta <= data.batch.lastOffsetDelta
            {
                (count, previous) = (count + 1, record.offsetDelta)
            }
            return count
        }
    }

    private mutating func add(
        _ count: Int32,
        records: ByteSlice,
        of data: DataBatch,
        failure: String?
    ) {
        records.withUnsafeBytes { raw in
            var walker = RecordWalker(raw)
            for _ in 0..<count {
                let start = walker
                guard let record = try? walker.next() else { return }
                let offset = data.batch.offset(of: record)
                guard let first = owed.first else { return }
                if first.offsets.lowerBound > offset { continue }
                addAbsent(from: data, before: offset, failure: failure)
                guard var letter = next(before: data.offsets.upperBound) else { return }
                guard letter.offset == offset else { continue }
                if format.copies(letter.cause) {
                    letter.key = record.key.map { records[$0] }
                    letter.value = record.value.map { records[$0] }
                }
                Self.copyHeaders(at: start, of: records, in: data.batch, to: &letter)
                add(letter, from: data.batch)
            }
        }
    }

    /// A producer's headers with our prefix are kept before a separator, and never count as history.
    private static func copyHeaders(
        at start: RecordWalker,
        of records: ByteSlice,
        in batch: RecordBatch,
        to letter: inout DeadLetter
    ) {
        var walker = start
        var headers: [DeadLetter.Header] = []
        // A letter has the broker's headers in addition to up to `maxHeaders` of its job's.
        let limit = batch.holdsDeadLetters ? 2 * maxHeaders : maxHeaders
        _ = try? walker.next { name, value in
            guard headers.count < limit else {
                return letter.note = "; only its first headers are copied"
            }
            let key = records[name].withUnsafeBytes { String(decoding: $0, as: UTF8.self) }
            headers.append((key, value.map { records[$0] }))
        }
        func hasPrefix(_ header: DeadLetter.Header) -> Bool {
            header.key.utf8.starts(with: DeadLetter.headerPrefix.utf8)
        }
        guard batch.holdsDeadLetters else {
            if headers.contains(where: hasPrefix) { headers.append((DeadLetter.separator, nil)) }
            return letter.headers = headers
        }
        let first = headers.lastIndex { $0.key == DeadLetter.separator } ?? -1
        for (index, header) in headers.enumerated() {
            if index > first, hasPrefix(header), !DeadLetter.movedHeaders.contains(header.key) {
                letter.history.append(header)
            } else {
                letter.headers.append(header)
            }
        }
    }

    private mutating func addMissing(before end: Offset) {
        while var letter = next(before: end) {
            letter.note = "; the topic no longer has the record"
            add(letter, from: nil)
        }
    }

    /// For offsets of the batch without a record; with a `failure`, it may hold them nevertheless.
    private mutating func addAbsent(from data: DataBatch, before end: Offset, failure: String?) {
        guard let failure else { return addMissing(before: end) }
        while var letter = next(before: end) {
            (letter.note, letter.omission) = (
                "; its batch cannot be read (\(failure))", .unreadable
            )
            if let whereabouts = preserved[data.offsets.lowerBound] {
                letter.note += whereabouts
            } else if format.copies(letter.cause) {
                letter.note += ", and is this letter's value"
                letter.value = data.batch.bytes
            }
            add(letter, from: data.batch)
        }
    }

    // MARK: Writing

    /// `letter` is for the first offset that is owed.
    private mutating func add(_ letter: DeadLetter, from origin: RecordBatch?) {
        let rest = letter.offset + 1..<owed[owed.startIndex].offsets.upperBound
        if rest.isEmpty { owed.removeFirst() } else { owed[owed.startIndex].offsets = rest }
        guard !letter.closesCircle(format) else {
            current.count(.circle, at: letter.offset)
            return current.settle(letter.offset, as: .discarded)
        }
        let context = letter.context(format)
        let size =
            Self.recordOverhead + (letter.key?.count ?? 0) + (letter.value?.count ?? 0)
            + DeadLetter.byteCount(of: letter.headers) + DeadLetter.byteCount(of: context)
        letterBytes += size
        // The target's codec may make a batch a little longer.
        let limit = min(Self.batchBytes, format.maxBytes - format.maxBytes / 8)
        if builder.byteCount + size > limit { finishBatch() }
        guard builder.byteCount + size <= limit else { return addAlone(letter, size, from: origin) }
        letter.append(with: context, to: &builder, format)
        if codec == .none, letter.omission == nil { codec = origin?.compression ?? .none }
        settle(letter, from: origin)
    }

    private mutating func addAlone(_ whole: DeadLetter, _ size: Int, from origin: RecordBatch?) {
        var letter = whole
        current.batch = letter.fit(from: origin, format)
        if size > format.maxBytes { current.isOversized = true }
        #if CHRONIK_PLANT
        if current.isOversized, PlantedMistake.inForce == .oversizedLetterDropped {
            current.batch = nil
        }
        #endif
        settle(letter, from: origin)
        finishBatch()
    }

    private mutating func settle(_ letter: DeadLetter, from origin: RecordBatch?) {
        current.settle(letter.offset, as: .deadLettered)
        if origin == nil, format.copies(letter.cause) { current.count(.removed, at: letter.offset) }
        guard let omission = letter.omission else { return }
        current.count(letter.isReduced ? .tooLarge : .unreadable, at: letter.offset)
        guard omission == .unreadable, let origin else { return }
        guard letter.value != nil || letter.isReduced else { return }
        let whereabouts =
            letter.isReduced
            ? DeadLetter.batchTooLarge
            : ", and is the value of the letter for offset \(letter.offset)"
        preserved[origin.baseOffset] = whereabouts
        current.preserved[origin.baseOffset] = whereabouts
    }

    private mutating func finishBatch() {
        guard !current.settled.isEmpty else { return }
        var full = format.emptyBatch()
        swap(&full, &builder)
        if full.count > 0 {
            let lettered = current.settled.reduce(Int64(0)) {
                $0 + ($1.outcome == .deadLettered ? $1.offsets.length : 0)
            }
            precondition(
                lettered == Int64(full.count),
                "a batch of \(full.count) dead letters settles \(lettered) records"
            )
            current.batch = full.finish(compressedBy: format.compressor ?? Compressor(codec))
        }
        codec = .none
        finished.append(current)
        current = DeadLetterBatch()
    }
}
