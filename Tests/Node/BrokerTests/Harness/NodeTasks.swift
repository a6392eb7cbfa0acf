import Platform
import Simulator
import TestSupport
import Testing

/// The result of a task on a node, once it has one.
final class TaskResult<Value>: @unchecked Sendable {
    // Unchecked: the simulation runs on one thread.
    fileprivate(set) var value: Value?
}

extension Machine {
    /// Starts a task on the node's first loop, where its own clients and its HTTP proxy live.
    func spawn<Value>(_ body: @escaping @Sendable () async -> Value) throws -> TaskResult<Value> {
        let result = TaskResult<Value>()
        Task(executorPreference: try unwrap(platform).loops[0]) { result.value = await body() }
        return result
    }
}

extension NodeCluster {
    func value<Value>(of result: TaskResult<Value>) throws -> Value {
        _ = simulation.run(for: .seconds(60)) { result.value != nil }
        return try unwrap(result.value, "a task does not end")
    }
}
