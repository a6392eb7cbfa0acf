import ObjectStorage
import Platform

/// Downloads the recovery point of a restore once per node, however many partitions wait for it.
package actor SavedClusterCache: LoopActor {
    /// After a failure, so that callers may ask again at once.
    private static let backoff = Nanoseconds.milliseconds(500)

    package nonisolated let loop: EventLoop

    private let source: any ObjectSource
    private let worker: Worker
    private let logger = Logger("restore")
    private let limiter: LogLimiter
    private var download:
        (point: String, task: Task<Result<SavedCluster, ObjectStoreError>, Never>)?

    init(source: any ObjectSource, loop: EventLoop, worker: Worker) {
        self.source = source
        self.loop = loop
        self.worker = worker
        limiter = LogLimiter(every: .seconds(10), clock: loop.clock)
    }

    func cluster(of point: String) async throws(ObjectStoreError) -> SavedCluster {
        if let download, download.point == point { return try await download.task.value.get() }
        let task = Task(executorPreference: loop) { await self.read(point) }
        download = (point, task)
        return try await task.value.get()
    }

    /// The restore is done.
    func release() { download = nil }

    /// The point's root, as the store has it now.
    nonisolated func root(of point: String) async throws(ObjectStoreError) -> RecoveryPoint {
        guard let id = RecoveryPointID(point) else {
            throw source.error(.notFound, RecoveryPointID.prefix + point, "not a recovery point")
        }
        return try await RecoveryPoint.read(id, from: source)
    }

    private func read(_ point: String) async -> Result<SavedCluster, ObjectStoreError> {
        do {
            return .success(
                try await SavedCluster(reading: root(of: point), from: source, on: worker)
            )
        } catch {
            limiter.limited { _ in
                logger.warning(
                    "the recovery point cannot be read",
                    ["point": point, "error": "\(error)"]
                )
            }
            await loop.sleep(for: Self.backoff)
            download = nil
            return .failure(error)
        }
    }
}
