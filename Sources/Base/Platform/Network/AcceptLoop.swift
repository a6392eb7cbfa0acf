extension Listener {
    /// Passes every connection to `take`, until the listener is closed.
    ///
    /// If accepting fails, as when the process has reached its limit of open files, the error is
    /// logged and the call is retried shortly afterwards.
    package func acceptAll(
        on loop: EventLoop,
        log: Logger,
        _ limiter: LogLimiter,
        _ take: (AcceptedConnection) -> Void
    ) async {
        var count = 0
        while true {
            do throws(NetworkError) {
                take(try await accept())
                count &+= 1
                // Yield regularly, so that a flood of connections cannot starve the loop's other
                // work.
                if count % 16 == 0 { await loop.sleep(nanoseconds: 0) }
            } catch .closed {
                return
            } catch {
                limiter.limited { suppressed in
                    log.warning(
                        "a connection could not be accepted; raise the limit on open files",
                        ["error": "\(error)", "suppressed": "\(suppressed)"]
                    )
                }
                await loop.sleep(nanoseconds: .milliseconds(100))
            }
        }
    }
}
