/// A thread for blocking calls, which runs its jobs in order.
///
/// It keeps blocking calls off event loops. For small WAL syncs on a fast disk, see decision 14.
open class Worker: @unchecked Sendable {
    // Unchecked: `execute` and `execute(after:)` may be called from any thread; implementations
    // synchronise.
    public init() {}

    /// Runs `body` after all earlier jobs.
    open func execute(_ body: @escaping @Sendable () -> Void) {
        preconditionFailure("a worker without an implementation")
    }

    /// Runs `body` once `nanoseconds` have passed, ahead of jobs that arrive later.
    open func execute(after nanoseconds: Int64, _ body: @escaping @Sendable () -> Void) {
        preconditionFailure("a worker without an implementation")
    }

    /// Finishes the submitted jobs and ends the thread; no job may be submitted afterwards.
    open func stop() {
        preconditionFailure("a worker without an implementation")
    }

    /// Delays the next job by `nanoseconds`; only a job of this worker may call it, at its end.
    open func pause(for nanoseconds: Int64) {}

    /// Makes a worker that repeatedly allocates blocks of many megabytes reuse their pages.
    package func reuseLargeBuffers() {}

    /// Runs `body` on the worker and returns its result.
    public final func run<T: Sendable>(_ body: @escaping @Sendable () -> T) async -> T {
        await withUnsafeContinuation { continuation in
            execute { continuation.resume(returning: body()) }
        }
    }
}
