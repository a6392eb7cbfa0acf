import Platform
import Synchronization

/// The files of the log: those in use, the next one, and those to recycle.
///
/// The preparer creates the next file in advance, so that the writer only picks it up. It also
/// renames released files, lowest first and each durably, so that a crash never leaves a hole in
/// the sequence.
///
/// An erasure overwrites files instead of deleting them, because on a nearly full disk the log
/// could not create them again. For the same reason a released file first replaces a used
/// ``ReserveFile``.
final class FileInventory: Sendable {
    private struct State {
        /// The files in use, by ascending sequence; the last is being written.
        var live: [WALFile]
        /// The prepared files, which have their final names but no batch yet.
        var next: [WALFile]
        /// The files from which the next ones are made: released files, and a new one that is being
        /// filled.
        var free: [String]
        /// The bytes of the first free file that need no more filling.
        var filled = 0
        var releasing: [WALFile] = []
        /// Released files that must be zeroed before they are `free`.
        var dirty: [String] = []
        var isZeroing = false
        /// The `next` files are being zeroed, so the writer must not take one.
        var isNextWithheld = false
        /// The bounds on disk permit releasing the files below this one.
        var recordedOldest: UInt64 = 0
        var nextSequence: UInt64
        var generator: SeededGenerator
        var isPreparing = false
        var isReleasing = false
        var isClosed = false
        /// A batch that cannot be deferred waits for a file that the disk has no space for.
        var needsReserve = false
        var isRefilling = false
        /// The earliest time at which the reserve takes back the space that it has lent.
        var refillAt = Int64.min
        /// The earliest time of the next attempt to create a file.
        var retryAt = Int64.min

        func mayPrepare(at now: Int64) -> Bool {
            next.isEmpty && !isPreparing && !isClosed && now >= retryAt
        }

        /// Whether the writer is in file `sequence` or a later one, or gets there with its next batch.
        func canReach(_ sequence: UInt64) -> Bool {
            live.contains { $0.sequence >= sequence } || (!next.isEmpty && !isNextWithheld)
        }

        /// The next file to release; if there is none, the next release starts a new job.
        mutating func nextToRelease() -> WALFile? {
            isReleasing = !releasing.isEmpty
            return releasing.first
        }
    }

    private static let retryNanoseconds = Int64.milliseconds(200)
    private static let loanNanoseconds = Int64.seconds(10)

    private let configuration: WALConfiguration
    private let maker: FileMaker
    let reserve: ReserveFile
    private let bounds: BoundsFile?
    private let preparer: Worker
    private let clock: any Clock
    private let metrics: WALMetrics
    private let limiter: LogLimiter
    private let state: Mutex<State>
    private let live = Atomic<Int>(0)
    /// The live bytes above the limit, less space for the next file.
    ///
    /// It is 0 while the only file is the one being written, which cannot be released.
    private let excess = Atomic<Int>(0)
    private let cannotMake = Atomic(false)
    private let isDiskSlow = Atomic(false)
    private let firstClean = Atomic<UInt64>(0)
    /// Called on the preparer when a file has become available.
    private let onAvailable = Mutex(LockedHandler<@Sendable () -> Void>())

    init(
        _ configuration: WALConfiguration,
        maker: FileMaker,
        preparer: Worker,
        clock: any Clock,
        metrics: WALMetrics,
        found: RecoveredFiles,
        bounds: BoundsFile?,
        generator: SeededGenerator
    ) {
        precondition(!found.live.isEmpty, "a log without a file")
        self.configuration = configuration
        self.maker = FileMaker(files: maker.files, directory: maker.directory, isPaced: true)
        reserve = ReserveFile(configuration, maker: self.maker)
        // A node must start on a full disk. The log is short until a later attempt succeeds.
        try? reserve.refill()
        self.bounds = bounds
        self.preparer = preparer
        self.clock = clock
        self.metrics = metrics
        limiter = LogLimiter(every: .seconds(60), clock: clock)
        state = Mutex(
            State(
                live: found.live,
                next: found.next,
                free: found.free,
                nextSequence: found.nextSequence,
                generator: generator
            )
        )
        state.withLock { countLive(&$0) }
    }

    func setAvailabilityHandler(_ handler: @escaping @Sendable () -> Void) {
        onAvailable.withLock { $0.call = handler }
    }

