import Bytes
import Cryptography
import KafkaWire
import Platform
import Security

/// Checks passwords against the stored SCRAM credentials, on one worker, which bounds the rate of guesses.
///
/// The queue refuses nobody, or guesses could lock out a right password. Each check has a connection
/// that waits for it, so the limits on connections bound the queue.
package final class PasswordVerifier: Sendable {
    package enum Verdict: Equatable, Sendable {
        case accepted
        /// The reason is for the audit log, never for the client.
        case rejected(reason: String)
        /// The client has left; nothing is known about the password.
        case abandoned
    }

    private let users: any CredentialSource
    private let worker: Worker
    /// With a second check, the worker does not wait for the next one's event loop.
    private let queue = FairQueue(width: 2)

    package init(users: any CredentialSource, worker: Worker) {
        self.users = users
        self.worker = worker
    }

    /// Accepts a password that matches either of the user's credentials.
    ///
    /// `user` has the form of a decoded protocol string; see `String(wireBytes:)`.
    ///
    /// A client that has left by its turn costs no hash, so that clients which time out and retry
    /// cannot make the queue grow without end.
    package func verify(
        user: String,
        password: [UInt8],
        from host: String,
        hasLeft: () -> Bool = { false }
    ) async -> Verdict {
        // HMAC pads its key with zeros, so a password would also match with NUL appended.
        guard !password.isEmpty, !password.contains(0) else {
            return .rejected(reason: "the password is empty or contains NUL")
        }
        return await queue.run(for: host) {
            if hasLeft() { return .abandoned }
            return await worker.run { [users] in Self.check(user, password, in: users) }
        }
    }

    /// A rejection always costs one hash per mechanism, whichever credentials the user has.
    private static func check(
        _ user: String,
        _ password: [UInt8],
        in users: any CredentialSource
    ) -> Verdict {
        var isKnown = false
        for mechanism in ScramMechanism.allCases {
            let lookup = CredentialLookup(user: user, mechanism, in: users)
            let derived = Scram.credential(
                password: password,
                salt: lookup.credential.salt,
                iterations: lookup.credential.iterations,
                mechanism: mechanism
            )
            if lookup.matches(storedKey: derived.storedKey) { return .accepted }
            if !lookup.isDecoy { isKnown = true }
        }
        return .rejected(reason: isKnown ? "wrong password" : "unknown user")
    }
}

extension PlainUsers {
    /// Compares digests, so that the time shows neither a password's length nor an unknown user.
    package func verify(user: String, password: [UInt8]) -> PasswordVerifier.Verdict {
        let known = passwords[user.wireBytes]
        let digests = [ByteSlice(known?.text ?? "?"), ByteSlice(password)].map(
            HashFunction.sha256.hash
        )
        let matches = ConstantTime.equal(digests[0], digests[1]) && !password.isEmpty
        guard known != nil else { return .rejected(reason: "unknown user") }
        return matches ? .accepted : .rejected(reason: "wrong password")
    }
}
