import NodeCore
import Platform
import Synchronization

/// Does the blocking work on the directories of one loop's partitions, with direct writes in
/// parallel.
///
/// A disk handles several concurrent synced appends in little more than the time of one. Jobs start
/// in submission order:
///
/// | job | thread | overlaps with |
/// |---|---|---|
/// | ``execute(_:)``: opening, removing, snapshots, repairs | main | nothing |
/// | ``executeBesideWrites(_:)``: flushes, cleaning, scrubbing | main | direct writes |
/// | ``executeDirectWrite(_:then:)`` | a writer thread | the row above, and other direct writes |
///
/// Jobs that overlap never write the same file. A log ensures that for its flushes. Cleaning and
/// scrubbing read the files that a checkpoint names, and write only files of a new generation.
package final class SegmentWorker: Worker, @unchecked Sendable {
    // Unchecked: as its superclass; `state` is guarded.
    private enum Kind {
        case exclusive, besideWrites
        case directWrite(thenSync: @Sendable () -> Void)
    }

    private struct Job {
        let kind: Kind
        let body: @Sendable () -> Void
    }

    private struct State {
        var waiting = Queue<Job>()
        /// The number of unfinished exclusive jobs on the main thread.
        var exclusiveJobs = 0
        var idleWriters: [Worker]
    }

    /// How many direct writes run at once.
    package let writerCount: Int
    private let main: Worker
    private let state: Mutex<State>

    init(main: Worker, writers: [Worker]) {
        precondition(!writers.isEmpty, "no thread for direct writes")
        self.main = main
        writerCount = writers.count
        state = Mutex(State(idleWriters: writers))
        super.init()
    }

    package convenience init(
        on platform: any HostPlatform,
        writerCount: Int = DirectWriteLimits().parallelWrites
    ) {
        self.init(
            main: platform.makeWorker(name: "segments"),
            writers: (0..<writerCount).map { _ in platform.makeWorker(name: "segments") }
        )
    }

    package override func execute(_ body: @escaping @Sendable () -> Void) {
        submit(.exclusive, body)
    }

    package override func execute(after nanoseconds: Int64, _ body: @escaping @Sendable () -> Void)
    {
        main.execute(after: nanoseconds) { [self] in execute(body) }
    }

    func executeBesideWrites(_ body: @escaping @Sendable () -> Void) { submit(.besideWrites, body) }

    /// The steps are two jobs of one thread, so that the simulator runs other work between them.
    func executeDirectWrite(
        _ write: @escaping @Sendable () -> Void,
        then sync: @escaping @Sendable () -> Void
    ) {
        submit(.directWrite(thenSync: sync), write)
    }

    /// Whether a direct write would have to wait for an earlier job.
    var holdsBackWrites: Bool { state.withLock { $0.exclusiveJobs > 0 || !$0.waiting.isEmpty } }

    private func submit(_ kind: Kind, _ body: @escaping @Sendable () -> Void) {
        update { $0.waiting.append(Job(kind: kind, body: body)) }
    }

    /// Jobs are dispatched under the lock, so that they reach the main thread in order.
    private func update(_ change: (inout State) -> Void) {
        state.withLock { state in
            change(&state)
            while let job = state.waiting.first, start(job, &state) { _ = state.waiting.popFirst() }
        }
    }

    private func start(_ job: Job, _ state: inout State) -> Bool {
        switch job.kind {
        case .exclusive:
            guard state.idleWriters.count == writerCount else { return false }
            state.exclusiveJobs += 1
            main.execute { [self] in
                job.body()
                update { $0.exclusiveJobs -= 1 }
            }
        case .besideWrites: main.execute(job.body)
        case .directWrite(let sync):
            guard state.exclusiveJobs == 0, let writer = state.idleWriters.popLast() else {
                return false
            }
            writer.execute { [self] in
                job.body()
                writer.execute { [self] in
                    sync()
                    update { $0.idleWriters.append(writer) }
                }
            }
        }
        return true
    }
}
