import Bytes
import KafkaProtocol
import Parquet
import Platform
import Schemas

/// A record within the uncompressed bytes of its batch, which must outlive it.
struct SourceRecord {
    /// The years 1900 to 2299 in milliseconds, which is the range that ClickHouse documents.
    private static let shownTimes: Range<Int64> = -2_208_988_800_000..<10_413_792_000_000
    private static let dayMilliseconds: Int64 = 86_400_000

    let offset: Int64
    let key: UnsafeRawBufferPointer?
    let value: UnsafeRawBufferPointer?
    /// The value of the last header that names the value's schema.
    private(set) var schemaHeader: UnsafeRawBufferPointer?
    /// The most that the record adds to a file's buffers, apart from its value and its error.
    private(set) var byteCount = 64
    /// What the timestamp and header columns cannot hold.
    private(set) var error: String?

    private let milliseconds: Int64?
    private let bytes: UnsafeRawBufferPointer
    /// At the start of the record; `nil` if it has no headers.
    private var headerWalker: RecordWalker?

    /// Reads the next record of a batch whose structure has been checked.
    init(from walker: inout RecordWalker, over bytes: UnsafeRawBufferPointer, of batch: RecordBatch)
    {
        let start = walker
        var hasHeaders = false
        guard let entry = try? walker.next(header: { _, _ in hasHeaders = true }) else {
            preconditionFailure("a checked record of batch \(batch.baseOffset) is malformed")
        }
        self.bytes = bytes
        offset = batch.offset(of: entry).rawValue
        key = entry.key.map { .init(rebasing: bytes[$0]) }
        value = entry.value.map { .init(rebasing: bytes[$0]) }
        byteCount += key?.count ?? 0
        let timestamp = batch.timestamp(of: entry)
        let isShown = Self.shownTimes.contains(timestamp)
        milliseconds = isShown && timestamp != RecordBatch.noTimestamp ? timestamp : nil
        if !isShown { error = "the timestamp \(timestamp) is not in the years 1900 to 2299" }
        guard hasHeaders else { return }
        headerWalker = start
        examineHeaders()
    }

    private mutating func examineHeaders() {
        var (index, record) = (0, self)
        forEachHeader { key, value in
            record.byteCount += key.count + (value?.count ?? 0) + 2 * ParquetWriter.entryBytes
            if key.elementsEqual(FramedPayload.valueHeader.utf8) { record.schemaHeader = value }
            if !key.isUTF8 {
                // A replacement character takes three bytes.
                record.byteCount += 2 * key.count
                record.error.add(
                    "the key of header \(index) is not UTF-8: \(Array(key).hexadecimal)"
                )
            }
            index += 1
        }
        self = record
    }

    var microseconds: Int64? { milliseconds.map { $0 * 1000 } }

    var day: RowDay {
        guard let milliseconds else { return .none }
        let (days, rest) = milliseconds.quotientAndRemainder(dividingBy: Self.dayMilliseconds)
        return .day(Int32(rest < 0 ? days - 1 : days))
    }

    func forEachHeader(_ body: (UnsafeRawBufferPointer, UnsafeRawBufferPointer?) -> Void) {
        var walker = headerWalker
        // The initializer has read the same record without an error.
        _ = try? walker?.next { key, value in
            body(.init(rebasing: bytes[key]), value.map { .init(rebasing: bytes[$0]) })
        }
    }
}

extension String? {
    /// Adds a reason to those of a row.
    mutating func add(_ reason: String) {
        if self == nil { self = reason } else { self?.append("; " + reason) }
    }
}

extension UnsafeRawBufferPointer {
    var isUTF8: Bool {
        allSatisfy { $0 < 0x80 }
            || !transcode(makeIterator(), from: UTF8.self, to: UTF32.self, stoppingOnError: true) {
                _ in
            }
    }
}
