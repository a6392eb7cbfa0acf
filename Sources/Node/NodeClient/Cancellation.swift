/// Says that nobody waits for an operation any more; confined to the first event loop.
package final class Cancellation: @unchecked Sendable {
    package private(set) var isCancelled = false
    private var actions: [(number: Int, body: () -> Void)] = []
    private var count = 0

    package init() {}

    package func cancel() {
        isCancelled = true
        for action in exchange(&actions, with: []) { action.body() }
    }

    /// Runs `body` at the cancellation, or at once if that is past.
    @discardableResult
    package func onCancel(_ body: @escaping () -> Void) -> Int {
        count += 1
        if isCancelled { body() } else { actions.append((count, body)) }
        return count
    }

    /// Takes back the action with the number that ``onCancel(_:)`` has returned.
    package func forget(_ number: Int) { actions.removeAll { $0.number == number } }
}
