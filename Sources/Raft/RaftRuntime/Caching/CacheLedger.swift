import Platform
import Raft
import WriteAheadLog

/// Says, in a group's state record, that later entries may have been acknowledged without a sync.
enum CacheMark: Equatable {
    /// Written by release 0.4.0, which kept those entries only in memory.
    case memory
    /// Those entries are this run of this journal.
    ///
    /// Any other append begins a new run, so a run continues the log of its state record, and has
    /// neither gaps nor replaced entries.
    case journal(id: UInt64, run: UInt64)
}

/// Tracks where the cached entries of one log are safe.
///
/// It counts the entries in the order in which they were cached, because indexes can be reused.
struct CacheLedger {
    /// A generation of the journal, and the log's last entry in it.
    private struct Pin {
        let generation: UInt64
        var count: UInt64
        var index: LogIndex
    }

    /// The mark of the next state record.
    var mark: CacheMark?
    /// The journal of this process that has the entries.
    private weak var journal: CacheJournal?
    /// The run that an earlier process's mark names, until that mark is durably cleared.
    var recovered: (journal: RecoveredJournal, run: UInt64)?
    private(set) var count: UInt64 = 0
    /// The entries through this count need no journal, according to a durable state record.
    private var durableCount: UInt64 = 0
    private var writtenCount: UInt64 = 0
    /// The journal may lack any entry through this count.
    private var failedCount: UInt64 = 0
    private var pins: [Pin] = []

    /// Whether the entries through `count` outlive the process, given that their mark is durable.
    func isSafe(through count: UInt64) -> Bool {
        count <= durableCount || count > failedCount && count <= writtenCount
    }

    mutating func setMark(in journal: CacheJournal) {
        self.journal = journal
        mark = journal.nextMark()
    }

    /// Begins a new run if the log is marked; all cached entries must be staged or dropped.
    mutating func renewMark() {
        if mark != nil { mark = journal?.nextMark() }
    }

    mutating func add(_ entries: Int, through index: LogIndex, generation: UInt64) {
        count += UInt64(entries)
        guard pins.last?.generation == generation else {
            return pins.append(Pin(generation: generation, count: count, index: index))
        }
        let last = pins.count - 1
        (pins[last].count, pins[last].index) = (count, max(index, pins[last].index))
    }

    /// Clears an earlier process's mark; its run is released once the next state record is durable.
    mutating func clearRecoveredMark() { (mark, count) = (nil, count + 1) }

    mutating func written(through count: UInt64) { writtenCount = count }

    mutating func writeFailed() { failedCount = count }

    mutating func madeDurable(through count: UInt64) {
        guard count > durableCount else { return }
        durableCount = count
        releaseRecovered()
    }

    /// This is safe at any time: a start that finds a mark without its journal abstains.
    mutating func releaseRecovered() {
        if let (journal, run) = recovered.take() { journal.release(run) }
    }

    /// The oldest generation that the log needs, if the state machine holds the entries through
    /// `flushed`.
    ///
    /// The last entry stays until the WAL covers it, so that a start notices a state machine that
    /// has lost them.
    mutating func oldestGeneration(flushed: LogIndex) -> UInt64? {
        let first = pins.firstIndex {
            $0.count > durableCount && ($0.index > flushed || $0.count == count)
        }
        pins.removeFirst(first ?? pins.count)
        return pins.first?.generation
    }
}
