/// Threads for blocking calls that may never return, as on a network file system that is gone.
package actor TimedWorkers: LoopActor {
    package nonisolated let loop: EventLoop
    private var idle: [Worker]
    private var lastID = 0
    private var waiting: [(id: Int, start: @Sendable (Worker) -> Void)] = []
    /// The timeouts of the calls that have not returned.
    private var timers: [Int: LoopTimer] = [:]

    package init(_ workers: [Worker], loop: EventLoop) {
        self.loop = loop
        idle = workers
    }

    /// Runs `body`, or returns `nil` after `timeout`.
    ///
    /// After a timeout, `body` either never starts or keeps running without a caller.
    package func run<T: Sendable>(
        timeout: Nanoseconds,
        _ body: @escaping @Sendable () -> T
    ) async -> T? {
        lastID += 1
        let id = lastID
        return await withUnsafeContinuation { continuation in
            timers[id] = loop.schedule(in: timeout) { [self] in
                onLoop { workers in
                    workers.timers[id] = nil
                    workers.waiting.removeAll { $0.id == id }
                    continuation.resume(returning: nil)
                }
            }
            let start: @Sendable (Worker) -> Void = { [self] worker in
                worker.execute {
                    let result = body()
                    self.loop.execute {
                        self.onLoop { workers in
                            if workers.finish(id, on: worker) {
                                continuation.resume(returning: result)
                            }
                        }
                    }
                }
            }
            if let worker = idle.popLast() { start(worker) } else { waiting.append((id, start)) }
        }
    }

    /// Returns whether the caller still waits.
    private func finish(_ id: Int, on worker: Worker) -> Bool {
        if waiting.isEmpty { idle.append(worker) } else { waiting.removeFirst().start(worker) }
        let timer = timers.removeValue(forKey: id)
        timer?.cancel()
        return timer != nil
    }
}
