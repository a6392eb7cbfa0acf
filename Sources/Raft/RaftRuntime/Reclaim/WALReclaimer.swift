package import Platform
import Synchronization
package import WriteAheadLog

/// The owner of the groups that have records in the WAL and do not run.
package protocol WALReclaimerDelegate: AnyObject, Sendable {
    /// Pinned groups keep files below `file`; called on any thread.
    ///
    /// Pass those that will not start soon to ``WALReclaimer/rewrite(_:outOfFilesBelow:on:)``.
    func pinnedGroupsKeepFiles(below file: UInt64)
}

/// Releases the WAL's oldest files when the WAL requests it; usable from any thread.
///
/// The WAL names a target, which only rises. Each loop's ``ReclaimBacklog`` moves its groups out of
/// the files below the target and reports the oldest file that it still needs. A group that does
/// not run holds a pin instead. A file is released as soon as no loop and no pin needs it, and a
/// higher target does not wait for an earlier one to be reached.
package final class WALReclaimer: Sendable {
    /// The progress of reclaiming, for writers that wait for free space.
    package struct Status: Sendable {
        /// The files below this one are released.
        package let oldestFile: UInt64
        /// The expected nanoseconds until the next release; 0 while no file is being reclaimed.
        package let expectedWait: Int64
        /// The nanoseconds for which reclaiming has made no progress.
        package let stalledFor: Int64
    }

    private struct State {
        weak var delegate: (any WALReclaimerDelegate)?
        var target: UInt64 = 0
        var released: UInt64
        /// Per manager, the oldest file that it may still need.
        var neededFiles: [UInt64]
        var pins = FilePins()
        var timing = ReclaimTiming()
        var waiters: [UInt64: UnsafeContinuation<Void, Never>] = [:]
        var lastTicket: UInt64 = 0
        var isStopped = false
    }

    private let wal: GroupCommitWAL
    private let managers: [RaftReplicaManager]
    private let clock: any Clock
    private let logger: Logger
    private let limiter: LogLimiter
    private let state: Mutex<State>

    /// - Parameters:
    ///   - wal: The node's WAL.
    ///   - managers: All managers that write to the WAL; at least one.
    ///   - logger: Logs an error when pinned groups fill the WAL.
    package init(wal: GroupCommitWAL, managers: [RaftReplicaManager], logger: Logger) {
        self.wal = wal
        self.managers = managers
        self.logger = logger
        clock = managers[0].loop.clock
        limiter = LogLimiter(every: .seconds(30), clock: clock)
        state = Mutex(State(released: wal.oldestFile, neededFiles: managers.map { _ in 0 }))
    }

    /// Begins to serve the WAL's requests; every group in the WAL must run or be pinned by now.
    package func start(delegate: any WALReclaimerDelegate) {
        state.withLock { $0.delegate = delegate }
        wal.onPressure { [weak self] file in self?.reclaim(below: file) }
    }

    /// Releases no more files; call before stopping replicas that the next start will need.
    ///
    /// A stopped replica has left its manager, which then reports its files as free.
    package func stop() { state.withLock { $0.isStopped = true } }

    // MARK: Reclaiming

    package func reclaim(below file: UInt64) {
        let now = clock.monotonicNanoseconds
        let hasRisen = state.withLock { state in
            guard file > state.target else { return false }
            state.target = file
            if file > state.released { state.timing.requested(at: now) }
            return true
        }
        for (index, manager) in managers.enumerated() where hasRisen {
            manager.loop.execute { [weak self] in
                manager.reclaim(below: file) { [weak self] in self?.manager(index, needs: $0) }
            }
        }
        notifyDelegate(ifBelowTarget: state.withLock { $0.pins.oldestFile })
    }

    private func manager(_ index: Int, needs file: UInt64) {
        let now = clock.monotonicNanoseconds
        state.withLock { state in
            state.neededFiles[index] = file
            state.timing.advanced(at: now)
        }
        releaseFreeFiles()
    }

    private func releaseFreeFiles() {
        let (needed, pinned, pinCount, isStopped) = state.withLock {
            ($0.neededFiles.min() ?? 0, $0.pins.oldestFile, $0.pins.count, $0.isStopped)
        }
        guard !isStopped else { return }
        let file = min(needed, pinned)
        // Release the files before the waiters check the WAL again.
        wal.release(before: file)
        let now = clock.monotonicNanoseconds
        let waiters: [UInt64: UnsafeContinuation<Void, Never>] = state.withLock { state in
            guard file > state.released else { return [:] }
            state.released = file
            state.timing.released(at: now, wantsMore: file < state.target)
            defer { state.waiters = [:] }
            return state.waiters
        }
        for (_, waiter) in waiters.sorted(by: { $0.key < $1.key }) { waiter.resume() }
        guard pinned < needed, wal.pressure.admission(of: .produce) == .wait else { return }
        limiter.limited { suppressed in
            logger.error(
                "the write-ahead log is full: Raft groups that have not started pin its oldest "
                    + "files; an earlier error names those that failed to start",
                ["groups": "\(pinCount)", "suppressed": "\(suppressed)"]
            )
        }
    }

    // MARK: Groups that do not run

    /// Keeps the files from `file` on for a group, in place of its earlier pin.
    package func pin(_ group: UInt64, from file: UInt64) {
        let earlier = state.withLock { $0.pins.set(file, for: group) }
        if let earlier, earlier < file { releaseFreeFiles() }
        notifyDelegate(ifBelowTarget: file)
    }

    /// Call once a manager has the group, as a replica or a tombstone, or once it is deleted.
    package func unpin(_ group: UInt64) {
        if state.withLock({ $0.pins.set(nil, for: group) }) != nil { releaseFreeFiles() }
    }

    private func notifyDelegate(ifBelowTarget file: UInt64) {
        let (delegate, target) = state.withLock { ($0.delegate, $0.target) }
        if file < target { delegate?.pinnedGroupsKeepFiles(below: target) }
    }

    /// Writes the records of pinned groups again and moves their pins; nothing else may use the
    /// storages meanwhile.
    package func rewrite(
        _ storages: [WALRaftStorage],
        outOfFilesBelow file: UInt64,
        on loop: EventLoop
    ) async {
        let bytes = storages.reduce(0) { $0 + $1.neededBytes }
        guard wal.pressure >= .walAtLimit || bytes <= Self.movableBytes(in: wal) else { return }
        for storage in storages where storage.oldestFile < file {
            guard await storage.writeAgain(in: wal, on: loop, reader: managers[0].reader) else {
                continue
            }
            pin(storage.group, from: storage.oldestFile)
        }
    }

    /// Bytes of entries that may be written again before the WAL is at its limit.
    ///
    /// Half of what starts a reclaim; with more, rewriting them would start the next one.
    static func movableBytes(in wal: GroupCommitWAL) -> Int { wal.totalBytes / 6 }

    // MARK: Waiting for space

    package var status: Status {
        let now = clock.monotonicNanoseconds
        return state.withLock { state in
            Status(
                oldestFile: state.released,
                expectedWait: state.timing.expectedWait(at: now),
                stalledFor: state.timing.stall(at: now)
            )
        }
    }

    /// Returns once a file was released after `status` was read, or after `nanoseconds`.
    ///
    /// The caller's task must run on `loop`.
    package func waitForRelease(
        after status: Status,
        atMost nanoseconds: Int64,
        on loop: EventLoop
    ) async {
        await withUnsafeContinuation { continuation in
            let ticket: UInt64? = state.withLock { state in
                guard state.released == status.oldestFile else { return nil }
                state.lastTicket += 1
                state.waiters[state.lastTicket] = continuation
                return state.lastTicket
            }
            guard let ticket else { return continuation.resume() }
            _ = loop.schedule(after: nanoseconds) { [self] in
                state.withLock { $0.waiters.removeValue(forKey: ticket) }?.resume()
            }
        }
    }
}

/// The oldest WAL file of each group that does not run.
private struct FilePins {
    private var files: [UInt64: UInt64] = [:]
    /// Pins per file: there are few files, and there may be very many groups.
    private var counts: [UInt64: Int] = [:]

    var count: Int { files.count }
    var oldestFile: UInt64 { counts.keys.min() ?? .max }

    /// Returns the group's earlier pin.
    mutating func set(_ file: UInt64?, for group: UInt64) -> UInt64? {
        let earlier = files[group]
        files[group] = file
        if let file { counts[file, default: 0] += 1 }
        if let earlier, let count = counts[earlier] {
            counts[earlier] = count > 1 ? count - 1 : nil
        }
        return earlier
    }
}