    private func notifyAvailable() { onAvailable.withLock { $0.call }?() }

    private func countLive(_ state: inout State) {
        let bytes = state.live.reduce(0) { $0 + $1.capacity }
        live.store(bytes, ordering: .relaxed)
        let over = bytes + configuration.fileBytes - configuration.totalBytes
        excess.store(state.live.count < 2 ? 0 : max(0, over), ordering: .relaxed)
        metrics.liveBytes.set(bytes)
    }

    var liveBytes: Int { live.load(ordering: .relaxed) }

    var oldestSequence: UInt64 { state.withLock { $0.live[0].sequence } }

    /// The bytes by which the oldest file is larger than the configured size.
    var growthOfOldest: Int {
        state.withLock { max(0, $0.live[0].capacity - configuration.fileBytes) }
    }

    /// The file of that sequence while it is in use.
    func file(_ sequence: UInt64) -> WALFile? {
        state.withLock { state in
            // There are few files, and the wanted one is near the end.
            state.live.last { $0.sequence == sequence }
        }
    }

    func grew() {
        state.withLock { state in
            state.needsReserve = false
            countLive(&state)
        }
    }

    /// Whether the last attempt to create a file failed.
    var cannotMakeNext: Bool { cannotMake.load(ordering: .relaxed) }

    // MARK: The next file

    /// Takes the next file into use, if it is ready.
    func takeNext() -> WALFile? {
        state.withLock { state in
            guard !state.next.isEmpty, !state.isNextWithheld else { return nil }
            let file = state.next.removeFirst()
            state.live.append(file)
            state.needsReserve = false
            countLive(&state)
            return file
        }
    }

    /// Records that `bytes` of the current file are written, and prepares the next file to be ready
    /// at half of it.
    ///
    /// The next file is filled in step with the log, so that a commit waits for at most one piece
    /// of zeros, not for all of them. A disk with a high latency has little bandwidth too, so there
    /// the zeros are spread over seven eighths of the current file.
    func written(_ bytes: Int, of capacity: Int) {
        let readyAt = isDiskSlow.load(ordering: .relaxed) ? capacity - capacity / 8 : capacity / 2
        guard bytes <= readyAt else { return wantNext() }
        let now = clock.monotonicNanoseconds
        let due: Int? = state.withLock { state in
            let due = WALBlock.roundedDown(nextSize(&state) * bytes / readyAt)
            guard due - state.filled >= ZeroFill.pieceBytes, state.mayPrepare(at: now) else {
                return nil
            }
            state.isPreparing = true
            return due
        }
        if let due { preparer.execute { [self] in fill(to: due) } }
    }

    func measured(_ costs: DiskCosts) {
        let isSlow = costs.syncNanoseconds >= configuration.overlapNanoseconds
        isDiskSlow.store(isSlow, ordering: .relaxed)
    }

    /// Fills the next file up to `size`; after an error it leaves the rest to ``prepare()``, which
    /// handles errors.
    private func fill(to size: Int) {
        let (first, sequence) = state.withLock { ($0.free.first, $0.nextSequence) }
        let name = first ?? FileName.new(sequence)
        var filled: Int?
        let hasCapacity = (try? checkFreeSpace()) != nil
        if hasCapacity { filled = try? maker.fill(name, to: size) }
        // A sync may have failed, and a later one would not report it.
        let isDiscarded = filled == nil && (hasCapacity || first == nil)
        if isDiscarded { try? maker.files.remove(maker.path(name)) }
        state.withLock { state in
            if isDiscarded { state.free.removeAll { $0 == name } }
            if first == nil && filled != nil { state.free.append(name) }
            (state.filled, state.isPreparing) = (filled ?? .max, false)
        }
    }

    /// Starts preparing the next file unless there is one.
    func wantNext() {
        let now = clock.monotonicNanoseconds
        let shallPrepare = state.withLock { state in
            guard state.mayPrepare(at: now) else { return false }
            state.isPreparing = true
            return true
        }
        if shallPrepare { preparer.execute { [self] in prepare() } }
    }

