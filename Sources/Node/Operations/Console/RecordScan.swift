import Bytes
import JSONParsing
import KafkaClient
import KafkaMessages
import KafkaProtocol
import Platform
import RecordText
import SchemaRegistry
import Schemas

/// Collects the matching records of fetched batches, and tracks where the next scan continues.
///
/// It decompresses and decodes, so it runs on a worker.
struct RecordScan: Sendable {
    static let maxRecords = 100_000
    /// Counted in uncompressed bytes.
    static let maxScannedBytes = 32 << 20
    static let maxResponseBytes = 4 << 20
    static let maxHeaders = 32
    static let maxHeaderBytes = 16 << 10

    typealias Annotation = [(name: String, value: JSONValue)]

    struct Match: Sendable {
        let offset: Offset
        let timestamp: Int64
        let json: JSONValue
        let byteCount: Int
    }

    struct Partition: Sendable {
        let index: Int32
        /// The next offset to scan.
        var position: Offset
        /// `nil` once the partition cannot be read.
        var end: Offset?
        fileprivate(set) var matches: [Match] = []
        fileprivate(set) var scanned = 0
        /// The timestamp of the first scanned record.
        fileprivate(set) var firstTimestamp: Int64?

        /// If set, the records are only counted, by their batches' headers, until they exceed it.
        var countLimit: Int?

        /// Unless empty, the only offsets that are wanted; ascending.
        private var stops: [Offset] = []

        init(_ index: Int32, from position: Offset, to end: Offset?) {
            (self.index, self.position, self.end) = (index, position, end)
        }

        init(_ index: Int32, at offsets: [Offset]) {
            let stops = offsets.sorted()
            self.init(
                index,
                from: stops.first ?? 0,
                to: stops.last.map { Offset($0.rawValue &+ 1) }
            )
            self.stops = stops
        }

        fileprivate mutating func advance(to offset: Offset) {
            position = max(position, stops.first { $0 >= offset } ?? offset)
        }
    }

    struct Issue: Sendable {
        let partition: Int32
        let message: String
        /// The cursor has passed records that may match, so no later scan reports this again.
        let isSkipped: Bool

        init(_ partition: Int32, _ message: String, isSkipped: Bool = false) {
            (self.partition, self.message, self.isSkipped) = (partition, message, isSkipped)
        }
    }

    var filter: RecordFilter?
    private let limit: Int
    private let maxBytes: Int
    private var scannedBytes = 0
    private(set) var scanned = 0
    var payloads = PayloadDecoder()
    /// Ends the scan by the clock, because bytes do not measure the cost of decoding.
    var deadline: (clock: any Clock, nanoseconds: MonotonicTime)?
    private var isLate = false
    /// Selects dead letters, and returns JSON members to add to each; the record then goes under
    /// `record`.
    ///
    /// A letter is read from its last ``maxHeaders`` headers, where the broker puts its own.
    var annotate: (@Sendable (_ partition: Int32, DeadLetter) -> Annotation?)?
    var partitions: [Partition] = []
    var errors: [Issue] = []
    /// The partitions of which a record that is not decoded has been reported.
    private var undecoded: Set<Int32> = []

    init(limit: Int, maxBytes: Int) {
        (self.limit, self.maxBytes) = (limit, maxBytes)
    }

    private var isExhausted: Bool {
        scanned >= Self.maxRecords || scannedBytes >= Self.maxScannedBytes || isLate
    }

    private func wantsMore(_ partition: Partition) -> Bool {
        !isExhausted && partition.position < partition.end ?? .min
            && partition.matches.count < limit && partition.scanned <= partition.countLimit ?? .max
    }

    var unfinished: [Partition] { partitions.filter(wantsMore) }

