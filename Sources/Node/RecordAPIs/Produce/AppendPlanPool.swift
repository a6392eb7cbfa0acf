/// The finished plans of one event loop, which later produces reuse with their arrays and calls.
final class AppendPlanPool: @unchecked Sendable {
    // Unchecked: confined to its loop.
    private static let capacity = 256
    /// A plan for more topics or partitions is not kept, which bounds the pool's memory.
    static let maxPartitions = 8

    private var plans: [AppendPlan] = []

    /// A plan to which nothing else refers any more, if there is one.
    func take() -> AppendPlan? {
        guard var plan = plans.popLast(), isKnownUniquelyReferenced(&plan) else { return nil }
        return plan
    }

    func add(_ plan: AppendPlan) { if plans.count < Self.capacity { plans.append(plan) } }
}