    private func prepare() {
        let (sequence, salt, recycled, size) = state.withLock { state in
            state.filled = 0
            return (
                state.nextSequence, state.generator.next(),
                state.free.isEmpty ? nil : state.free.removeFirst(), nextSize(&state)
            )
        }
        do throws(FileError) {
            let file = try make(sequence, salt: salt, size: size, recycling: recycled)
            state.withLock { state in
                state.next.append(file)
                state.nextSequence = sequence + 1
                state.isPreparing = false
            }
            cannotMake.store(false, ordering: .relaxed)
            if reserve.bytes < reserve.wantedBytes { wantRefill() }
            notifyAvailable()
        } catch {
            // The log grows its current file, or reports a full disk, and retries. If the rename
            // has happened, the next attempt replaces the file that it left.
            let now = clock.monotonicNanoseconds
            state.withLock { state in
                state.isPreparing = false
                state.retryAt = now + Self.retryNanoseconds
            }
            cannotMake.store(true, ordering: .relaxed)
            if let recycled { try? maker.files.remove(maker.path(recycled)) }
            if error.reason != .noSpace { warn("prepare its next file", error) }
        }
    }

    private func make(
        _ sequence: UInt64,
        salt: UInt64,
        size: Int,
        recycling recycled: String?
    ) throws(FileError) -> WALFile {
        let (least, most) = (2 * WALBlock.size, configuration.fileBytes)
        if recycled != nil, recycled != FileName.new(sequence) {
            CoverageMark.walFileRecycled.hit()
            // A failure to enlarge the file would lose its blocks.
            let size = (try? checkFreeSpace()) == nil ? least : size
            return try maker.make(
                sequence: sequence,
                salt: salt,
                size: size,
                atMost: most,
                recycling: recycled
            )
        }
        guard recycled == nil, reserve.isUsable, state.withLock({ $0.needsReserve }) else {
            try checkFreeSpace()
            return try maker.make(
                sequence: sequence,
                salt: salt,
                size: size,
                atMost: most,
                recycling: recycled
            )
        }
        CoverageMark.walReserveUsed.hit()
        // After an error, the next refill finds the file if it is still there.
        reserve.wasTaken()
        return try maker.make(
            sequence: sequence,
            salt: salt,
            size: least,
            atMost: .max,
            recycling: FileName.reserve
        )
    }

    // MARK: The reserve

    /// Has the reserve made the next file; returns whether a next file is to be expected.
    func wantReserve() -> Bool {
        #if CHRONIK_PLANT
        if PlantedMistake.inForce == .walReserveUnused { return false }
        #endif
        guard reserve.wantedBytes > 0 else { return false }
        let isUsable = reserve.isUsable
        let isExpected = state.withLock { state in
            let isUnderWay = !state.next.isEmpty || state.needsReserve && state.isPreparing
            if isUsable, state.next.isEmpty { (state.needsReserve, state.retryAt) = (true, .min) }
            return isUsable || isUnderWay
        }
        wantNext()
        return isExpected
    }

    /// Has a used reserve replaced, as far as the disk allows.
    func wantRefill() {
        let now = clock.monotonicNanoseconds
        let shallRefill = state.withLock { state in
            guard !state.isRefilling, !state.isClosed, now >= state.refillAt else { return false }
            state.isRefilling = true
            return true
        }
        guard shallRefill else { return }
        preparer.execute { [self] in
            let before = reserve.bytes
            do throws(FileError) { try reserve.refill() } catch {
                if error.reason != .noSpace { warn("allocate its reserve", error) }
            }
            state.withLock { $0.isRefilling = false }
            // A notified writer asks for a refill again, so a refill in vain must not notify it.
            if reserve.bytes > before, !reserve.isLacking { notifyAvailable() }
        }
    }

    func lendReserve() {
        let until = clock.monotonicNanoseconds + Self.loanNanoseconds
        let isClosed = state.withLock { state in
            state.refillAt = until
            return state.isClosed
        }
        guard !isClosed else { return }
        preparer.execute { [self] in
            do throws(FileError) { try reserve.halve() } catch { warn("lend its reserve", error) }
        }
    }

    /// The size of the file that the writer takes next; 0 if none is ready.
    var nextBytes: Int { state.withLock { $0.next.first?.capacity ?? 0 } }

