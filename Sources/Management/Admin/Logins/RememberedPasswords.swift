import Authentication
import Cryptography
import KafkaWire
import Platform
import Synchronization

/// The passwords that a port has accepted lately, so that not every request costs a slow hash.
///
/// An entry is a digest under a random key of this process. It covers the stored credentials, so it
/// stops matching when the password changes or the user is deleted.
///
/// A lookup is fast, and so could test guesses fast. Therefore an entry serves only the address that
/// has logged in, and each new wrong password pauses it.
final class RememberedPasswords: Sendable {
    static let lifetime = Nanoseconds.seconds(300)
    static let pause = Nanoseconds.milliseconds(250)
    static let limit = 4_096

    private struct Entry {
        let digest: [UInt8]
        let expiry: MonotonicTime
        var pausedUntil = MonotonicTime.min
        /// Repeating it tests nothing new, and a client with an old password does just that.
        var lastWrong: [UInt8] = []
    }

    private let key: [UInt8]
    private let clock: any Clock
    private let entries = Mutex<[LoginClaim.Source: Entry]>([:])

    init(random: SecureRandom, clock: any Clock) {
        key = random.bytes(32)
        self.clock = clock
    }

    /// `fingerprint` is that of the user's stored credentials.
    func digest(of password: [UInt8], fingerprint: [UInt8]) -> [UInt8] {
        HashFunction.sha256.hmac(
            [UInt8(clamping: fingerprint.count)] + fingerprint + password,
            key: key
        )
    }

    /// With `evenIfPaused`, the caller must follow a miss with the slow check, which bounds the rate.
    func matches(
        _ digest: [UInt8],
        of source: LoginClaim.Source,
        evenIfPaused: Bool = false
    ) -> Bool {
        let now = clock.monotonic
        return entries.withLock { entries in
            guard let entry = entries[source], now < entry.expiry,
                evenIfPaused || now >= entry.pausedUntil
            else { return false }
            if ConstantTime.equal(digest, entry.digest) { return true }
            if !evenIfPaused, digest != entry.lastWrong {
                entries[source]?.pausedUntil = now + Self.pause
                entries[source]?.lastWrong = digest
            }
            return false
        }
    }

    /// Checks a password in its turn, and returns the fingerprint of the credentials that it matches.
    func verify(
        _ password: [UInt8],
        of source: LoginClaim.Source,
        with access: any AdminAccess
    ) async -> (PasswordVerifier.Verdict, [UInt8]) {
        let user = String(wireBytes: source.user)
        // The node may learn of new credentials during a check, which then says nothing about either.
        for _ in 0..<3 {
            let fingerprint = access.credentialFingerprint(of: user)
            let digest = self.digest(of: password, fingerprint: fingerprint)
            if matches(digest, of: source, evenIfPaused: true) { return (.accepted, fingerprint) }
            let verdict = await access.verify(user: user, password: password, from: source.host)
            guard verdict == .accepted else { return (verdict, []) }
            guard access.credentialFingerprint(of: user) == fingerprint else { continue }
            remember(digest, of: source)
            return (.accepted, fingerprint)
        }
        return (.abandoned, [])
    }

    func remember(_ digest: [UInt8], of source: LoginClaim.Source) {
        let now = clock.monotonic
        entries.withLock { entries in
            entries = entries.filter { now < $0.value.expiry }
            guard entries.count < Self.limit || entries[source] != nil else { return }
            entries[source] = Entry(digest: digest, expiry: now + Self.lifetime)
        }
    }
}
