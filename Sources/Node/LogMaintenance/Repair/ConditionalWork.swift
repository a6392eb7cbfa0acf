import Platform

extension Worker {
    /// Runs `body` here if `condition` holds in the step that queues it; otherwise returns `nil`.
    ///
    /// So `body` runs before any work that is queued once the condition has ceased to hold.
    func run<T: Sendable>(
        if condition: @autoclosure () -> Bool,
        _ body: @escaping @Sendable () -> T
    ) async -> T? {
        await withUnsafeContinuation { continuation in
            guard condition() else { return continuation.resume(returning: nil) }
            execute { continuation.resume(returning: body()) }
        }
    }
}