    /// Scans a fetch response for the partition at `index`.
    ///
    /// It stops at a record whose schema must be looked up, and can then be called again with the
    /// same response.
    mutating func take(_ data: FetchResponse.PartitionData, at index: Int, decoder: RecordDecoder) {
        var rest = data.records?.joined() ?? ByteSlice()
        var aborted = (data.abortedTransactions ?? []).sorted { $0.firstOffset > $1.firstOffset }
        var abortedProducers: Set<Int64> = []
        // A fetch may end within a batch; the next fetch begins with that batch.
        while wantsMore(partitions[index]), let batch = try? RecordBatch.framed(rest) {
            rest = rest.dropFirst(batch.bytes.count)
            if let end = partitions[index].end, batch.baseOffset >= end {
                partitions[index].position = end
                return
            }
            while let next = aborted.last, Offset(next.firstOffset) <= batch.lastOffset {
                abortedProducers.insert(aborted.removeLast().producerId)
            }
            if batch.isControl {
                if TransactionMarker(batch)?.outcome == .abort {
                    abortedProducers.remove(batch.producerID)
                }
            } else if batch.lastOffset >= partitions[index].position,
                !batch.isTransactional || !abortedProducers.contains(batch.producerID)
            {
                do {
                    if partitions[index].countLimit != nil {
                        partitions[index].scanned += Int(max(0, batch.recordCount))
                    } else if try !walk(batch, at: index, decoder) {
                        return
                    }
                } catch {
                    let offset = batch.baseOffset
                    report("the batch at offset \(offset) is skipped: \(error)", at: index)
                    scannedBytes += Self.maxScannedBytes / 8
                }
            }
            partitions[index].advance(to: batch.nextOffset)
        }
    }

    private mutating func report(_ failure: String, at index: Int) {
        guard errors.count < 100 else { return }
        errors.append(Issue(partitions[index].index, failure, isSkipped: true))
    }

    /// Scans a batch; false if a limit was reached within it, or a schema must be looked up.
    private mutating func walk(
        _ batch: RecordBatch,
        at index: Int,
        _ decoder: RecordDecoder
    ) throws -> Bool {
        let bytes = try decoder.recordBytes(of: batch)
        // Counted afterwards, so that a batch beyond the limit still gives its records.
        defer { if payloads.wanted.isEmpty { scannedBytes += bytes.count } }
        var shownBytes = 0
        return try bytes.withUnsafeBytes { raw in
            var walker = RecordWalker(raw)
            for _ in 0..<max(0, batch.recordCount) {
                var headers = Headers(bytes: bytes, walker: walker)
                let entry = try walker.next { headers.note($0, $1) }
                let offset = batch.offset(of: entry)
                guard offset >= partitions[index].position else { continue }
                let record = Candidate(
                    offset: offset,
                    timestamp: batch.timestamp(of: entry),
                    key: entry.key.map { bytes[$0] },
                    value: entry.value.map { bytes[$0] },
                    headers: headers
                )
                if offset < partitions[index].end ?? .min {
                    payloads.prepare(.key, record.key, header: headers.keySchema)
                    payloads.prepare(.value, record.value, header: headers.valueSchema)
                }
                // The rest of the batch is walked only to collect the schemas that it needs.
                guard payloads.wanted.isEmpty else { continue }
                // Compaction may have removed the last offsets of the range.
                if let end = partitions[index].end, offset >= end {
                    partitions[index].position = end
                }
                guard wantsMore(partitions[index]), shownBytes < Self.maxResponseBytes else {
                    return false
                }
                scanned += 1
                partitions[index].scanned += 1
                if partitions[index].scanned == 1 {
                    partitions[index].firstTimestamp = record.timestamp
                }
                partitions[index].advance(to: Offset(offset.rawValue &+ 1))
                guard let match = match(record, at: index) else { continue }
                // A small record takes far more memory as JSON than in its batch.
                scannedBytes += 1_024 * (1 + min(headers.count, Self.maxHeaders))
                shownBytes += match.byteCount
                partitions[index].matches.append(match)
            }
            return payloads.wanted.isEmpty
        }
    }

    /// `nil` if a filter rejects the record.
    private mutating func match(_ record: Candidate, at index: Int) -> Match? {
        let annotation = annotate?(partitions[index].index, record.letter)
        guard annotate == nil || annotation != nil else { return nil }
        let key = decode(.key, record.key, header: record.headers.keySchema)
        let value = decode(.value, record.value, header: record.headers.valueSchema)
        if let verdict = filter?.test(
            key: ShownPart(record.key, key.decoding),
            value: ShownPart(record.value, value.decoding),
            headers: record.headers.forEach
        ) {
            checkDeadline()
            if case .unknown(let doubt) = verdict {
                report(doubt, of: record, [key, value], at: index)
            }
            guard verdict == .matches else { return nil }
        }
        let (json, size) = json(of: record, in: partitions[index].index, key: key, value: value)
        return Match(
            offset: record.offset,
            timestamp: record.timestamp,
            json: annotation.map { .object([("record", json)] + $0) } ?? json,
            byteCount: size
        )
    }

