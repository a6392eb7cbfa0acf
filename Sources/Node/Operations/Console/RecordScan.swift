import Bytes
import JSONParsing
import KafkaClient
import KafkaMessages
import KafkaProtocol
import Platform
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

    private let filter: TextFilter
    var fields = FieldFilter()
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
    var errors: [(partition: Int32, message: String)] = []

    init(filter: String, limit: Int, maxBytes: Int) {
        self.filter = TextFilter(filter)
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
        if errors.count < 100 { errors.append((partitions[index].index, failure)) }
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
        var kept = 0
        return try bytes.withUnsafeBytes { raw in
            var walker = RecordWalker(raw)
            var headers: [(key: Range<Int>, value: Range<Int>?)] = []
            var lastHeaders = headers[...]
            for _ in 0..<max(0, batch.recordCount) {
                headers.removeAll(keepingCapacity: true)
                lastHeaders.removeAll(keepingCapacity: true)
                var (headerCount, isMatch) = (0, filter.isEmpty)
                var schemaHeaders: (key: ByteSlice?, value: ByteSlice?)
                let entry = try walker.next { key, value in
                    if raw[key].elementsEqual(FramedPayload.keyHeader.utf8) {
                        schemaHeaders.key = value.map { bytes[$0] }
                    } else if raw[key].elementsEqual(FramedPayload.valueHeader.utf8) {
                        schemaHeaders.value = value.map { bytes[$0] }
                    }
                    headerCount += 1
                    if headers.count < Self.maxHeaders { headers.append((key, value)) }
                    if annotate != nil {
                        if lastHeaders.count == Self.maxHeaders { lastHeaders.removeFirst() }
                        lastHeaders.append((key, value))
                    }
                    isMatch =
                        isMatch || filter.occurs(in: raw, key) || filter.occurs(in: raw, value)
                }
                let offset = batch.offset(of: entry)
                guard offset >= partitions[index].position else { continue }
                let (key, value) = (entry.key.map { bytes[$0] }, entry.value.map { bytes[$0] })
                if offset < partitions[index].end ?? .min {
                    payloads.prepare(.key, key, header: schemaHeaders.key)
                    payloads.prepare(.value, value, header: schemaHeaders.value)
                }
                // The rest of the batch is walked only to collect the schemas that it needs.
                guard payloads.wanted.isEmpty else { continue }
                // Compaction may have removed the last offsets of the range.
                if let end = partitions[index].end, offset >= end {
                    partitions[index].position = end
                }
                guard wantsMore(partitions[index]), kept < Self.maxResponseBytes else {
                    return false
                }
                scanned += 1
                partitions[index].scanned += 1
                if partitions[index].scanned == 1 {
                    partitions[index].firstTimestamp = batch.timestamp(of: entry)
                }
                partitions[index].advance(to: Offset(offset.rawValue &+ 1))
                let annotation = annotate?(
                    partitions[index].index,
                    DeadLetter(
                        offset: offset.rawValue,
                        timestamp: batch.timestamp(of: entry),
                        key: key,
                        value: value,
                        headers: lastHeaders.map { name, value in
                            Record.Header(
                                key: String(decoding: raw[name], as: UTF8.self),
                                value: value.map { bytes[$0] }
                            )
                        }
                    )
                )
                guard annotate == nil || annotation != nil else { continue }
                let decodedKey = decode(.key, key, header: schemaHeaders.key)
                let decodedValue = decode(.value, value, header: schemaHeaders.value)
                guard
                    isMatch || filter.occurs(in: raw, entry.key)
                        || filter.occurs(in: raw, entry.value)
                        || filter.occurs(in: decodedKey.text)
                        || filter.occurs(in: decodedValue.text)
                else { continue }
                let meetsConditions = fields.matches { part in
                    switch part {
                    case .key: Self.document(key, decodedKey)
                    case .value: Self.document(value, decodedValue)
                    case .header(let name):
                        headers.last { raw[$0.key].elementsEqual(name.utf8) }
                            .flatMap { Self.document($0.value.map { bytes[$0] }, .plain) }
                    }
                }
                if !fields.isEmpty { checkDeadline() }
                if meetsConditions == nil {
                    let remedy = "simplify it, or name a shorter field"
                    report("offset \(offset) is too long for the pattern; \(remedy)", at: index)
                }
                guard meetsConditions == true else { continue }
                var size = 0
                func part(_ range: Range<Int>?, limit: Int) -> JSONValue {
                    size += min(range?.count ?? 0, limit)
                    return range.map { Self.json(of: bytes[$0], limit: limit) } ?? .null
                }
                func payload(
                    _ name: PayloadDecoder.Part,
                    _ range: Range<Int>?,
                    _ outcome: PayloadDecoder.Outcome
                ) -> JSONValue {
                    guard let range, var members = part(range, limit: maxBytes).members else {
                        return .null
                    }
                    if case .decoded(let payload, _) = outcome {
                        size += min(payload.json.utf8.count, maxBytes)
                    }
                    members += Self.members(for: outcome, limit: maxBytes)
                    if let (text, format) = payloads.display(name, bytes[range], outcome) {
                        // Two digits for each of the bytes that are shown.
                        let limit = format == .hex ? 2 * maxBytes : maxBytes
                        size += min(text.utf8.count, limit)
                        members.append(("display", Self.json(of: text, format, limit: limit)))
                    }
                    return .object(members)
                }
                let (time, headerLimit) = (
                    batch.timestamp(of: entry), min(maxBytes, Self.maxHeaderBytes)
                )
                let shown = headers.map {
                    JSONValue.object([
                        "key": part($0.key, limit: headerLimit),
                        "value": part($0.value, limit: headerLimit),
                    ])
                }
                let record = JSONValue.object([
                    "partition": .integer(partitions[index].index), "offset": .offset(offset),
                    // The range of JavaScript's Date.
                    "timestamp_ms": .optional(
                        (0...8_640_000_000_000_000).contains(time) ? time : nil
                    ),
                    "key": payload(.key, entry.key, decodedKey),
                    "value": payload(.value, entry.value, decodedValue),
                    "headers": .array(shown), "header_count": .integer(headerCount),
                ])
                let json = annotation.map { .object([("record", record)] + $0) } ?? record
                // A small record takes far more memory as JSON than in its batch.
                scannedBytes += 1_024 * (1 + shown.count)
                kept += size
                partitions[index].matches.append(
                    Match(offset: offset, timestamp: time, json: json, byteCount: size)
                )
            }
            return payloads.wanted.isEmpty
        }
    }

    private mutating func decode(
        _ part: PayloadDecoder.Part,
        _ bytes: ByteSlice?,
        header: ByteSlice?
    ) -> PayloadDecoder.Outcome {
        let outcome = payloads.decode(part, bytes, header: header)
        if case .plain = outcome { return outcome }
        scannedBytes += min(outcome.text?.utf8.count ?? 0, maxBytes)
        checkDeadline()
        return outcome
    }

    private mutating func checkDeadline() {
        if let deadline, deadline.clock.monotonic >= deadline.nanoseconds {
            isLate = true
        }
    }

    private static func document(
        _ bytes: ByteSlice?,
        _ outcome: PayloadDecoder.Outcome
    ) -> FieldFilter.Document? {
        guard let bytes else { return .init(.null) }
        return switch outcome {
        case .plain, .failed: .init(bytes.array)
        case .converted(let text, let format):
            format.isString ? .init(.string(text)) : .init(Array(text.utf8))
        case .decoded(let payload, let found):
            .init(Array(payload.json.utf8), wrapsUnions: found.schema.type == .avro)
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
