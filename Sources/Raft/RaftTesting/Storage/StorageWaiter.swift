import Glibc
import Raft
import RaftRuntime
import Synchronization

/// A difference between a storage's behavior and its contract.
struct StorageMismatch: Error, CustomStringConvertible {
    let description: String

    init(_ description: String) { self.description = description }
}

/// Blocks the calling thread until a storage's background work has finished.
struct StorageWaiter {
    /// The results that a sync's completion was called with.
    final class Sync: Sendable {
        fileprivate let results = Mutex<[Result<Void, any Error>]>([])

        init(of storage: any RaftLogStorage) {
            guard let durable = storage as? any DurableRaftLogStorage else {
                results.withLock { $0.append(.success(())) }
                return
            }
            durable.sync { [self] result in results.withLock { $0.append(result) } }
        }
    }

    static let defaultTimeout = Duration.seconds(60)

    var timeout = defaultTimeout

    func finish(_ sync: Sync) throws {
        guard poll(until: { sync.results.withLock { !$0.isEmpty } }) else {
            throw StorageMismatch("sync did not complete within \(timeout)")
        }
        let results = sync.results.withLock { $0 }
        guard results.count == 1 else {
            throw StorageMismatch("sync completed \(results.count) times")
        }
        if case .failure(let error) = results[0] { throw StorageMismatch("sync failed: \(error)") }
    }

    /// Repeats a read until it is no longer `temporarilyUnavailable`, or the timeout is over.
    func read<Value>(_ body: () throws -> Value) -> Result<Value, RaftLogReadError> {
        var result = Result<Value, RaftLogReadError>.failure(.temporarilyUnavailable)
        _ = poll {
            result = outcome(of: body)
            if case .failure(.temporarilyUnavailable) = result { return false }
            return true
        }
        return result
    }

    private func poll(until isDone: () -> Bool) -> Bool {
        let deadline = ContinuousClock.now + timeout
        while !isDone() {
            guard ContinuousClock.now < deadline else { return false }
            usleep(100)
        }
        return true
    }
}

/// The result of a closure that calls only methods of a log, which throw no other error.
func outcome<Value>(of body: () throws -> Value) -> Result<Value, RaftLogReadError> {
    Result<Value, any Error>(catching: body).mapError { error in
        guard let error = error as? RaftLogReadError else {
            preconditionFailure("reading a log threw \(error)")
        }
        return error
    }
}
