import Bytes
import ClusterMetadata
import KafkaProtocol
import KafkaWire
import LogStorage
import Platform

/// The records of one batch: where each lies, and what its delivery depends on.
struct RecordIndex: Sendable {
    /// The fields to extract from each record.
    struct Fields: Sendable, Equatable {
        var key = false
        /// The name of the header that has a due time.
        var dueHeader: [UInt8]?

        var isEmpty: Bool { !key && dueHeader == nil }
    }

    struct Entry: Sendable {
        let offset: Offset
        /// 0 without the header.
        let due: ClusterTime
        let key: KeyHash
        /// The record's position in the uncompressed records of the batch.
        let bytes: Range<UInt32>
    }

    static let maxEntries = 32_768
    /// The uncompressed records of a larger batch are not kept.
    private static let maxKeptBytes = 4 << 20

    /// Ascending; those of a batch with over ``maxEntries`` records begin at the wanted offset.
    private(set) var entries: [Entry] = []
    /// Every record of the batch within these offsets has an entry.
    private(set) var covered: Range<Offset>
    private var records: ByteSlice?
    let uncompressedBytes: Int

    /// The memory that it takes beside its batch.
    private(set) var byteCount = 0

    /// `records` are the batch's, uncompressed; `nil` if they are malformed.
    ///
    /// Release 0.1.0 stored records unchecked.
    init?(_ batch: RecordBatch, records: ByteSlice, from wanted: Offset, _ fields: Fields) {
        let offsets = batch.offsets
        let first = batch.recordCount > Self.maxEntries ? wanted : offsets.lowerBound
        covered = (first..<Offset.max).clamped(to: offsets)
        uncompressedBytes = records.count
        entries.reserveCapacity(min(Int(max(0, batch.recordCount)), Self.maxEntries))
        var (start, previous) = (0, offsets.lowerBound - 1)
        var reader = ByteReader(records)
        while reader.remaining > 0 {
            guard let length = try? reader.readVarint(), length >= 0,
                (try? reader.skip(Int(length))) != nil,
                let entry = records.withUnsafeBytes({
                    Self.entry(at: start..<reader.position, in: $0, offsets.lowerBound, fields)
                }), entry.offset > previous, entry.offset < offsets.upperBound
            else { return nil }
            (start, previous) = (reader.position, entry.offset)
            guard entry.offset >= first else { continue }
            guard entries.count < Self.maxEntries else {
                covered = covered.lowerBound..<entry.offset
                break
            }
            entries.append(entry)
        }
        byteCount = entries.count * MemoryLayout<Entry>.stride
        if batch.codec == 0 {
            self.records = records
        } else if records.count <= Self.maxKeptBytes {
            self.records = records.copied()
            byteCount += records.count
        }
    }

    private static func entry(
        at index: Range<Int>,
        in all: UnsafeRawBufferPointer,
        _ baseOffset: Offset,
        _ fields: Fields
    ) -> Entry? {
        let bytes = UnsafeRawBufferPointer(rebasing: all[index])
        var walker = RecordWalker(bytes)
        var due: ClusterTime = 0
        let record = try? walker.next { name, value in
            guard let header = fields.dueHeader, let value, bytes[name].elementsEqual(header) else {
                return
            }
            due = ClusterTime(time(in: UnsafeRawBufferPointer(rebasing: bytes[value])))
        }
        guard let record else { return nil }
        let key = fields.key ? record.key : nil
        return Entry(
            offset: baseOffset + Int64(record.offsetDelta),
            due: due,
            key: key.map { KeyHash(UnsafeRawBufferPointer(rebasing: bytes[$0])) } ?? .unordered,
            bytes: UInt32(index.lowerBound)..<UInt32(index.upperBound)
        )
    }

    /// Milliseconds as decimal text, or as the eight bytes of Java's `LongSerializer`; else 0.
    private static func time(in value: UnsafeRawBufferPointer) -> Int64 {
        let zero = UInt8(ascii: "0")
        if value.count <= 18, value.allSatisfy({ $0 &- zero < 10 }) {
            return value.reduce(0) { $0 * 10 + Int64($1 - zero) }
        }
        guard value.count == 8, value[0] == 0 else { return 0 }
        return value.reduce(0) { $0 << 8 | Int64($1) }
    }

    func entries(in offsets: Range<Offset>) -> ArraySlice<Entry> {
        let first = entries.firstPosition { $0.offset >= offsets.lowerBound }
        return entries[first..<entries[first...].firstPosition { $0.offset >= offsets.upperBound }]
    }

    /// The batch with only the records at `offsets`, uncompressed; `nil` unless that is shorter.
    ///
    /// As after compaction, its header and the records' bytes stay as they are.
    func thin(_ batch: RecordBatch, to offsets: [Range<Offset>]) -> ByteSlice? {
        guard let records, let first = offsets.first, let last = offsets.last,
            first.lowerBound >= covered.lowerBound, last.upperBound <= covered.upperBound
        else { return nil }
        var runs: [Range<Int>] = []
        var (count, size) = (0, RecordBatch.headerBytes)
        for range in offsets {
            let kept = entries(in: range)
            guard let first = kept.first, let last = kept.last else { continue }
            runs.append(Int(first.bytes.lowerBound)..<Int(last.bytes.upperBound))
            count += kept.count
            size += runs[runs.count - 1].count
        }
        guard count > 0, size < batch.bytes.count else { return nil }
        var writer = ByteWriter(capacity: size)
        batch.bytes.prefix(RecordBatch.headerBytes).withUnsafeBytes { writer.write(contentsOf: $0) }
        records.withUnsafeBytes { all in
            for run in runs { writer.write(contentsOf: UnsafeRawBufferPointer(rebasing: all[run])) }
        }
        let bytes = writer.finishContiguous()
        bytes.patchBigEndian(Int32(size - RecordBatch.lengthPrefixBytes), at: 8)
        bytes.patchBigEndian(batch.attributes & ~0x07, at: 21)
        bytes.patchBigEndian(Int32(count), at: 57)
        bytes.patchBigEndian(bytes.dropFirst(21).withUnsafeBytes { CRC32C.checksum($0) }, at: 17)
        return bytes
    }
}

extension RecordIndex.Fields {
    init(_ configuration: ShareGroupConfiguration) {
        self.init(
            key: configuration.ordersByKey,
            dueHeader: configuration.deliveryTimeHeader?.wireBytes
        )
    }
}

extension RecordBatch {
    /// The offsets of a batch in a log.
    var offsets: Range<Offset> { baseOffset..<nextOffset }
}

extension Range<Offset> {
    var length: Int64 { upperBound - lowerBound }
}
