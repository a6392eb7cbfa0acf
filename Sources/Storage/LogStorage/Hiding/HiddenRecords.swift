import Bytes
import KafkaProtocol

/// A change of what a partition hides; from feature level 4 on.
///
///     kind u8, then for 1 (hide) act i64, first offset i64, end offset i64;
///     for 2 (reveal) and 3 (finalize) u16 count, acts i64
package enum HidingCommand: Sendable, Equatable {
    /// Moves the visible start to the end of `offsets`, which begin at the leader's visible start.
    case hide(act: Int64, offsets: Range<Offset>)
    /// The acts are undone: their records return, and they hide nothing later.
    case reveal(acts: [Int64])
    /// The acts are final: what they hide when this is applied is deleted.
    case finalize(acts: [Int64])

    package func write(to out: inout ByteWriter) {
        switch self {
        case .hide(let act, let offsets):
            out.write(UInt8(1))
            HiddenRecords.Entry(act: act, offsets: offsets).write(to: &out)
        case .reveal(let acts):
            out.write(UInt8(2))
            out.write(acts: acts)
        case .finalize(let acts):
            out.write(UInt8(3))
            out.write(acts: acts)
        }
    }

    package init(from reader: inout ByteReader) throws(MalformedBytes) {
        switch try reader.read(UInt8.self) {
        case 1:
            let entry = try HiddenRecords.Entry(from: &reader)
            self = .hide(act: entry.act, offsets: entry.offsets)
        case 2: self = .reveal(acts: try reader.readActs())
        case 3: self = .finalize(acts: try reader.readActs())
        case let kind: throw .unsupportedVersion(Int16(kind))
        }
    }
}

