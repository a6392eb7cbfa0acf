import Platform
import SchemaRegistry
import Synchronization

/// The registry's threads: one for the replica, and one for each kind of job.
///
/// Each starts when it is first needed, since most clusters have no registry.
final class SchemaWorkers: Sendable {
    private struct State {
        var workers: [SchemaJob.Kind?: Worker] = [:]
        /// The requests whose job waits or runs.
        var requests: [SchemaJob.Kind: Int] = [:]
        var isStopped = false
    }

    private let clock: any Clock
    private let make: @Sendable (_ name: String) -> Worker
    private let state = Mutex(State())

    init(clock: any Clock, make: @escaping @Sendable (_ name: String) -> Worker) {
        (self.clock, self.make) = (clock, make)
    }

    var replica: Worker { worker(for: nil) }

    /// Jobs that have not begun are dropped.
    func stop() { state.withLock { $0.isStopped = true } }

    private var isStopped: Bool { state.withLock { $0.isStopped } }

    private func worker(for kind: SchemaJob.Kind?) -> Worker {
        state.withLock {
            let worker = $0.workers[kind] ?? make(kind?.rawValue ?? "schemas")
            $0.workers[kind] = worker
            return worker
        }
    }

    /// Runs a job for the node's own work, without a limit on its wait.
    func run(_ job: SchemaJob) async { _ = await perform(job, beginningBy: .max) }

    /// Runs a job for a request.
    func run(_ job: SchemaJob, beginningBy deadline: MonotonicTime) async throws(RegistryError) {
        let kind = job.kind
        let count = state.withLock {
            $0.requests[kind, default: 0] += 1
            return $0.requests[kind, default: 0]
        }
        defer { state.withLock { $0.requests[kind, default: 0] -= 1 } }
        if let most = kind.maxRequests, count > most {
            throw RegistryError(
                .timeout,
                "\(most) requests already wait for \(kind.work) on this node; retry."
            )
        }
        guard await perform(job, beginningBy: deadline) else {
            let cause = isStopped ? "The node is stopping" : "Timed out waiting for \(kind.work)"
            throw RegistryError(.timeout, "\(cause); retry.")
        }
    }

    private func perform(_ job: SchemaJob, beginningBy deadline: MonotonicTime) async -> Bool {
        guard !isStopped else { return false }
        return await worker(for: job.kind).run { [self] in
            guard !isStopped, clock.monotonic < deadline else { return false }
            job.run()
            return true
        }
    }
}

extension RegistryService {
    /// The registry's listener must accept this many requests in addition to all others.
    package static let maxRequestsWithSlowJobs =
        SchemaJob.Kind.allCases.compactMap(\.maxRequests).reduce(0, +)
}

extension SchemaJob.Kind {
    var isLarge: Bool { self == .largeParse || self == .largeComparison }

    fileprivate var maxRequests: Int? {
        switch self {
        case .smallParse: nil
        case .largeParse: 32
        case .smallComparison: 64
        case .largeComparison: 8
        }
    }

    fileprivate var work: String {
        switch self {
        case .smallParse: "the parsing of schemas"
        case .largeParse: "the parsing of large schemas"
        case .smallComparison: "compatibility checks"
        case .largeComparison: "compatibility checks of large schemas"
        }
    }
}