    private mutating func report(
        _ doubt: RecordFilter.Doubt,
        of record: Candidate,
        _ outcomes: @autoclosure () -> [PayloadDecoder.Outcome],
        at index: Int
    ) {
        let failure = { "offset \(record.offset) \(doubt.rawValue)" }
        guard doubt == .notDecoded else { return report(failure(), at: index) }
        guard undecoded.insert(partitions[index].index).inserted else { return }
        var reason = "choose a decoder"
        for case .failed(let found) in outcomes() {
            reason = String(found.unicodeScalars.prefix(500))
        }
        report("\(failure()), and others may be too: \(reason)", at: index)
    }

    /// A record as the console shows it, and the number of bytes shown.
    private func json(
        of record: Candidate,
        in partition: Int32,
        key: PayloadDecoder.Outcome,
        value: PayloadDecoder.Outcome
    ) -> (JSONValue, size: Int) {
        var size = 0
        func part(_ bytes: ByteSlice?, limit: Int) -> JSONValue {
            size += min(bytes?.count ?? 0, limit)
            return bytes.map { Self.json(of: $0, limit: limit) } ?? .null
        }
        func payload(
            _ name: RecordPart,
            _ bytes: ByteSlice?,
            _ outcome: PayloadDecoder.Outcome
        ) -> JSONValue {
            guard let bytes, var members = part(bytes, limit: maxBytes).members else {
                return .null
            }
            if case .decoded(let payload, _) = outcome {
                size += min(payload.json.utf8.count, maxBytes)
            }
            members += Self.members(for: outcome, limit: maxBytes)
            if let (text, format) = payloads.display(name, bytes, outcome) {
                // Two digits for each of the bytes that are shown.
                let limit = format == .hex ? 2 * maxBytes : maxBytes
                size += min(text.utf8.count, limit)
                members.append(("display", Self.json(of: text, format, limit: limit)))
            }
            return .object(members)
        }
        let (time, headerLimit) = (record.timestamp, min(maxBytes, Self.maxHeaderBytes))
        let headers = record.headers.kept(.first).map {
            JSONValue.object([
                "key": part($0.key, limit: headerLimit),
                "value": part($0.value, limit: headerLimit),
            ])
        }
        let json = JSONValue.object([
            "partition": .integer(partition), "offset": .offset(record.offset),
            // The range of JavaScript's Date.
            "timestamp_ms": .optional((0...8_640_000_000_000_000).contains(time) ? time : nil),
            "key": payload(.key, record.key, key),
            "value": payload(.value, record.value, value),
            "headers": .array(headers), "header_count": .integer(record.headers.count),
        ])
        return (json, size)
    }

    private mutating func decode(
        _ part: RecordPart,
        _ bytes: ByteSlice?,
        header: ByteSlice?
    ) -> PayloadDecoder.Outcome {
        let outcome = payloads.decode(part, bytes, header: header)
        if case .plain = outcome { return outcome }
        scannedBytes += min(outcome.byteCount, maxBytes)
        checkDeadline()
        return outcome
    }

    private mutating func checkDeadline() {
        if let deadline, deadline.clock.monotonic >= deadline.nanoseconds {
            isLate = true
        }
    }

    private static func members(
        for outcome: PayloadDecoder.Outcome,
        limit: Int
    ) -> [(name: String, value: JSONValue)] {
        switch outcome {
        case .plain, .converted: return []
        case .failed(let reason):
            return [(ReleasedKey.error, .string(String(reason.unicodeScalars.prefix(500))))]
        case .decoded(let payload, let found):
            let decoded = JSONValue.object([
                "schema_id": .integer(found.id), "subject": .string(found.subject),
                "version": .integer(found.version), "type": .string(found.schema.type.rawValue),
                "message": .optional(payload.messageName),
                "json": json(of: ByteSlice(payload.json), limit: limit),
                "warning": .optional(payload.warning),
            ])
            return [("decoded", decoded)]
        }
    }

    /// The first bytes up to `limit`, never cut within a UTF-8 character.
    private static func prefix(of bytes: ByteSlice, limit: Int) -> [UInt8] {
        var end = min(bytes.count, limit)
        while end < bytes.count, end > max(0, limit - 3), bytes[end] & 0xc0 == 0x80 { end -= 1 }
        return bytes.prefix(end).array
    }

