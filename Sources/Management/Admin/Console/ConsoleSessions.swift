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
    static let lifetime = Int64.seconds(12 * 3_600)
    static let idleTimeout = Int64.seconds(3_600)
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
        let kind: ConsoleCaller.Kind
        let principal: Principal
        /// The fingerprint of the user's credentials, taken before the password was checked.
        let fingerprint: [UInt8]
        /// On the monotonic clock.
        let began: Int64
        fileprivate var lastUsed: Int64

        init(_ kind: ConsoleCaller.Kind, _ principal: Principal, fingerprint: [UInt8], now: Int64) {
            self.kind = kind
            self.principal = principal
            self.fingerprint = fingerprint
            (began, lastUsed) = (now, now)
        }

        fileprivate func hasExpired(at now: Int64) -> Bool {
            now - began >= lifetime || now - lastUsed >= idleTimeout
        }
    }

    private let random: SecureRandom
    private let sessions = Mutex<[[UInt8]: Session]>([:])

    init(random: SecureRandom) { self.random = random }

    /// Begins a session; at a limit, the least recently used session ends.
    func begin(_ session: Session) -> Secrets {
        let secrets = Secrets(cookie: secret(), key: secret())
        sessions.withLock { all in
            all = all.filter { !$0.value.hasExpired(at: session.began) }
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
    func use(_ secrets: Secrets, now: Int64, fingerprint: (String) -> [UInt8]) -> Session? {
        let digest = secrets.digest
        guard let session = sessions.withLock({ $0[digest] }) else { return nil }
        guard !session.hasExpired(at: now),
            session.kind != .user || fingerprint(session.principal.name) == session.fingerprint
        else {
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
