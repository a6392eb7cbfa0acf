import Platform
import Security
import Synchronization
import TestSupport
import Testing

@testable import Authentication

struct PlainTests {
    private final class InlineWorker: Worker, @unchecked Sendable {
        // Unchecked: the superclass is.
        override func execute(_ body: @escaping @Sendable () -> Void) { body() }
    }

    private final class CountingUsers: CredentialSource {
        let users: FixedUsers
        let lookups = Atomic(0)

        init(_ users: FixedUsers) { self.users = users }

        var decoyKey: [UInt8] { users.decoyKey }

        func credential(of user: String, _ mechanism: ScramMechanism) -> ScramCredential? {
            lookups.add(1, ordering: .relaxed)
            return users.credential(of: user, mechanism)
        }

        func sampleCredential(_ mechanism: ScramMechanism) -> ScramCredential? {
            users.sampleCredential(mechanism)
        }
    }

    private func respond(
        to message: String,
        users: any CredentialSource = FixedUsers.example
    ) async
        -> SaslStep
    {
        let verifier = PasswordVerifier(users: users, worker: InlineWorker())
        return await PlainServer(verifier: verifier, host: "a").respond(to: bytes(message))
    }

    @Test func `a password matches a credential of either mechanism`() async {
        let users = FixedUsers([("a", "one", .sha256), ("b", "two", .sha512)])
        await expectEqual(respond(to: "\0a\0one", users: users).user, "a")
        await expectEqual(respond(to: "b\0b\0two", users: users).user, "b")
        await expectEqual(respond(to: "\0a\0two", users: users).failure?.reason, "wrong password")
    }

    @Test func `an unknown user costs the same hashes and gets the same message`() async {
        let users = CountingUsers(FixedUsers([("a", "one", .sha256)]))
        let wrong = await respond(to: "\0a\0two", users: users).failure
        expectEqual(users.lookups.exchange(0, ordering: .relaxed), 2)
        let unknown = await respond(to: "\0b\0one", users: users).failure
        expectEqual(users.lookups.exchange(0, ordering: .relaxed), 2)
        expectEqual(wrong?.message, "Authentication failed: Invalid username or password")
        expectEqual(unknown?.message, wrong?.message)
        expectEqual(unknown?.reason, "unknown user")
    }

    // CVE-2017-12610.
    @Test func `the authorization id must be the user`() async {
        await expectEqual(
            respond(to: "admin\0user\0pencil"),
            .failed(.otherAuthorizationID(user: "user"))
        )
    }

    @Test(arguments: ["", "pencil", "user\0pencil", "\0\0pencil", "\0user\0", "\0user\0pencil\0"])
    func `a malformed message fails without being quoted`(_ message: String) async throws {
        let failure = try unwrap(await respond(to: message).failure)
        expectTrue(failure.reason.hasPrefix("malformed"))
        expectTrue(!"\(failure)".contains("pencil"))
    }

    @Test func `a password with NUL appended is another password`() async {
        let verifier = PasswordVerifier(users: FixedUsers.example, worker: InlineWorker())
        let verdict = await verifier.verify(user: "user", password: bytes("pencil\0"), from: "a")
        #expect(verdict != .accepted)
    }

    /// The order in which waiting clients are served; the first letter of a name is its address.
    private func order(of names: [String]) async -> [String] {
        let queue = FairQueue(width: 1)
        let ((gate, opener), (served, recorder)) = (
            AsyncStream<Void>.makeStream(), AsyncStream<String>.makeStream()
        )
        // Each of these tasks is in the queue by the time that it is returned.
        var tasks = [Task.immediate { await queue.run(for: "a") { for await _ in gate {} } }]
        for name in names {
            tasks.append(
                Task.immediate {
                    await queue.run(for: String(name.prefix(1))) { _ = recorder.yield(name) }
                }
            )
        }
        opener.finish()
        for task in tasks { await task.value }
        recorder.finish()
        return await served.reduce(into: []) { $0.append($1) }
    }

    @Test func `the queue refuses nobody, and serves the addresses in turn`() async {
        let served = await order(of: ["a1", "a2", "a3", "b1", "c1", "b2"])
        expectEqual(served.map { $0.prefix(1) }.joined(), "abcaba")
    }

    @Test func `a client need not wait for all earlier guesses from its address`() async {
        let served = await order(
            of: Array(repeating: "a guess", count: 900) + Array(repeating: "a client", count: 100)
        )
        expectEqual(served.count, 1_000)
        expectContains(served.prefix(100), "a client")
    }

    @Test func `a client that has left costs no hash`() async {
        let users = CountingUsers(FixedUsers.example)
        let verifier = PasswordVerifier(users: users, worker: InlineWorker())
        let verdict = await verifier.verify(user: "user", password: bytes("pencil"), from: "a") {
            true
        }
        expectEqual(verdict, .abandoned)
        expectEqual(users.lookups.load(ordering: .relaxed), 0)
    }
}
