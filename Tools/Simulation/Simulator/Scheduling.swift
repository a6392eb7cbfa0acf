import Platform

/// How a simulated loop handles a task that the runtime enqueues again at an `await`.
///
/// Swift allows both, so code has to be correct under both.
package enum Scheduling: String, Sendable {
    /// The task continues before other work, as if the runtime had not enqueued it.
    case continuing
    /// The task goes behind all other ready work, and the runtime is made to enqueue it wherever it can.
    case interleaving

    /// One of each two seeds `2n` and `2n + 1` interleaves.
    ///
    /// Not the odd one always: tests derive other choices from a seed's remainders.
    package init(seed: UInt64) {
        self = seed.nonzeroBitCount.isMultiple(of: 2) ? .continuing : .interleaving
    }
}

/// A job that runs under ``Scheduling/continuing``, with the tasks that continue right after it.
struct RunningJob {
    var continuing = Queue<(job: UnownedJob, loop: SimulatedEventLoop)>()
    private let first: SimulatedEventLoop
    /// The other loops that those tasks have run on.
    private(set) var others: [SimulatedEventLoop] = []

    init(on loop: SimulatedEventLoop) { first = loop }

    func hasVisited(_ loop: SimulatedEventLoop) -> Bool {
        loop === first || others.contains { $0 === loop }
    }

    mutating func takeNext() -> (job: UnownedJob, loop: SimulatedEventLoop)? {
        guard let next = continuing.popFirst() else { return nil }
        if !hasVisited(next.loop) { others.append(next.loop) }
        return next
    }
}
