import Bytes
package import Platform
import Synchronization

/// The cache journal of an earlier process, whose files stay until its last run is released.
package final class RecoveredJournal: Sendable {
    /// Why a journal may lack records that were written to it.
    package enum Doubt: Equatable, Sendable, CustomStringConvertible {
        /// The boot id or the disk is another one, or is unknown.
        case otherPageCache
        case incomplete
        case failed(FileError)

        package var description: String {
            switch self {
            case .otherPageCache: "the boot id or the disk has changed, or cannot be determined"
            case .incomplete: "a file of the cache journal is missing or damaged"
            case .failed(let error): "\(error)"
            }
        }
    }

    package let doubt: Doubt?
    private let directory: JournalDirectory
    private let names: [String]
    private let runs: Mutex<[UInt64: (records: [JournalRecord], bytes: Int)]>

    /// Reads and syncs the journals that have wanted runs, and removes all others; blocks.
    ///
    /// - Parameters:
    ///   - directory: No journal of this process may have begun in it.
    ///   - wanted: The runs, by journal.
    /// - Returns: Each wanted journal, even if nothing is left of it.
    /// - Throws: An error that says nothing about the files, such as a lack of permission.
    package static func recover(
        in directory: JournalDirectory,
        wanted: [UInt64: [UInt64]]
    ) throws(FileError) -> [UInt64: RecoveredJournal] {
        var others = try directory.maker.files.list(directory.maker.directory)
            .filter(FileName.isOfJournal)
        for name in others { directory.add(name) }
        var journals: [UInt64: RecoveredJournal] = [:]
        for (id, runs) in wanted.sorted(by: { $0.key < $1.key }) {
            let first = others.partition { $0.hasPrefix(FileName.journalPrefix(id)) }
            journals[id] = try Self(id, names: Array(others[first...]), runs, in: directory)
            others.removeSubrange(first...)
        }
        directory.remove(others)
        if !journals.isEmpty { directory.checkSpace() }
        return journals
    }

    private init(
        _ id: UInt64,
        names: [String],
        _ wanted: [UInt64],
        in directory: JournalDirectory
    ) throws(FileError) {
        var reader = JournalReader(id: id, directory: directory)
        for run in wanted { reader.runs[run] = [] }
        do {
            doubt = try reader.read(names)
        } catch {
            guard error.reason == .inputOutput || error.reason == .tooLarge else { throw error }
            doubt = .failed(error)
        }
        let runs = reader.runs.mapValues { records in
            (records: records, bytes: records.reduce(0) { $0 + $1.encodedBytes })
        }
        for run in runs.values { directory.addPending(run.bytes) }
        (self.directory, self.names) = (directory, names)
        self.runs = Mutex(runs)
    }

    /// A run's records in ascending order; with a ``doubt``, any of them may be missing.
    package func records(of run: UInt64) -> [JournalRecord] {
        runs.withLock { $0[run]?.records ?? [] }
    }

    package func release(_ run: UInt64) {
        let (bytes, isLast) = runs.withLock { ($0.removeValue(forKey: run)?.bytes, $0.isEmpty) }
        guard let bytes else { return }
        directory.addPending(-bytes)
        if isLast { directory.remove(names) }
    }
}

private struct JournalReader {
    let id: UInt64
    let directory: JournalDirectory
    var runs: [UInt64: [JournalRecord]] = [:]

    private var maker: FileMaker { directory.maker }

    /// Collects all intact records, and seals the journal if none can be missing.
    mutating func read(_ names: [String]) throws(FileError) -> RecoveredJournal.Doubt? {
        let path = maker.path(FileName.journalHead(id))
        let bytes =
            maker.files.exists(path) ? try maker.files.readAll(path, limit: 4096) : ByteSlice()
        let head = try? JournalHead.layout.decode(bytes)
        var parts: [(name: String, stamp: JournalStamp)] = []
        for name in names {
            guard let stamp = try stamp(of: name), stamp.sequence >= head?.firstSequence ?? 0
            else { continue }
            parts.append((name, stamp))
        }
        parts.sort { $0.stamp.sequence < $1.stamp.sequence }
        var intact: Set<UInt64> = []
        var isDamaged = false
        for (name, stamp) in parts {
            let isIntact = scan(try maker.files.readAll(maker.path(name), limit: 1 << 32), stamp)
            guard stamp.sequence < head?.nextSequence ?? 0 else { continue }
            if isIntact { intact.insert(stamp.sequence) } else { isDamaged = true }
        }
        // This also reports a write-back that failed while no process was looking.
        try directory.sync(parts.map(\.name), of: id)
        guard let head else { return .incomplete }
        let file = try maker.files.open(path, .readWrite)
        let isSameCache = head.cacheIdentity != nil && head.cacheIdentity == file.cacheIdentity()
        guard head.isSealed || isSameCache else { return .otherPageCache }
        guard !isDamaged, UInt64(intact.count) == head.nextSequence &- head.firstSequence else {
            return .incomplete
        }
        // Without the seal, a power cut only makes the next start doubt the journal.
        try? directory.seal(head, in: file)
        return nil
    }

    private func stamp(of name: String) throws(FileError) -> JournalStamp? {
        let storage = ByteStorage(capacity: JournalStamp.size)
        let buffer = UnsafeMutableRawBufferPointer(start: storage.start, count: JournalStamp.size)
        let count = try maker.files.open(maker.path(name), .read).read(into: buffer, at: 0)
        let stamp = try? JournalStamp.layout.decode(storage.slice(0..<count))
        return stamp?.journal == id ? stamp : nil
    }

    /// Collects a file's records; false if the file is damaged.
    private mutating func scan(_ content: ByteSlice, _ stamp: JournalStamp) -> Bool {
        let closing = content.prefix(JournalStamp.size)
        var rest = content.dropFirst(closing.count)
        while rest.prefix(closing.count) != closing {
            guard let record = JournalRecord(decoding: rest, seed: stamp.seed) else {
                return UInt64(content.count) >= stamp.allocatedBytes
                    && !(0..<rest.count).contains {
                        rest[$0] == closing[0]
                            && rest.dropFirst($0).prefix(closing.count) == closing
                    }
            }
            rest = rest.dropFirst(record.encodedBytes)
            keep(record)
        }
        return true
    }

    /// Drops the flushed records as it goes, so a start holds about as many as the process did.
    private mutating func keep(_ record: JournalRecord) {
        guard var kept = runs.removeValue(forKey: record.run) else { return }
        kept.removeFirst(kept.firstIndex { $0.index > record.flushedIndex } ?? kept.count)
        kept.append(record)
        kept[kept.count - 1].payload = record.payload.copied()
        runs[record.run] = kept
    }
}
