import Security
import Synchronization

/// Limits the requests whose password is being checked, or whose rejection is being delayed.
///
/// They are among the 64 requests that may wait for the node, so without a limit wrong passwords
/// would displace `/readyz`.
final class PendingLogins: Sendable {
    static let tooManyFailures = "too many logins have failed; check the credentials, and retry"

    private let line = Mutex(LoginLine<UnsafeContinuation<Bool, Never>>())

    /// Checks a password; returns `busy` if the request loses its place.
    func check(
        _ user: [UInt8],
        _ password: [UInt8],
        of client: ClientIdentity,
        with access: any AdminAccess
    ) async -> AdminLogin {
        let claim = LoginClaim(host: client.host, user: user)
        guard await begin(claim) else { return .busy }
        defer { end(claim) }
        return await access.logIn(user: user, password: password, from: client)
    }

    /// Delays the rejection of a token like that of a password; false if the request loses its place.
    func delayRejection(of client: ClientIdentity, with access: any AdminAccess) async -> Bool {
        let claim = LoginClaim(host: client.host, user: [])
        guard await begin(claim) else { return false }
        defer { end(claim) }
        await access.delayRejection()
        return true
    }

    /// Waits for the request's turn; after true, ``end(_:)`` must follow.
    private func begin(_ claim: LoginClaim) async -> Bool {
        await withUnsafeContinuation { (request: UnsafeContinuation<Bool, Never>) in
            let (displaced, next) = line.withLock { ($0.join(request, as: claim), $0.takeNext()) }
            displaced?.resume(returning: false)
            next?.resume(returning: true)
        }
    }

    private func end(_ claim: LoginClaim) {
        let next = line.withLock { line in
            line.leave(claim)
            return line.takeNext()
        }
        next?.resume(returning: true)
    }
}