    private func warn(_ step: String, _ error: FileError) {
        limiter.limited { suppressed in
            configuration.logger.warning(
                "the write-ahead log cannot \(step), and grows meanwhile; check its disk",
                ["error": "\(error)", "suppressed": "\(suppressed)"]
            )
        }
    }

    /// Twice the size of the current file, up to the configured size.
    ///
    /// So a lightly used log does not delay its commits by filling a large file.
    private func nextSize(_ state: inout State) -> Int {
        guard let last = state.live.last else { preconditionFailure("a log without a file") }
        return min(2 * last.capacity, configuration.fileBytes)
    }

    /// Refuses to prepare a file on a nearly full disk, which leaves the last space to immediate
    /// writes.
    private func checkFreeSpace() throws(FileError) {
        let available = try maker.files.availableBytes(maker.directory)
        guard available >= 2 * configuration.fileBytes else {
            throw FileError(.noSpace, operation: "prepare a file", path: maker.directory)
        }
    }

    // MARK: Releasing

    /// Releases the files below `sequence`, except the one being written.
    ///
    /// - Returns: Whether any file was released.
    func release(before sequence: UInt64) -> Bool {
        let (hasReleased, shallRelease) = state.withLock { state in
            let count = state.live.count
            while state.live.count > 1, state.live[0].sequence < sequence {
                state.releasing.append(state.live.removeFirst())
            }
            countLive(&state)
            let hasReleased = state.live.count < count
            guard !state.releasing.isEmpty, !state.isReleasing, !state.isClosed else {
                return (hasReleased, false)
            }
            state.isReleasing = true
            return (hasReleased, true)
        }
        if shallRelease { preparer.execute { [self] in giveBack() } }
        return hasReleased
    }

    private func giveBack() {
        var hasFreed = false
        while let file = state.withLock({ $0.nextToRelease() }) {
            // After an error the remaining files wait for the next release, so the sequence never
            // has a hole.
            let name: String
            do {
                name = try setFree(file, atMost: max(configuration.fileBytes, reserve.wantedBytes))
            } catch {
                state.withLock { $0.isReleasing = false }
                warn("release a file", error)
                break
            }
            let isDirty = file.sequence < erasedBelow
            state.withLock { state in
                state.releasing.removeFirst()
                if isDirty { state.dirty.append(name) }
            }
            if isDirty { wantZeroing() } else { recycle(name) }
            hasFreed = true
        }
        guard hasFreed else { return }
        state.withLock { $0.retryAt = .min }
        notifyAvailable()
    }

    /// Keeps a free file if the limit allows it, and else removes it.
    private func recycle(_ name: String) {
        do {
            if try reserve.adopt(name) { return }
        } catch {
            // A sync may have failed. A file that remains only takes space until the next start.
            try? maker.files.remove(maker.path(name))
            return
        }
        let keep = state.withLock { state in
            let others = state.next.count + state.free.count
            guard liveBytes + (others + 1) * configuration.fileBytes <= configuration.totalBytes
            else { return false }
            state.free.append(name)
            return true
        }
        // A free file that cannot be removed only takes space until the next start.
        if !keep { try? maker.files.remove(maker.path(name)) }
    }

    /// Frees a file after updating the bounds, which happens once for all the files of a release.
    private func setFree(_ file: WALFile, atMost limit: Int) throws(FileError) -> String {
        let (recorded, oldest) = state.withLock { ($0.recordedOldest, $0.live[0].sequence) }
        if file.sequence >= recorded {
            try bounds?.record(oldest: oldest)
            state.withLock { $0.recordedOldest = oldest }
        }
        return try maker.setFree(file, atMost: limit)
    }

    // MARK: Erasing

    /// The writer leaves the files below this sequence, and they are zeroed once they are released.
    var erasedBelow: UInt64 { firstClean.load(ordering: .relaxed) }

    /// Raises ``erasedBelow`` above every file that has held a record; `then` runs on the preparer.
    func beginErasure(then: @escaping @Sendable (Result<UInt64, WALError>) -> Void) {
        guard state.withLock({ !$0.isClosed }) else { return then(.failure(.closed)) }
        preparer.execute { [self] in
            guard state.withLock({ !$0.isClosed }) else { return then(.failure(.closed)) }
            do throws(FileError) {
                // Until the writer has left its file, the running erasure covers everything.
                if state.withLock({ $0.live.contains { $0.sequence >= erasedBelow } }) {
                    try setFreeFilesAside()
                    firstClean.store(try zeroNextFiles(), ordering: .relaxed)
                }
                then(.success(erasedBelow))
            } catch {
                then(.failure(.file(error)))
            }
            wantZeroing()
            notifyAvailable()
        }
    }

