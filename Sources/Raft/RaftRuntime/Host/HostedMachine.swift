import Bytes
import Platform
import Raft
import WriteAheadLog

/// Wraps an in-memory state machine, and persists its state as images on disk.
///
/// An image is written before the log that it replaces is dropped, and before a received snapshot
/// counts as installed. The log continues from the latest image.
final class HostedMachine<Machine: StateMachine>: StateMachine, @unchecked Sendable {
    // Unchecked: confined to the loop of its group.
    typealias Completion = (Result<LogIndex, RaftError>) -> Void

    let machine: Machine
    private let group: UInt64
    private let files: HostFiles
    private let worker: Worker
    private let loop: EventLoop
    weak var replica: PartitionReplica?
    private var isWriting = false
    private var isInstalling = false
    /// The error that has so far prevented the snapshot's installation.
    private var obstacle: FileError?
    private var waiting: [Completion] = []
    /// `nil` for a group in the WAL.
    private var budget: LogBudget?
    private let limiter: LogLimiter

    init(
        _ machine: Machine,
        group: UInt64,
        files: HostFiles,
        worker: Worker,
        loop: EventLoop,
        budget: LogBudget?
    ) {
        self.budget = budget
        self.machine = machine
        self.group = group
        self.files = files
        self.worker = worker
        self.loop = loop
        limiter = LogLimiter(every: .seconds(60), clock: loop.clock)
    }

    // MARK: StateMachine

    var lastApplied: LogIndex { machine.lastApplied }

    func apply(_ entry: RaftEntry) -> ByteSlice {
        budget?.applied(entry.byteCount)
        return machine.apply(entry)
    }

    func canApply(_ entry: RaftEntry) -> Bool { machine.canApply(entry) }

    /// Called for a follower; after an error the leader tries again without end.
    func snapshot(lastIndex: LogIndex, lastTerm: Term) throws -> ByteSlice {
        do {
            return try machine.snapshot(lastIndex: lastIndex, lastTerm: lastTerm)
        } catch {
            limiter.limited { suppressed in
                Logger("raft").error(
                    "a follower cannot catch up until the state machine returns a snapshot",
                    ["group": "\(group)", "error": "\(error)", "suppressed": "\(suppressed)"]
                )
            }
            throw error
        }
    }

    func restore(_ snapshot: ByteSlice, lastIndex: LogIndex, lastTerm: Term) throws {
        try machine.restore(snapshot, lastIndex: lastIndex, lastTerm: lastTerm)
    }

    // MARK: Compaction

    func compactIfDue() {
        if !isWriting, budget?.takeDueCompaction() == true { compact() }
    }

    /// Returns whether the log has space for a proposal, and starts a compaction if not.
    func admitsProposal() -> Bool {
        guard budget?.isExhausted == true else { return true }
        compact()
        return false
    }

    /// Writes an image of the applied state, then drops the log up to that index.
    ///
    /// `completion` receives the index after which the log starts.
    func compact(_ completion: Completion? = nil) {
        // After a failed restore, the state machine may hold only part of a snapshot.
        guard let replica, !replica.isStopped, !replica.hasFailed else {
            completion?(.failure(.stopped))
            return
        }
        if let obstacle {
            completion?(.failure(.snapshotFailed("\(obstacle)")))
            return
        }
        if let completion { waiting.append(completion) }
        // During an installation, an image of the old state must not overwrite the new image.
        guard !isWriting && !isInstalling else { return }
        let index = machine.lastApplied
        guard index > replica.storage.base.index else {
            finish(.success(replica.storage.base.index))
            return
        }
        let image: GroupImage
        do {
            let term = try replica.storage.term(at: index)
            image = GroupImage(
                metadata: SnapshotMetadata(
                    index: index,
                    term: term,
                    membership: replica.membership(at: index)
                ),
                content: try machine.snapshot(lastIndex: index, lastTerm: term)
            )
        } catch {
            return failed(error, replica)
        }
        isWriting = true
        let bytes = budget?.bytes ?? 0
        write(image) { [self] result in
            isWriting = false
            switch result {
            case .success:
                replica.flushPressure = .normal
                replica.truncatePrefix(through: index)
                budget?.compacted(bytes)
                finish(.success(index))
                compactIfDue()
            case .failure(let error): failed(error, replica)
            }
        }
    }

    /// Handles a failed image write by having the group's entries moved, so old WAL files are
    /// freed.
    private func failed(_ error: any Error, _ replica: PartitionReplica) {
        if replica.flushPressure == .normal {
            Logger("raft").error(
                "the state of a group could not be written",
                ["group": "\(group)", "error": "\(error)"]
            )
        }
        replica.flushPressure = .flushFailing
        finish(.failure(.snapshotFailed("\(error)")))
    }

    private func finish(_ result: Result<LogIndex, RaftError>) {
        let all = waiting
        waiting = []
        for completion in all { completion(result) }
    }

    /// Writes the image on the worker, and calls `completion` on the loop once it is durable.
    private func write(
        _ image: GroupImage,
        _ completion: @escaping (Result<Void, FileError>) -> Void
    ) {
        let done = LoopBound(completion, to: loop)
        worker.execute { [files, group, loop] in
            let result: Result<Void, FileError>
            do throws(FileError) {
                try files.keep(image, of: group)
                result = .success(())
            } catch {
                result = .failure(error)
            }
            loop.execute { done.value(result) }
        }
    }

    // MARK: Installing a snapshot

    func makeSnapshotSink(_ metadata: SnapshotMetadata) throws -> any SnapshotSink {
        HostedSink(metadata) { [self] content, completion in
            install(GroupImage(metadata: metadata, content: content), completion)
        }
    }

    private func install(
        _ image: GroupImage,
        _ completion: @escaping @Sendable (Result<Void, any Error>) -> Void
    ) {
        isInstalling = true
        write(image) { [self] result in
            obstacle = nil
            if case .failure(let error) = result {
                // The installation is retried, and no image of the old state is written meanwhile.
                obstacle = error
                finish(.failure(.snapshotFailed("\(error)")))
                return completion(.failure(error))
            }
            isInstalling = false
            budget?.compacted(.max)
            completion(Result { try image.bringBack(machine) })
            finish(.success(image.metadata.index))
        }
    }
}

/// Collects a snapshot in memory until it is complete.
private final class HostedSink: SnapshotSink {
    typealias Completion = @Sendable (Result<Void, any Error>) -> Void

    private var content: [UInt8] = []
    private let take: (ByteSlice, @escaping Completion) -> Void

    init(
        _ metadata: SnapshotMetadata,
        _ take: @escaping (ByteSlice, @escaping Completion) -> Void
    ) {
        self.take = take
    }

    var received: UInt64 { UInt64(content.count) }

    func write(_ bytes: ByteSlice, isLast: Bool, _ completion: @escaping Completion) {
        bytes.withUnsafeBytes { content += $0 }
        completion(.success(()))
    }

    func install(_ completion: @escaping Completion) {
        take(ByteSlice(content), completion)
    }

    func discard() { content = [] }
}
