import NodeCore
import Platform

/// Lets a limited number of tasks in at a time, in the order of their arrival.
///
/// It is confined to one event loop.
package final class Turns {
    private final class Waiter {
        enum State { case waiting, admitted, gone }

        let signal = Signal()
        var state = State.waiting
    }

    private let limit: Int
    private var inside = 0
    private var waiters: ArraySlice<Waiter> = []

    package init(_ limit: Int) { self.limit = limit }

    package var isIdle: Bool { inside == 0 }

    /// Returns false, without entering, if the cancellation comes first.
    @discardableResult
    package func enter(unless cancellation: Cancellation? = nil) async -> Bool {
        guard inside == limit else {
            inside += 1
            return true
        }
        let waiter = Waiter()
        waiters.append(waiter)
        let watch = cancellation?.onCancel { [self] in
            guard waiter.state == .waiting else { return }
            waiter.state = .gone
            waiters.removeAll { $0 === waiter }
            waiter.signal.fire()
        }
        await waiter.signal.wait()
        if let watch { cancellation?.forget(watch) }
        return waiter.state == .admitted
    }

    package func leave() {
        precondition(inside > 0, "a task leaves, but \(inside) of at most \(limit) are inside")
        guard let next = waiters.popFirst() else { return inside -= 1 }
        next.state = .admitted
        next.signal.fire()
    }
}
