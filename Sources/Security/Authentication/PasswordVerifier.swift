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
        /// Rejected by a node that may lack the user's newest credentials.
        case unconfirmed(reason: String)
        /// The client has left; nothing is known about the password.
        case abandoned
    }

    /// `tried` has the user's credentials if the verdict is that none of them matches.
    private typealias Check = (verdict: Verdict, tried: [ScramCredential]?)

    private let users: any CredentialSource
    private let worker: Worker
    private let catchUp: (any CredentialCatchUp)?
    /// With a second check, the worker does not wait for the next one's event loop.
    private let queue = FairQueue(width: 2)

    /// Without `catchUp`, `users` counts as always current.
    package init(
        users: any CredentialSource,
        worker: Worker,
        catchUp: (any CredentialCatchUp)? = nil
    ) {
        self.users = users
        self.worker = worker
        self.catchUp = catchUp
    }

    /// Accepts a password that matches either of the user's credentials, or one of `listed`.
    ///
    /// `user` has the form of a decoded protocol string; see `String(wireBytes:)`.
    ///
    /// A client that has left by its turn costs no hash, so that clients which time out and retry
    /// cannot make the queue grow without end.
    package func verify(
        user: String,
        password: [UInt8],
        from host: String,
        orListedIn listed: [PlainUsers] = [],
        hasLeft: () -> Bool = { false }
    ) async -> Verdict {
        let (verdict, tried) = await checkInTurn(user, password, from: host, hasLeft: hasLeft)
        guard case .rejected(let reason) = verdict else { return verdict }
        // Listed users are checked after the queue, so that their passwords are as slow to guess.
        if listed.contains(where: { $0.verify(user: user, password: password) == .accepted }) {
            return .accepted
        }
        guard let catchUp, let tried else { return verdict }
        // A known user waits like an unknown one, and neither holds a place in the queue.
        guard await catchUp.catchUp() else {
            return .unconfirmed(reason: catchUp.unconfirmed(reason))
        }
        let current = ScramMechanism.allCases.compactMap { users.credential(of: user, $0) }
        if current == tried { return verdict }
        return await checkInTurn(user, password, from: host, hasLeft: hasLeft).verdict
    }

    private func checkInTurn(
        _ user: String,
        _ password: [UInt8],
        from host: String,
        hasLeft: () -> Bool
    ) async -> Check {
        // HMAC pads its key with zeros, so a password would also match with NUL appended.
        guard !password.isEmpty, !password.contains(0) else {
            return (.rejected(reason: "the password is empty or contains NUL"), nil)
        }
        return await queue.run(for: host) { () -> Check in
            if hasLeft() { return (.abandoned, nil) }
            return await worker.run { [users] in Self.check(user, password, in: users) }
        }
    }

    /// A rejection always costs one hash per mechanism, whichever credentials the user has.
    private static func check(
        _ user: String,
        _ password: [UInt8],
        in users: any CredentialSource
    ) -> Check {
        var tried: [ScramCredential] = []
        for mechanism in ScramMechanism.allCases {
            let lookup = CredentialLookup(user: user, mechanism, in: users)
            let derived = Scram.credential(
                password: password,
                salt: lookup.credential.salt,
                iterations: lookup.credential.iterations,
                mechanism: mechanism
            )
            if lookup.matches(storedKey: derived.storedKey) { return (.accepted, nil) }
            if !lookup.isDecoy { tried.append(lookup.credential) }
        }
        return (.rejected(reason: tried.isEmpty ? "unknown user" : "wrong password"), tried)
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
