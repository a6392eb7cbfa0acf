import Platform

/// The finished plans of one event loop, which later produces reuse with their arrays and calls.
final class AppendPlanPool: @unchecked Sendable {
    // Unchecked: confined to its loop.
    /// The total partition capacity of all pooled plans, which bounds the pool's memory.
    private static let capacity = 4096
    /// A plan counts as at least this many partitions.
    private static let leastWeight = 16
    /// A plan for more topics is not pooled, because each topic's part of the response keeps its
    /// own capacity.
    static let maxTopics = 8

    private var plans: [AppendPlan] = []
    private var weight = 0

    private static func weight(of plan: AppendPlan) -> Int { max(leastWeight, plan.capacity) }

    /// A plan to which nothing else refers any more, if there is one.
    func take() -> AppendPlan? {
        guard var plan = plans.popLast() else { return nil }
        plan.loop.preconditionInEventLoop()
        weight -= Self.weight(of: plan)
        precondition(plans.isEmpty == (weight == 0), "\(plans.count) plans weigh \(weight)")
        return isKnownUniquelyReferenced(&plan) ? plan : nil
    }

    func add(_ plan: AppendPlan) {
        guard weight + Self.weight(of: plan) <= Self.capacity else { return }
        weight += Self.weight(of: plan)
        plans.append(plan)
    }
}
