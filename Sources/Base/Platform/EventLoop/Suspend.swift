/// Suspends until the continuation given to `register` is resumed, unless the wait is over already.
///
/// Other work may run at any `await`, so a condition that was checked before one may have changed,
/// and its wake-up may be gone. This checks and registers in one synchronous step, on the caller's
/// executor. The caller checks again afterwards whatever it is about to rely on.
@inlinable
package func suspend(
    unless isOver: @autoclosure () -> Bool,
    _ register: (UnsafeContinuation<Void, Never>) -> Void
) async {
    // This early check only saves a suspension.
    if isOver() { return }
    await withUnsafeContinuation { if isOver() { $0.resume() } else { register($0) } }
}