    /// Marks all free files as dirty; it lists the directory, which also has files whose removal
    /// failed.
    private func setFreeFilesAside() throws(FileError) {
        let names = try maker.files.list(maker.directory).filter(FileName.isFree)
        state.withLock { state in
            let releasing = state.releasing.map { FileName.free($0.sequence) }
            state.dirty = names.filter { !releasing.contains($0) }
            state.free.removeAll(where: FileName.isFree)
            state.filled = 0
        }
    }

    /// Zeroes the prepared files, and returns the sequence of the file that the writer takes next.
    private func zeroNextFiles() throws(FileError) -> UInt64 {
        let (files, sequence) = state.withLock { state in
            state.isNextWithheld = true
            return (state.next, state.next.first?.sequence ?? state.nextSequence)
        }
        defer { state.withLock { $0.isNextWithheld = false } }
        do throws(FileError) {
            for file in files { try maker.zero(file.file, from: WALBlock.size) }
        } catch {
            // A sync may have failed. The sequences are used again, so that none is skipped.
            state.withLock { ($0.next, $0.nextSequence) = ([], sequence) }
            for file in files.reversed() {
                try? maker.files.remove(maker.path(FileName.log(file.sequence)))
            }
            throw error
        }
        return sequence
    }

    private func wantZeroing() {
        let shallZero = state.withLock { state in
            guard !state.dirty.isEmpty, !state.isZeroing, !state.isClosed else { return false }
            state.isZeroing = true
            return true
        }
        if shallZero { preparer.execute { [self] in zeroDirtyFile() } }
    }

    /// Zeroes one file per job, so that the next file can be prepared in between.
    private func zeroDirtyFile() {
        defer { notifyAvailable() }
        guard let name = state.withLock({ $0.dirty.first }) else {
            return state.withLock { $0.isZeroing = false }
        }
        let isZeroed = (try? maker.zero(name)) != nil
        // A sync may have failed, and a later one would not report it.
        let isGone = !isZeroed && (try? maker.discard(name)) != nil
        if isZeroed { recycle(name) }
        state.withLock { state in
            if isZeroed || isGone { state.dirty.removeFirst() }
            (state.isZeroing, state.retryAt) = (false, .min)
        }
        if isZeroed || isGone { wantZeroing() }
    }

    /// Returns the progress of the erasure of the files below `sequence`, and retries failed steps.
    func continueErasure(below sequence: UInt64) -> WALErasure {
        let progress: WALErasure = state.withLock { state in
            guard state.canReach(sequence) else { return .preparing }
            guard state.live[0].sequence >= sequence else { return .releasing }
            let isClean = state.dirty.isEmpty && state.releasing.first?.sequence ?? .max >= sequence
            return isClean ? .done : .zeroing
        }
        wantZeroing()
        if progress == .preparing { wantNext() }
        if progress == .zeroing { _ = release(before: 0) }
        return progress
    }

    // MARK: Space

    /// Bytes in use above the limit, less one file that is kept ready; 0 below it.
    var excessBytes: Int { excess.load(ordering: .relaxed) }

    /// The sequence below which files should be released; `nil` while there is space.
    func pressure(onFullDisk isDiskFull: Bool) -> UInt64? {
        let isShort = isDiskFull || liveBytes > configuration.pressureBytes
        return state.withLock { state in
            // Wait until the writer can leave its file, because rewritten records must go into a
            // later file.
            let erased = state.canReach(erasedBelow) ? erasedBelow : 0
            let wanted = max(erased, isShort ? state.live[state.live.count / 2].sequence : 0)
            return wanted > state.live[0].sequence ? wanted : nil
        }
    }

    /// Starts no more work; `then` runs once the work in progress has ended.
    func close(then: @escaping @Sendable () -> Void) {
        state.withLock { $0.isClosed = true }
        preparer.execute(then)
    }
}