    private static func json(of text: String, _ format: PayloadFormat, limit: Int) -> JSONValue {
        let start = String(decoding: prefix(of: ByteSlice(text), limit: limit), as: UTF8.self)
        return .object([
            "decoder": .string(format.rawValue), "data": .string(start),
            "truncated": .bool(text.utf8.count > limit),
        ])
    }

    /// The bytes as text if they are valid UTF-8 without NUL, and otherwise as Base64.
    static func json(of bytes: ByteSlice, limit: Int) -> JSONValue {
        let start = prefix(of: bytes, limit: limit)
        let text = start.contains(0) ? nil : String(validating: start, as: UTF8.self)
        let data = text ?? Base64.standard.encode(bytes.prefix(limit).array)
        return .object([
            "encoding": .string(text == nil ? "base64" : "utf8"), "data": .string(data),
            "size": .integer(bytes.count), "truncated": .bool(bytes.count > limit),
        ])
    }

    /// Returns the earliest matches that fit a response, and rewinds the positions to those that do
    /// not.
    mutating func finish() -> [JSONValue] {
        var left = partitions.map { $0.matches[...] }
        var (records, bytes) = ([JSONValue](), 0)
        while records.count < limit, bytes < Self.maxResponseBytes {
            let heads = left.indices.lazy.compactMap { [left] index in
                left[index].first.map { (index, $0) }
            }
            guard let (index, match) = heads.min(by: { $0.1.timestamp < $1.1.timestamp }) else {
                break
            }
            left[index].removeFirst()
            records.append(match.json)
            bytes += match.byteCount
        }
        for (index, rest) in left.enumerated() {
            if let first = rest.first { partitions[index].position = first.offset }
        }
        return records
    }
}

/// A record that a scan has read, before any filter.
private struct Candidate {
    let offset: Offset
    let timestamp: Int64
    let key: ByteSlice?
    let value: ByteSlice?
    let headers: Headers

    var letter: DeadLetter {
        DeadLetter(
            offset: offset.rawValue,
            timestamp: timestamp,
            key: key,
            value: value,
            headers: headers.kept(.last).map {
                Record.Header(key: String(decoding: $0.key.array, as: UTF8.self), value: $0.value)
            }
        )
    }
}

/// A record's headers, which may be millions, so they stay in the batch until they are needed.
private struct Headers {
    enum End { case first, last }

    private let bytes: ByteSlice
    /// At the beginning of the record.
    private let walker: RecordWalker
    private(set) var count = 0
    private(set) var keySchema: ByteSlice?
    private(set) var valueSchema: ByteSlice?

    init(bytes: ByteSlice, walker: RecordWalker) { (self.bytes, self.walker) = (bytes, walker) }

    mutating func note(_ key: Range<Int>, _ value: Range<Int>?) {
        if bytes[key].spells(FramedPayload.keyHeader) { keySchema = value.map { bytes[$0] } }
        if bytes[key].spells(FramedPayload.valueHeader) { valueSchema = value.map { bytes[$0] } }
        count += 1
    }

    func forEach(_ visit: (UnsafeRawBufferPointer, ByteSlice?) -> Void) {
        walk { key, value in key.withUnsafeBytes { visit($0, value) } }
    }

    /// At most ``RecordScan/maxHeaders``.
    func kept(_ end: End) -> [(key: ByteSlice, value: ByteSlice?)] {
        var kept: [(key: ByteSlice, value: ByteSlice?)] = []
        var skipped = end == .first ? 0 : count - RecordScan.maxHeaders
        walk { key, value in
            skipped -= 1
            if skipped < 0, kept.count < RecordScan.maxHeaders { kept.append((key, value)) }
        }
        return kept
    }

    private func walk(_ visit: (ByteSlice, ByteSlice?) -> Void) {
        guard count > 0 else { return }
        var walker = walker
        // The record has been walked before, so this cannot fail.
        _ = try? walker.next { visit(bytes[$0], $1.map { bytes[$0] }) }
    }
}

extension ByteSlice {
    fileprivate func spells(_ text: String) -> Bool {
        count == text.utf8.count && withUnsafeBytes { $0.elementsEqual(text.utf8) }
    }
}
