import Platform

/// The back-pressure of storage on produces.
package protocol ProduceAdmitting: AnyObject, Sendable {
    /// Whether a produce may skip ``admit(bytes:timeoutMs:since:from:on:)``; takes no lock.
    var isOpen: Bool { get }

    /// Returns when the produce may start; false if the WAL is still at its limit then.
    ///
    /// - Parameters:
    ///   - bytes: The size of the request.
    ///   - timeoutMs: Its timeout; evaluated only at the limit.
    ///   - arrival: When the timeout began.
    ///   - client: The wait ends with this connection.
    ///   - loop: Where the caller's task runs.
    /// - Returns: Whether it is admitted.
    func admit(
        bytes: Int,
        timeoutMs: @Sendable () -> Int32,
        since arrival: MonotonicTime,
        from client: (any RequestOrigin)?,
        on loop: EventLoop
    ) async -> Bool
}
