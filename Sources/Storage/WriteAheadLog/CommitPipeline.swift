import Platform
import Synchronization

/// A group commit with an assigned position in the log, which is written while later ones are
/// assigned theirs.
final class PipelinedCommit: @unchecked Sendable {
    // Unchecked: confined to its worker until it has ended, and then to the pipeline's lock.
    var group: [WALBatch]
    var header: BatchHeader
    /// A separate descriptor for this commit.
    ///
    /// The kernel reports a failed write-back once per descriptor, so on a shared one another
    /// commit's fdatasync could consume this commit's error.
    let file: WALFile
    var positions: [[WALPosition]] = []
    var times = CommitTimes()
    fileprivate var hasEnded = false

    init(_ group: [WALBatch], header: BatchHeader, file: WALFile) {
        self.group = group
        self.header = header
        self.file = file
    }

    /// The index of the worker and descriptor that a batch uses; batches in flight have consecutive
    /// numbers.
    static func lane(ofBatch number: UInt64) -> Int { Int(number % UInt64(OverlapPolicy.depth)) }
}

/// Receives the events of a ``CommitPipeline``, one call at a time.
protocol CommitPipelineOwner: AnyObject, Sendable {
    /// Called in log order; `isLast` is true if no other commit is in flight.
    func commitEnded(_ commit: PipelinedCommit, failure: WALError?, isLast: Bool)
    /// A write found the disk full; returns whether to try it again.
    func commitFoundDiskFull() -> Bool
}

/// The commits in flight, each on its own worker; they end in order.
///
/// After an error, every commit that has not been reported fails, including earlier ones. The
/// write, the fdatasync and the end of a commit are separate jobs, so that the simulator
/// interleaves them.
final class CommitPipeline: Sendable {
    private struct State {
        var commits: [PipelinedCommit] = []
        var failure: WALError?
    }

    private static let retryNanoseconds = Int64.milliseconds(50)

    private let workers: [Worker]
    private let maxWriteBytes: Int
    private let clock: any Clock
    private let state = Mutex(State())

    init(maxWriteBytes: Int, clock: any Clock, makeWorker: () -> Worker) {
        workers = (0..<OverlapPolicy.depth).map { _ in makeWorker() }
        self.maxWriteBytes = maxWriteBytes
        self.clock = clock
    }

    func start(_ commit: PipelinedCommit, for owner: any CommitPipelineOwner) {
        state.withLock { state in
            // Commits are acknowledged under this lock. If the header counted one of those as in
            // flight, recovery would take damage to it for a torn tail.
            commit.header.overlap = min(commit.header.overlap, state.commits.count)
            state.commits.append(commit)
        }
        worker(of: commit).execute { [self] in write(commit, owner) }
    }

    private func worker(of commit: PipelinedCommit) -> Worker {
        workers[PipelinedCommit.lane(ofBatch: commit.header.number)]
    }

    private func write(_ commit: PipelinedCommit, _ owner: any CommitPipelineOwner) {
        guard state.withLock({ $0.failure == nil }) else { return end(commit, owner) }
        commit.positions = commit.group.map { _ in [] }
        commit.times.began = clock.monotonicNanoseconds
        do {
            var encoder = BatchEncoder(maxWriteBytes: maxWriteBytes)
            try encoder.write(
                commit.group,
                as: &commit.header,
                to: commit.file,
                at: commit.header.offset,
                positions: &commit.positions
            )
        } catch {
            guard error.reason == .noSpace else { return fail(commit, .poisoned(error), owner) }
            // Later batches already have their positions, so retry this one at the same position.
            guard state.withLock({ $0.failure == nil && owner.commitFoundDiskFull() }) else {
                return fail(commit, .file(error), owner)
            }
            worker(of: commit)
                .execute(after: Self.retryNanoseconds) { [self] in write(commit, owner) }
            return
        }
        commit.times.written = clock.monotonicNanoseconds
        worker(of: commit).execute { [self] in sync(commit, owner) }
    }

    private func sync(_ commit: PipelinedCommit, _ owner: any CommitPipelineOwner) {
        guard state.withLock({ $0.failure == nil }) else { return end(commit, owner) }
        do {
            try commit.file.syncBatches()
        } catch {
            return fail(commit, .poisoned(error), owner)
        }
        commit.times.durable = clock.monotonicNanoseconds
        worker(of: commit).execute { [self] in end(commit, owner) }
    }

    private func fail(
        _ commit: PipelinedCommit,
        _ error: WALError,
        _ owner: any CommitPipelineOwner
    ) {
        state.withLock { $0.failure = $0.failure ?? error }
        end(commit, owner)
    }

    private func end(_ commit: PipelinedCommit, _ owner: any CommitPipelineOwner) {
        state.withLock { state in
            commit.hasEnded = true
            while let first = state.commits.first, first.hasEnded {
                state.commits.removeFirst()
                owner.commitEnded(first, failure: state.failure, isLast: state.commits.isEmpty)
            }
        }
    }
}
