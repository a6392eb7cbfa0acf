import Synchronization

/// Limits the logins that are being checked, and lets the others wait in a ``LoginLine``.
final class PendingLogins: Sendable {
    private let line: Mutex<LoginLine<UnsafeContinuation<Bool, Never>>>

    init(limit: Int) { line = Mutex(LoginLine(limit: limit)) }

    /// Runs `check` in the login's turn; `nil` if the login loses its place.
    func run<Value>(_ claim: LoginClaim, _ check: () async -> Value) async -> Value? {
        let hasTurn = await withUnsafeContinuation { (request: UnsafeContinuation<Bool, Never>) in
            let (displaced, next) = line.withLock { ($0.join(request, as: claim), $0.takeNext()) }
            for other in displaced { other.resume(returning: false) }
            next?.resume(returning: true)
        }
        guard hasTurn else { return nil }
        defer {
            let next = line.withLock { line in
                line.leave(claim)
                return line.takeNext()
            }
            next?.resume(returning: true)
        }
        return await check()
    }
}
