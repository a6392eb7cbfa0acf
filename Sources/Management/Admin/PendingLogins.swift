import Security
import Synchronization

/// Limits the requests whose password is being checked, or whose rejection is being delayed.
///
/// They are among the 64 requests that may wait for the node, so without a limit wrong passwords
/// would displace `/readyz`. The limit per address also limits the rate of guesses.
final class PendingLogins: Sendable {
    static let limit = 48
    static let limitPerHost = 16
    static let tooManyFailures = "too many logins have failed; check the credentials, and retry"

    private let hosts = Mutex<[String]>([])

    /// Checks a password; returns `busy` at a limit.
    func check(
        _ user: [UInt8],
        _ password: [UInt8],
        of client: ClientIdentity,
        with access: any AdminAccess
    ) async -> AdminLogin {
        guard begin(client.host) else { return .busy }
        defer { end(client.host) }
        return await access.logIn(user: user, password: password, from: client)
    }

    /// Delays the rejection of a token like that of a password; false at a limit.
    func delayRejection(of client: ClientIdentity, with access: any AdminAccess) async -> Bool {
        guard begin(client.host) else { return false }
        defer { end(client.host) }
        await access.delayRejection()
        return true
    }

    /// False at a limit; otherwise ``end(_:)`` must follow.
    func begin(_ host: String) -> Bool {
        hosts.withLock { hosts in
            guard hosts.count < Self.limit, hosts.count(where: { $0 == host }) < Self.limitPerHost
            else { return false }
            hosts.append(host)
            return true
        }
    }

    func end(_ host: String) {
        hosts.withLock { hosts in
            if let index = hosts.firstIndex(of: host) { hosts.remove(at: index) }
        }
    }
}
