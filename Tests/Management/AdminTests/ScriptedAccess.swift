import Authentication
import Platform
import Security
import Synchronization

@testable import Admin

/// The password of every user is `pass:word` at first; `reader` may describe the cluster and the topic
/// `open`, `watcher` the cluster and every topic, and `operator` may do everything.
final class ScriptedAccess: AdminAccess {
    private final class Sink: AuditSink {
        let events = Mutex<[AuditEvent]>([])
        func write(_ event: AuditEvent) { events.withLock { $0.append(event) } }
    }

    static let platform = RealPlatform(loopCount: 1)

    let audit: AuditLog
    let applications: any ApplicationLogins
    let enforcesGroupDenials: Bool
    let clusterDemandsLogin: Bool
    let delays = Atomic(0)
    /// That of every user; `nil` once they are deleted.
    let password = Mutex<String?>("pass:word")
    private let checks = Atomic(0)
    private let gate: Gate?
    private let sink = Sink()

    /// Each check of a password waits for `gate`.
    init(
        _ applications: ScriptedLogins = ScriptedLogins(kinds: []),
        enforcesGroupDenials: Bool = false,
        clusterDemandsLogin: Bool = false,
        gate: Gate? = nil
    ) {
        audit = AuditLog(loop: Self.platform.loops[0], metrics: MetricsRegistry(), sink: sink)
        self.applications = applications
        self.enforcesGroupDenials = enforcesGroupDenials
        self.clusterDemandsLogin = clusterDemandsLogin
        self.gate = gate
    }

    var events: [AuditEvent] { sink.events.withLock { $0 } }
    /// How many slow checks of a password have begun.
    var slowChecks: Int { checks.load(ordering: .sequentiallyConsistent) }

    func verify(
        user: String,
        password: [UInt8],
        from host: String
    ) async -> PasswordVerifier.Verdict {
        checks.add(1, ordering: .sequentiallyConsistent)
        await gate?.wait()
        let stored = credentialFingerprint(of: user)
        return !stored.isEmpty && password == stored
            ? .accepted : .rejected(reason: "wrong password")
    }

    func credentialFingerprint(of user: String) -> [UInt8] {
        Array((password.withLock { $0 } ?? "").utf8)
    }

    func delayRejection() { delays.add(1, ordering: .relaxed) }

    func allows(
        _ client: ClientIdentity,
        _ operation: AclOperation,
        on type: ResourceType,
        _ name: String
    ) -> Bool {
        client.principal.name == "operator"
            || client.principal.name == "watcher" && operation == .describe && type != .group
            || client.principal.name == "reader" && operation == .describe
                && (type == .cluster || name == "open")
    }

    func mayDescribeEveryTopic(_ client: ClientIdentity) -> Bool {
        ["operator", "watcher"].contains(client.principal.name)
    }

    func mayDescribeEveryGroup(_ client: ClientIdentity) -> Bool {
        client.principal.name == "operator"
    }
}

struct NumberedChain: PresentedChain {
    let number: UInt8
}

/// The token or ticket `good` is `app`'s and `later` cannot be checked; the certificate 1 is `machine`'s.
///
/// A listener that lends passwords requires that certificate with them.
struct ScriptedLogins: ApplicationLogins {
    var kinds: Set<LoginKind> = [.token, .ticket, .certificate]

    func demand(for kind: LoginKind) -> LoginDemand? {
        guard kinds.contains(kind) else { return nil }
        return kind == .password ? .withCertificate : .alone
    }

    func logIn(
        _ kind: LoginKind,
        _ credential: [UInt8],
        certificate: (any PresentedChain)?
    ) -> ApplicationLogin {
        guard kind == .token || kind == .ticket else {
            return (certificate as? NumberedChain)?.number == 1
                ? .accepted(Principal(user: "machine")) : .rejected(user: nil, reason: "untrusted")
        }
        return switch String(decoding: credential, as: UTF8.self) {
        case "good": .accepted(Principal(user: "app"))
        case "later": .unavailable(reason: "no keys")
        default: .rejected(user: nil, reason: "expired")
        }
    }
}

/// Holds tasks until it is opened.
struct Gate: Sendable {
    private let opening: AsyncStream<Void>.Continuation
    private let opened: Task<Void, Never>

    init() {
        let (stream, continuation) = AsyncStream.makeStream(of: Void.self)
        (opening, opened) = (continuation, Task { for await _ in stream {} })
    }

    func wait() async { await opened.value }

    func open() { opening.finish() }
}

/// A clock that only the test moves.
final class ScriptedClock: Clock {
    private let now = Atomic<Int64>(0)

    var monotonicNanoseconds: Int64 { now.load(ordering: .relaxed) }
    var wallMilliseconds: Int64 { monotonicNanoseconds / .milliseconds(1) }

    func advance(by nanoseconds: Int64) { now.add(nanoseconds, ordering: .relaxed) }
}

extension AdminRoutes {
    convenience init(
        token: AdminToken?,
        users: AdminUsers = .none,
        hosts: AllowedHosts = AllowedHosts()
    ) {
        self.init(.admin(token: token, users: users, on: ScriptedAccess.platform), hosts: hosts)
    }
}

/// The exchange of a client that stays, on a port with memory to spare.
private struct UnboundedExchange: HTTPExchange {
    let hasEnded = false

    func onEnd(_ body: @escaping @Sendable () -> Void) {}
    func reserve(_ bytes: Int) -> Bool { true }
    func release(_ bytes: Int) {}
}

extension AdminOutcome {
    /// Waits for the login and the node, as the server does.
    func response() async -> AdminResponse {
        switch self {
        case .now(let response): response
        case .asking(let ask), .askingStore(let ask): await ask()()
        case .serving(let serve): await serve(UnboundedExchange())
        case .loggingIn(let logIn): await logIn()().response()
        }
    }
}
