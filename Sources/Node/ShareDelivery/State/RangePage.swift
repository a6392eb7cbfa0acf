import Bytes
import KafkaProtocol
import Platform

/// Some consecutive unsettled ranges of a share group; each is `released` or `archiving`.
///
/// Packed, a range takes from four bits on: the gap before it, its length less one, and a bit for
/// whether its outcome differs from the last one's. If so, the archive cause or 0, the deliveries,
/// and the due time as a difference follow. A number of n significant bits is n zeros, a one, and
/// its lower n - 1 bits.
///
///     first offset i64, ranges u32, words u32, the words as u64, lowest bit first
struct RangePage: Sendable, Equatable {
    private enum Storage: Equatable {
        case plain([ShareUpdate])
        case packed([UInt64])
    }

    static let capacity = 512

    /// From the first range's start to the last one's end.
    let offsets: Range<Offset>
    let count: Int
    let records: RecordCounts
    private let storage: Storage

    /// `ranges` ascend, and there is at least one.
    init(_ ranges: [ShareUpdate], packs: Bool) {
        self.init(ranges, in: packs ? .packed(Self.pack(ranges)) : .plain(ranges))
    }

    private init(_ ranges: [ShareUpdate], in storage: Storage) {
        offsets = ranges[0].offsets.lowerBound..<ranges[ranges.count - 1].offsets.upperBound
        count = ranges.count
        records = RecordCounts(ranges)
        self.storage = storage
    }

    var ranges: [ShareUpdate] {
        switch storage {
        case .plain(let ranges): return ranges
        case .packed(let words):
            guard let ranges = Self.unpack(count, from: words, first: offsets.lowerBound) else {
                preconditionFailure("the page of \(offsets) cannot be unpacked")
            }
            return ranges
        }
    }

    var byteCount: Int {
        switch storage {
        case .plain: count * MemoryLayout<ShareUpdate>.stride
        case .packed(let words): MemoryLayout<Self>.stride + 32 + 8 * words.count
        }
    }

    func write(to out: inout ByteWriter) {
        let words = if case .packed(let words) = storage { words } else { Self.pack(ranges) }
        out.write(offsets.lowerBound.rawValue)
        out.write(UInt32(count))
        out.write(UInt32(words.count))
        for word in words { out.write(word) }
    }

    init(from reader: inout ByteReader) throws(MalformedBytes) {
        let (first, count) = (try reader.readShareOffset(), Int(try reader.readUInt32()))
        var words: [UInt64] = []
        for _ in 0..<(try reader.readUInt32()) { words.append(try reader.read()) }
        guard (1...Self.capacity).contains(count),
            let ranges = Self.unpack(count, from: words, first: first)
        else { throw .invalidLength(first.rawValue) }
        self.init(ranges, in: .packed(words.map { $0 }))
    }

    private static func pack(_ ranges: [ShareUpdate]) -> [UInt64] {
        var bits = BitString()
        var (end, outcome) = (ranges[0].offsets.lowerBound, ShareUpdate.Outcome.undelivered)
        var lastDue: ClusterTime = 0
        for range in ranges {
            bits.write(UInt64(range.offsets.lowerBound - end))
            bits.write(UInt64(range.offsets.length - 1))
            end = range.offsets.upperBound
            bits.write(range.outcome == outcome ? 0 : 1, width: 1)
            guard range.outcome != outcome else { continue }
            outcome = range.outcome
            switch outcome {
            case .released(let deliveries, let due):
                bits.write(0)
                bits.write(UInt64(deliveries))
                let step = due.rawValue &- lastDue.rawValue
                bits.write(UInt64(bitPattern: (step << 1) ^ (step >> 63)))
                lastDue = due
            case .archiving(let deliveries, let cause):
                bits.write(UInt64(cause.rawValue))
                bits.write(UInt64(deliveries))
            case .accepted, .skipped, .expired, .discarded, .deadLettered:
                preconditionFailure("\(range) is settled")
            }
        }
        // Without the spare capacity.
        return bits.words.map { $0 }
    }

    /// `nil` if the words are malformed.
    private static func unpack(_ count: Int, from words: [UInt64], first: Offset) -> [ShareUpdate]?
    {
        var bits = BitString(words: words)
        var ranges: [ShareUpdate] = []
        ranges.reserveCapacity(count)
        var (end, outcome, due) = (first, ShareUpdate.Outcome.undelivered, Int64(0))
        while ranges.count < count {
            let (gap, more) = (bits.read(), bits.read())
            let space = UInt64(ShareProgress.offsetLimit - 1 - end)
            guard gap < space, more < space - gap else { return nil }
            if bits.read(width: 1) == 1 {
                guard let code = UInt8(exactly: bits.read()),
                    let deliveries = Int16(exactly: bits.read())
                else { return nil }
                if code == 0 {
                    let step = bits.read()
                    due &+= Int64(bitPattern: (step >> 1) ^ (0 &- (step & 1)))
                    outcome = .released(deliveries: deliveries, due: ClusterTime(due))
                } else {
                    guard let cause = ArchiveCause(rawValue: code) else { return nil }
                    outcome = .archiving(deliveries: deliveries, cause)
                }
            }
            let start = end + Int64(gap)
            end = start + Int64(more) + 1
            ranges.append(ShareUpdate(start..<end, outcome))
        }
        return (bits.position + 63) / 64 == words.count ? ranges : nil
    }
}

/// How many records some unsettled ranges have.
struct RecordCounts: Sendable, Equatable {
    var all: Int64 = 0
    var archiving: Int64 = 0

    init() {}

    init(_ ranges: [ShareUpdate], in offsets: Range<Offset> = 0..<Offset.max) {
        for range in ranges {
            let length = range.offsets.clamped(to: offsets).length
            all += length
            if range.isArchiving { archiving += length }
        }
    }

    mutating func add(_ other: RecordCounts) {
        all += other.all
        archiving += other.archiving
    }
}

/// Is either written or read; beyond its end it reads as zeros.
private struct BitString {
    var words: [UInt64] = []
    var position = 0

    /// `value` has at most `width` significant bits.
    mutating func write(_ value: UInt64, width: Int) {
        guard width > 0 else { return }
        let used = position & 63
        if used == 0 { words.append(value) } else { words[words.count - 1] |= value &<< used }
        if used + width > 64 { words.append(value &>> (64 - used)) }
        position += width
    }

    mutating func write(_ number: UInt64) {
        let width = 64 - number.leadingZeroBitCount
        write(0, width: width)
        guard width > 0 else { return write(1, width: 1) }
        // The leading one ends the zeros.
        write((number ^ (1 &<< (width - 1))) &<< 1 | 1, width: width)
    }

    mutating func read(width: Int) -> UInt64 {
        defer { position += width }
        return next & ~(.max << width)
    }

    mutating func read() -> UInt64 {
        let width = next.trailingZeroBitCount
        position += width + 1
        return width == 0 ? 0 : 1 &<< (width - 1) | read(width: width - 1)
    }

    private var next: UInt64 {
        let (index, used) = (position >> 6, position & 63)
        guard index < words.count else { return 0 }
        guard used > 0, index + 1 < words.count else { return words[index] &>> used }
        return words[index] &>> used | words[index + 1] &<< (64 - used)
    }
}
