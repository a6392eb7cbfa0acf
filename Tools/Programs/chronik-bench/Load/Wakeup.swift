import Platform

/// Lets one task wait until another task of its event loop has changed something.
final class Wakeup {
    private var waiter: UnsafeContinuation<Void, Never>?
    private var isSignaled = false

    /// Returns at once after a signal that nobody waited for, so the caller checks its condition again.
    func wait() async {
        await suspend(unless: isSignaled) {
            precondition(waiter == nil, "two waiters")
            waiter = $0
        }
        isSignaled = false
    }

    func signal() {
        isSignaled = true
        waiter.take()?.resume()
    }
}
