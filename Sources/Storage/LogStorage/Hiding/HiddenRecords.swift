import Bytes
import KafkaProtocol

/// A change to a partition's hidden records; from feature level 4 on.
package enum HidingCommand: Sendable, Equatable, BinaryCodable {
    /// Moves the visible start to the end of `offsets`, which begin at the leader's visible start.
    case hide(act: Int64, offsets: Range<Offset>)
    /// The acts are undone: their records become visible, and their later commands are ignored.
    case reveal(acts: [Int64])
    /// The acts are final: the records that they hide when this is applied are deleted.
    case finalize(acts: [Int64])
    /// No act hides this offset or a later one any more, but each may again; from feature level 5 on.
    case revealFrom(Offset)

    package static let layout = Layout<Self>(cases: [
        Case(1, Self.hide, as: .standard, .hidden) {
            if case .hide(let act, let offsets) = $0 { (act, offsets) } else { nil }
        },
        Case(2, Self.reveal, as: .acts) { if case .reveal(let acts) = $0 { acts } else { nil } },
        Case(3, Self.finalize, as: .acts) {
            if case .finalize(let acts) = $0 { acts } else { nil }
        },
        Case(4, Self.revealFrom, as: .hidden) {
            if case .revealFrom(let offset) = $0 { offset } else { nil }
        },
    ])
}

/// The records of a partition that are deleted for clients, and kept while that can be undone.
///
/// The value is the same on every replica at the same Raft index, except for ``droppedBefore``. A
/// checkpoint may hold it as of a later entry than its segments. So it ignores entries that it has
/// already applied, and its offsets may lie beyond the log's end until the replay has caught up.
package struct HiddenRecords: Sendable, Equatable {
    package struct Entry: Sendable, Equatable {
        package let act: Int64
        /// From the visible start before the act's first command to the one after its last.
        package fileprivate(set) var offsets: Range<Offset>
    }

    /// Beyond this many entries the oldest becomes final, and beyond this many revealed acts the
    /// oldest is forgotten.
    ///
    /// The metadata keeps fewer acts of one topic, so that entry's act is final already.
    package static let maxActs = 1_024

    /// The last Raft entry that changed this value.
    private var raftIndex: UInt64 = 0
    /// The entries, by ascending act.
    package private(set) var entries: [Entry] = []
    /// The undone acts, ascending; a leader with older metadata may still send a command for one.
    private var revealed: [Int64] = []
    /// The end of the records that final acts have deleted.
    package private(set) var deletedBefore = Offset.zero
    /// The end of the hidden records that this replica has dropped for lack of space.
    package internal(set) var droppedBefore = Offset.zero
    /// No client sees a lower offset; it is stored, because every produce and fetch reads it.
    package private(set) var end = Offset.zero

    package init() {}

    /// The first visible offset if these acts were undone.
    package func end(without acts: [Int64]) -> Offset {
        entries.reduce(deletedBefore) {
            acts.contains($1.act) ? $0 : max($0, $1.offsets.upperBound)
        }
    }

    /// Applies a committed command; `logEnd` is the log end at that entry.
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
        case .revealFrom(let offset):
            entries = entries.filter { $0.offsets.lowerBound < offset }.map {
                Entry(act: $0.act, offsets: $0.offsets.clamped(to: .zero..<offset))
            }
        }
        end = end(without: [])
    }

    private mutating func hide(_ offsets: Range<Offset>, for act: Int64) {
        let index = entries.firstPosition { $0.act >= act }
        if index < entries.count, entries[index].act == act {
            let old = entries[index].offsets
            entries[index].offsets =
                min(old.lowerBound, offsets.lowerBound)..<max(old.upperBound, offsets.upperBound)
            return
        }
        entries.insert(Entry(act: act, offsets: offsets), at: index)
        if entries.count > Self.maxActs { finalize([entries[0].act]) }
    }

    private mutating func finalize(_ acts: [Int64]) {
        for entry in entries where acts.contains(entry.act) {
            deletedBefore = max(deletedBefore, entry.offsets.upperBound)
        }
        entries.removeAll { acts.contains($0.act) }
    }

    /// Rewinds after the entries after `index` and the offsets from `logEnd` on were lost; they
    /// will be assigned again.
    mutating func rewind(to index: UInt64, logEnd: Offset) {
        raftIndex = min(raftIndex, index)
        for slot in entries.indices {
            entries[slot].offsets = entries[slot].offsets.clamped(to: .zero..<logEnd)
        }
        deletedBefore = min(deletedBefore, logEnd)
        droppedBefore = min(droppedBefore, logEnd)
        end = end(without: [])
    }

    /// `nil` for a log that has never had a command.
    func encoded() -> ByteSlice? { self == Self() ? nil : Self.layout.encode(self) }

    init(decoding bytes: ByteSlice) throws(MalformedBytes) {
        self = try Self.layout.decode(bytes)
        if let (_, entry) = zip([.min] + entries.map(\.act), entries).first(where: { $1.act <= $0 })
        {
            throw .invalidLength(entry.act)
        }
        end = end(without: [])
    }

    private static let layout = Layout.constant(Self())
        .then(\.raftIndex)
        .then(\.deletedBefore, as: .hidden)
        .then(\.droppedBefore, as: .hidden)
        .then(\.entries, as: .counted(entry, count: .acts))
        .then(\.revealed, as: .acts)
        .version(1)

    private static let entry = Layout(
        Entry.init,
        fields: Field(\.act),
        Field(\.offsets, as: .hidden)
    )
}

extension Layout<Offset> {
    fileprivate static let hidden = standard.require(
        { (0..<1 << 62).contains($0.rawValue) },
        else: { .invalidLength($0.rawValue) }
    )
}

extension Layout<Range<Offset>> {
    fileprivate static let hidden = Layout<(Offset, Offset)>.pair(.hidden, .hidden).map(
        { first, end in first <= end ? first..<end : nil },
        encoding: { (offsets: Range<Offset>) in (offsets.lowerBound, offsets.upperBound) },
        else: { _, end in .invalidLength(end.rawValue) }
    )
}

extension Layout<Int> {
    fileprivate static let acts = uint16.map { count in
        count <= HiddenRecords.maxActs ? count : nil
    } encoding: { (count: Int) in
        precondition(count <= HiddenRecords.maxActs, "a list of \(count) acts")
        return count
    } else: { count in
        .invalidLength(Int64(count))
    }
}

extension Layout<[Int64]> {
    fileprivate static let acts = counted(Int64.layout, count: .acts)
}
