import Bytes
import Cryptography
import KafkaWire
import Platform
import Security
import Synchronization

/// Checks passwords against the stored SCRAM credentials, on a worker, with a bounded queue.
package final class PasswordVerifier: Sendable {
    package enum Verdict: Equatable, Sendable {
        case accepted
        /// The reason is for the audit log, never for the client.
        case rejected(reason: String)
        /// Too many checks are waiting; nothing is known about the password.
        case busy
    }

    /// The maximum number of waiting or running checks; each takes a few milliseconds.
    package static let maxPending = 512
    /// The maximum per client address, so that one address cannot keep others from logging in.
    package static let maxPendingPerHost = 64

    private struct Pending {
        var total = 0
        var byHost: [String: Int] = [:]
    }

    private let users: any CredentialSource
    private let worker: Worker
    private let pending = Mutex(Pending())

    package init(users: any CredentialSource, worker: Worker) {
        self.users = users
        self.worker = worker
    }

    /// Accepts a password that matches either of the user's credentials.
    ///
    /// `user` has the form of a decoded protocol string; see `String(wireBytes:)`.
    package func verify(user: String, password: [UInt8], from host: String) async -> Verdict {
        // HMAC pads its key with zeros, so a password would also match with NUL appended.
        guard !password.isEmpty, !password.contains(0) else {
            return .rejected(reason: "the password is empty or contains NUL")
        }
        guard enqueue(host) else { return .busy }
        defer { dequeue(host) }
        return await worker.run { [users] in Self.check(user, password, in: users) }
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

    private func enqueue(_ host: String) -> Bool {
        pending.withLock { pending in
            let ofHost = pending.byHost[host] ?? 0
            guard pending.total < Self.maxPending, ofHost < Self.maxPendingPerHost else {
                return false
            }
            pending.total += 1
            pending.byHost[host] = ofHost + 1
            return true
        }
    }

    private func dequeue(_ host: String) {
        pending.withLock { pending in
            pending.total -= 1
            pending.byHost[host] = pending.byHost[host].flatMap { $0 > 1 ? $0 - 1 : nil }
        }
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
