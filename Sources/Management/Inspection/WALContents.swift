import Bytes
import KafkaProtocol
import LogStorage
import NodeCore
import Partitions
import Platform
import Raft
import RaftRuntime
import WriteAheadLog

/// The readable records of one Raft group in the WAL, without their payloads.
struct GroupLog {
    struct Entry {
        enum Content {
            case batch(Range<Offset>)
            /// A batch that was written directly: its bytes are only in a segment.
            case reference(BatchLocation)
            case change(LogChange)
            /// Changes no record: an empty entry, a membership, or a command that is proposed again.
            case other
        }

        let index: UInt64
        let term: UInt64
        let content: Content
        let position: WALPosition

        var offsets: Range<Offset>? {
            guard case .batch(let offsets) = content else { return location?.offsets }
            return offsets
        }

        var leaderEpoch: LeaderEpoch { LeaderEpoch(Int32(truncatingIfNeeded: term)) }

        var location: BatchLocation? {
            guard case .reference(let location) = content else { return nil }
            return location
        }
    }

    /// A group's first members start after this entry, which nobody wrote.
    static let initialIndex: UInt64 = 1

    /// By index, with holes where records are lost; includes entries that the segments hold too.
    private(set) var entries: [Entry] = []
    /// Entries through this index were in a checkpoint when the last state was recorded.
    private(set) var base: UInt64 = 0
    private(set) var last: (index: UInt64, term: UInt64) = (0, 0)
    private(set) var members: [ReplicaID] = []
    /// Whether an earlier start went on without entries that it may have acknowledged.
    private(set) var abstains = false
    /// Whether the replica stopped uncleanly while it had cached entries, and has not
    /// caught up.
    private(set) var mayLackCachedEntries = false
    /// How many damaged places precede the group's last record.
    fileprivate var damageBefore = 0

    /// Whether the WAL has the whole partition, so that it needs no directory.
    var isWhole: Bool { base <= Self.initialIndex && hasAll(after: Self.initialIndex) }

    func hasAll(after index: UInt64) -> Bool {
        index >= last.index || UInt64(entries.count - position(of: index + 1)) == last.index - index
    }

    fileprivate mutating func take(_ entry: Entry) {
        let slot = position(of: entry.index)
        if slot < entries.count {
            // The entry was rewritten to a later file, so that its first file could be recycled.
            let known = entries[slot]
            if known.index == entry.index, known.term == entry.term { return }
            if known.index > entry.index, known.term >= entry.term {
                return entries.insert(entry, at: slot)
            }
        }
        if slot < entries.count || entry.index > last.index { last = (entry.index, entry.term) }
        entries.removeSubrange(slot...)
        entries.append(entry)
    }

    fileprivate mutating func take(_ state: RecordedLogRange, replacingAll: Bool) {
        if replacingAll { entries = [] }
        while let entry = entries.last, entry.index > state.last { entries.removeLast() }
        base = state.base
        last = (state.last, state.lastTerm)
        members = state.members
        abstains = state.abstains
        mayLackCachedEntries = state.mayLackCachedEntries
    }

    /// Where the first entry at or after `index` is.
    private func position(of index: UInt64) -> Int {
        var (low, high) = (0, entries.count)
        while low < high {
            let middle = (low + high) / 2
            if entries[middle].index < index { low = middle + 1 } else { high = middle }
        }
        return low
    }
}

/// The readable contents of a node's WAL.
final class WALContents {
    let directory: String
    private(set) var groups: [UInt64: GroupLog] = [:]
    private(set) var highestTerm: UInt64 = 0
    /// One finding for each place where records are lost, in log order.
    private var damage: [Finding] = []
    private let survey: WALSurvey

    init(directory: String, files: FileSystem) throws {
        self.directory = directory
        survey = WALSurvey(directory: directory, files: files)
        try survey.run(
            onDamage: { [unowned self] found in
                highestTerm = max(highestTerm, found.highestTerm)
                let message =
                    files.exists(found.file)
                    ? "records cannot be read from byte \(found.offset)" : "the file is missing"
                damage.append(Finding(.damage, found.file, message))
            },
            onRecord: { header, payload, position in try self.take(header, payload, position) }
        )
    }

    /// Whether the damage keeps a standalone node from starting.
    var isDamaged: Bool { !damage.isEmpty || !survey.damagedHeaders.isEmpty }

    /// Damaged files that hold no record.
    var dispensable: [String] { survey.dispensable }

    var findings: [Finding] {
        var all = damage
        for path in Set(survey.damagedHeaders).sorted() {
            all.append(Finding(.damage, path, "a byte of the file's header is damaged"))
        }
        all += dispensable.map { Finding(.damage, $0, "the file is damaged; it holds no record") }
        if survey.hasDamagedBounds {
            let message = "the log's bounds are incomplete; the next start writes them again"
            all.append(Finding(.note, directory, message))
        }
        return all
    }

    /// Whether a record of the group follows all damage, and so says where its log ends.
    func knowsEnd(of group: UInt64) -> Bool { groups[group]?.damageBefore ?? 0 == damage.count }

    /// Records that the newest records are lost, as other files prove.
    func loseEnd(because reason: String) { damage.append(Finding(.damage, directory, reason)) }

    /// The batch of an entry that is not a reference.
    func batch(of entry: GroupLog.Entry) throws(FileError) -> RecordBatch {
        RecordBatch(committed: try survey.payload(at: entry.position))
    }

    private func take(
        _ header: WALRecordHeader,
        _ payload: ByteSlice,
        _ position: WALPosition
    ) throws(MalformedBytes) {
        highestTerm = max(highestTerm, header.term)
        switch header.kind {
        case .entry, .configurationEntry, .entryReference:
            let entry = GroupLog.Entry(
                index: header.index,
                term: header.term,
                content: try Self.content(of: payload, header.kind),
                position: position
            )
            groups[header.group, default: GroupLog()].take(entry)
        case .hardState, .snapshotMetadata:
            let state = try RecordedLogRange(decoding: payload, term: header.term)
            groups[header.group, default: GroupLog()]
                .take(state, replacingAll: header.kind == .snapshotMetadata)
        case .groupRemoved: groups[header.group] = nil
        case .truncateSuffix: return
        }
        groups[header.group]?.damageBefore = damage.count
    }

    private static func content(
        of payload: ByteSlice,
        _ kind: WALRecord.Kind
    ) throws(MalformedBytes) -> GroupLog.Entry.Content {
        if kind == .entryReference {
            return .reference(try BatchLocation(decoding: EntryReference.decode(payload).locator))
        }
        guard kind == .entry else { return .other }
        if let change = DirectoryLayout.change(madeBy: payload) { return .change(change) }
        guard !payload.isEmpty, payload[0] == 0, let batch = try? RecordBatch.framed(payload),
            batch.baseOffset < batch.nextOffset
        else { return .other }
        return .batch(batch.baseOffset..<batch.nextOffset)
    }
}
