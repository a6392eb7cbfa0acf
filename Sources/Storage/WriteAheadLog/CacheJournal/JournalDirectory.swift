package import Platform
import Synchronization

/// The files of a node's cache journals, which lie beside those of the WAL.
///
/// A journal holds the entries that replicas acknowledge without a sync, so that they outlive the
/// process (docs/decisions/0104-write-caching.md).
package final class JournalDirectory: Sendable {
    private struct State {
        /// Each existing file with records, by name, and the number of erasures before its creation.
        var files: [String: Int] = [:]
        var erasures = 0
        var isCheckPlanned = false
        var sealFailure: FileError?
    }

    private static let retryDelay = Int64.milliseconds(200)

    let maker: FileMaker
    let clock: any Clock
    private let configuration: WALConfiguration
    private let worker: Worker
    private let state = Mutex(State())
    private let pending = Atomic(0)
    private let short = Atomic(false)

    init(_ configuration: WALConfiguration, maker: FileMaker, worker: Worker, clock: any Clock) {
        self.configuration = configuration
        self.maker = maker
        self.worker = worker
        self.clock = clock
    }

    /// A journal begins its next file after this many bytes.
    package var fileBytes: Int { min(configuration.fileBytes / 4, 8 << 20) }

    // MARK: Space

    /// An upper bound on the journals' bytes that the WAL or the segments have yet to take.
    package var pendingBytes: Int { pending.load(ordering: .relaxed) }

    func addPending(_ bytes: Int) { pending.add(bytes, ordering: .relaxed) }

    /// Whether the pending bytes would use up the WAL's reserve, so that they must stay where they are.
    var isShortOfSpace: Bool { short.load(ordering: .relaxed) }

    /// Updates ``isShortOfSpace``, and returns whether the journals may grow; blocks.
    @discardableResult
    func checkSpace() -> Bool {
        // Unknown space holds nothing back: the writes themselves report a full disk.
        let available = try? maker.files.availableBytes(maker.directory)
        let isShort = pendingBytes - configuration.reserveBytes / 2 > available ?? .max
        short.store(isShort, ordering: .relaxed)
        if isShort, !state.withLock({ exchange(&$0.isCheckPlanned, with: true) }) {
            worker.execute(after: Self.retryDelay) { [weak self] in
                self?.state.withLock { $0.isCheckPlanned = false }
                self?.checkSpace()
            }
        }
        // The pending bytes may go to the WAL and to the segments before their files are removed.
        return available ?? 0 >= 2 * (pendingBytes + configuration.fileBytes)
    }

    // MARK: Files

    func add(_ name: String) { state.withLock { $0.files[name] = $0.erasures } }

    /// Removes files on the worker, in order, and retries until they are gone.
    func remove(_ names: [String], after delay: Int64 = 0) {
        guard !names.isEmpty else { return }
        worker.execute(after: delay) { [weak self] in
            guard let self else { return }
            do { try removeNow(names) } catch { remove(names, after: Self.retryDelay) }
        }
    }

    /// Blocks.
    func removeNow(_ names: [String]) throws(FileError) {
        for path in names.map(maker.path) where maker.files.exists(path) {
            try maker.files.remove(path)
        }
        // A power cut must not bring erased records back.
        try maker.files.syncDirectory(maker.directory)
        state.withLock { for name in names { $0.files[name] = nil } }
    }

    /// Syncs a journal's files; blocks.
    func sync(_ names: [String], of journal: UInt64) throws(FileError) {
        for name in names {
            let file = try maker.files.open(maker.path(name), .readWrite)
            do {
                try file.sync()
            } catch {
                // The kernel reports lost writes only once, so no later start may trust the journal.
                try? maker.files.remove(maker.path(FileName.journalHead(journal)))
                throw error
            }
        }
    }

    /// Records that a journal whose files are synced survives a power cut; blocks.
    func seal(_ head: JournalHead, in file: File) throws(FileError) {
        var head = head
        head.isSealed = true
        try maker.files.syncDirectory(maker.directory)
        try head.write(to: file)
        try file.sync()
    }

    /// Why a journal that still has needed entries could not be synced when it was closed.
    package internal(set) var sealFailure: FileError? {
        get { state.withLock { $0.sealFailure } }
        set { state.withLock { $0.sealFailure = newValue } }
    }

    // MARK: Erasing

    /// Keeps the existing files from being reused, so that each is removed once it is released.
    func beginErasure() { state.withLock { $0.erasures += 1 } }

    func awaitsErasure(_ name: String) -> Bool { state.withLock { $0.files[name] != $0.erasures } }

    var isErased: Bool {
        state.withLock { state in state.files.values.allSatisfy { $0 == state.erasures } }
    }
}
