import Authentication
import Bytes
import Cryptography
import Platform
import Security
import Synchronization

/// The logins to one node's console; they are in memory only.
///
/// A session has two secrets. Scripts cannot read the cookie, but browsers send it to every port of
/// the host; only the console's own origin can read the key.
final class ConsoleSessions: Sendable {
    static let lifetime = Nanoseconds.seconds(12 * 3_600)
    static let shortLifetime = Nanoseconds.seconds(3_600)
    static let idleTimeout = Nanoseconds.seconds(3_600)
    static let limit = 1_024
    static let limitPerPrincipal = 32

    struct Secrets: Sendable {
        let cookie: String
        let key: String

        /// Only this digest is stored, so that the time of a lookup reveals nothing of the secrets.
        fileprivate var digest: [UInt8] {
            HashFunction.sha256.hash(ByteSlice("\(cookie);\(key)"))
        }
    }

    struct Session: Sendable {
        let caller: PortCaller
        let end: MonotonicTime
        fileprivate var lastUsed: MonotonicTime

        /// The node learns of a changed password, but of no change of groups, certificates or tickets.
        init(_ caller: PortCaller, now: MonotonicTime, wallMilliseconds: Int64) {
            var lifetime = ConsoleSessions.lifetime
            switch caller.login {
            case .application(let expiresAt):
                let left = expiresAt.map { max(0, $0 - wallMilliseconds) } ?? .max
                lifetime = .milliseconds(min(left, shortLifetime.inMilliseconds.rawValue))
            case .password(_, hasCertificate: true): lifetime = shortLifetime
            case .password, .adminToken, .anonymous: break
            }
            self.caller = caller
            (end, lastUsed) = (now + lifetime, now)
        }

        fileprivate var principal: Principal { caller.identity.principal }

        fileprivate func hasExpired(at now: MonotonicTime) -> Bool {
            now >= end || now - lastUsed >= idleTimeout
        }
    }

    private let random: SecureRandom
    private let sessions = Mutex<[[UInt8]: Session]>([:])

    init(random: SecureRandom) { self.random = random }

    /// Begins a session; at a limit, the least recently used session ends.
    func begin(_ session: Session) -> Secrets {
        let secrets = Secrets(cookie: secret(), key: secret())
        sessions.withLock { all in
            all = all.filter { !$0.value.hasExpired(at: session.lastUsed) }
            let own = all.filter { $0.value.principal == session.principal }
            let full =
                own.count >= Self.limitPerPrincipal ? own : all.count >= Self.limit ? all : [:]
            if let oldest = full.min(by: { $0.value.lastUsed < $1.value.lastUsed }) {
                all[oldest.key] = nil
            }
            all[secrets.digest] = session
        }
        return secrets
    }

    /// Looks up and refreshes a session; `fingerprint` returns that of a user's current
    /// credentials.
    func use(_ secrets: Secrets, now: MonotonicTime, fingerprint: (String) -> [UInt8]) -> Session? {
        let digest = secrets.digest
        guard let session = sessions.withLock({ $0[digest] }) else { return nil }
        var isValid = !session.hasExpired(at: now)
        if case .password(let checked, _) = session.caller.login {
            isValid = isValid && fingerprint(session.principal.name) == checked
        }
        guard isValid else {
            end(secrets)
            return nil
        }
        sessions.withLock { $0[digest]?.lastUsed = now }
        return session
    }

    func end(_ secrets: Secrets) { sessions.withLock { $0[secrets.digest] = nil } }

    private func secret() -> String {
        random.bytes(30).hexadecimal
    }
}