/// The records of a partition that are deleted for clients, and kept while that can be undone.
///
/// The same on every replica at the same Raft index, but for ``droppedBefore``. A checkpoint may hold
/// it as of a later entry than its segments, so it ignores entries that it has applied before, and
/// its offsets may lie beyond the log's end until the replay has caught up.
///
///     version u8 = 1, Raft index u64, deleted before i64, dropped before i64,
///     entries: u16 count, each act i64, first offset i64, end offset i64
///     revealed acts: u16 count, each i64
package struct HiddenRecords: Sendable, Equatable {
    package struct Entry: Sendable, Equatable {
        package let act: Int64
        /// From the visible start before the act's first command to the one after its last.
        package fileprivate(set) var offsets: Range<Offset>
    }

    /// With more entries the oldest becomes final; of more revealed acts the oldest is forgotten.
    package static let maxActs = 1_024

    /// The last entry that changed it.
    private var raftIndex: UInt64 = 0
    /// By ascending act.
    package private(set) var entries: [Entry] = []
    /// Ascending; a command of theirs may still be on its way from a leader with older metadata.
    private var revealed: [Int64] = []
    /// The end of what final acts have deleted.
    package private(set) var deletedBefore = Offset.zero
    /// The end of the hidden records that this replica has given up for lack of space.
    package internal(set) var droppedBefore = Offset.zero
    /// No client sees a lower offset; stored, because every produce and fetch asks.
    package private(set) var end = Offset.zero

    package init() {}

    /// Where the records that clients see would begin if these acts were undone.
    package func end(without acts: [Int64]) -> Offset {
        entries.reduce(deletedBefore) {
            acts.contains($1.act) ? $0 : max($0, $1.offsets.upperBound)
        }
    }

    /// `logEnd` is the log's end at that entry.
    mutating func apply(_ command: HidingCommand, raftIndex index: UInt64, logEnd: Offset) {
        guard index > raftIndex else { return }
        raftIndex = index
        switch command {
        case .hide(let act, let offsets):
            guard !revealed.contains(act), offsets.upperBound <= logEnd else { return }
            hide(offsets, for: act)
        case .reveal(let acts):
            entries.removeAll { acts.contains($0.act) }
            revealed = Set(revealed + acts).sorted().suffix(Self.maxActs)
        case .finalize(let acts): finalize(acts)
        }
        end = end(without: [])
    }

    private mutating func hide(_ offsets: Range<Offset>, for act: Int64) {
        let place = entries.firstPlace { $0.act >= act }
        if place < entries.count, entries[place].act == act {
            let old = entries[place].offsets
            entries[place].offsets =
                min(old.lowerBound, offsets.lowerBound)..<max(old.upperBound, offsets.upperBound)
            return
        }
        entries.insert(Entry(act: act, offsets: offsets), at: place)
        if entries.count > Self.maxActs { finalize([entries[0].act]) }
    }

    private mutating func finalize(_ acts: [Int64]) {
        for entry in entries where acts.contains(entry.act) {
            deletedBefore = max(deletedBefore, entry.offsets.upperBound)
        }
        entries.removeAll { acts.contains($0.act) }
    }

    /// The entries after `index` and the offsets from `logEnd` on are lost, and will be assigned again.
    mutating func rewind(to index: UInt64, logEnd: Offset) {
        raftIndex = min(raftIndex, index)
        for place in entries.indices {
            entries[place].offsets = entries[place].offsets.clamped(to: .zero..<logEnd)
        }
        deletedBefore = min(deletedBefore, logEnd)
        droppedBefore = min(droppedBefore, logEnd)
        end = end(without: [])
    }

    /// `nil` for a log that has never had a command.
    func encoded() -> ByteSlice? {
        guard self != Self() else { return nil }
        var out = ByteWriter(capacity: 32 + 24 * entries.count + 8 * revealed.count)
        out.write(UInt8(1))
        out.write(raftIndex)
        out.write(deletedBefore.rawValue)
        out.write(droppedBefore.rawValue)
        out.write(UInt16(entries.count))
        for entry in entries { entry.write(to: &out) }
        out.write(acts: revealed)
        return out.finishContiguous()
    }

    init(decoding bytes: ByteSlice) throws(MalformedBytes) {
        var reader = ByteReader(bytes)
        let version: UInt8 = try reader.read()
        guard version == 1 else { throw .unsupportedVersion(Int16(version)) }
        raftIndex = try reader.read()
        deletedBefore = try reader.readHiddenOffset()
        droppedBefore = try reader.readHiddenOffset()
        for _ in 0..<(try reader.readActCount()) {
            let entry = try Entry(from: &reader)
            guard entry.act > entries.last?.act ?? .min else { throw .invalidLength(entry.act) }
            entries.append(entry)
        }
        revealed = try reader.readActs()
        guard reader.remaining == 0 else { throw .trailingBytes(reader.remaining) }
        end = end(without: [])
    }
}

extension HiddenRecords.Entry {
    fileprivate func write(to out: inout ByteWriter) {
        out.write(act)
        out.write(offsets.lowerBound.rawValue)
        out.write(offsets.upperBound.rawValue)
    }

    fileprivate init(from reader: inout ByteReader) throws(MalformedBytes) {
        act = try reader.read()
        let (first, end) = (try reader.readHiddenOffset(), try reader.readHiddenOffset())
        guard first <= end else { throw .invalidLength(end.rawValue) }
        offsets = first..<end
    }
}

extension ByteWriter {
    fileprivate mutating func write(acts: [Int64]) {
        precondition(acts.count <= HiddenRecords.maxActs, "a list of \(acts.count) acts")
        write(UInt16(acts.count))
        for act in acts { write(act) }
    }
}

extension ByteReader {
    fileprivate mutating func readHiddenOffset() throws(MalformedBytes) -> Offset {
        let offset = try readInt64()
        guard (0..<1 << 62).contains(offset) else { throw .invalidLength(offset) }
        return Offset(offset)
    }

    fileprivate mutating func readActCount() throws(MalformedBytes) -> Int {
        let count = Int(try readUInt16())
        guard count <= HiddenRecords.maxActs else { throw .invalidLength(Int64(count)) }
        return count
    }

    fileprivate mutating func readActs() throws(MalformedBytes) -> [Int64] {
        var acts: [Int64] = []
        for _ in 0..<(try readActCount()) { acts.append(try readInt64()) }
        return acts
    }
}
