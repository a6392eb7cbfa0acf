import NodeCore
import Synchronization

/// The memory of the objects that a node is writing or reading, an eighth of `memory.bytes`.
final class ObjectMemory: Sendable {
    /// Counts bytes in the node's budget for as long as it exists.
    final class Reservation: Sendable {
        private let bytes: Int
        private let memory: ObjectMemory

        /// It never waits for memory.
        init(_ bytes: Int, in memory: ObjectMemory) throws(TransferFailure) {
            guard memory.used.add(bytes, ordering: .relaxed).newValue <= memory.budget.limit / 8
            else {
                memory.used.subtract(bytes, ordering: .relaxed)
                throw TransferFailure(reason: ObjectMemory.shortage)
            }
            (self.bytes, self.memory) = (bytes, memory)
            memory.budget.add(bytes)
        }

        deinit {
            memory.used.subtract(bytes, ordering: .relaxed)
            memory.budget.add(-bytes)
        }
    }

    static let shortage =
        "the memory for replication through the bucket is used up; check the object store, or raise"
        + " memory.bytes"

    private let budget: MemoryBudget
    private let used = Atomic(0)

    init(_ budget: MemoryBudget) { self.budget = budget }
}
