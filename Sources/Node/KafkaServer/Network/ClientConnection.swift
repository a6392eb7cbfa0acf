import KafkaMessages
import NodeCore
import Platform
import Security
import Synchronization

/// State that an API keeps per connection; see ``ClientConnection/state(_:)``.
package protocol ConnectionState: AnyObject, Sendable {
    init()
}

/// What a client has logged in with, as far as the metadata can take it away.
package enum CredentialKind: Sendable {
    case storedUser, delegationToken, other
}

/// The view that handlers have of the connection on which a request arrived.
package final class ClientConnection: RequestOrigin {
    package let peer: String
    /// The listener that accepted the connection, with its bound address.
    package let listener: ListenerSettings
    package let loop: EventLoop
    /// Whether the client is inside a node, and so reaches every broker by its id.
    package let isInsideNode: Bool
    private let log: Logger
    private let limiter: LogLimiter
    private let lastActive: Atomic<Int64>
    private let currentIdentity: Mutex<ClientIdentity>
    private let login = Mutex<(mechanism: String?, credential: CredentialKind)>((nil, .other))
    private let waits = Mutex(Waits())
    private let states = Mutex<[any ConnectionState]>([])
    private let previousAPI = Atomic<Int16>(-1)
    private let nextAPI = Atomic<Int16>(-1)
    private let hasCarriedRecords = Atomic(false)
    private let served = Mutex(Served())

    private struct Served {
        weak var connection: Connection?
    }

    private struct Waits {
        var hasEnded = false
        var bodies: [(number: Int, body: @Sendable () -> Void)] = []
        var count = 0
    }

    package init(
        peer: String,
        listener: ListenerSettings,
        loop: EventLoop,
        log: Logger,
        limiter: LogLimiter,
        isInsideNode: Bool = false
    ) {
        self.isInsideNode = isInsideNode
        self.peer = peer
        self.listener = listener
        self.loop = loop
        self.log = log
        self.limiter = limiter
        lastActive = Atomic(loop.clock.monotonic.rawValue)
        currentIdentity = Mutex(
            ClientIdentity(
                principal: .anonymous,
                host: ClientIdentity.host(ofPeer: peer),
                listener: listener.name
            )
        )
    }

    /// Anonymous until the client has authenticated.
    ///
    /// Handlers use ``RequestContext/identity``.
    package var identity: ClientIdentity { currentIdentity.withLock { $0 } }

    /// Attributes all later requests to `principal`, and replaces the groups.
    ///
    /// Call it on the connection's loop.
    package func authenticate(
        as principal: Principal,
        groups: [Principal] = [],
        mechanism: String? = nil,
        credential: CredentialKind = .other
    ) {
        currentIdentity.withLock { ($0.principal, $0.groups) = (principal, groups) }
        login.withLock { $0 = (mechanism, credential) }
    }

    /// How the client has logged in, as the audit log names it.
    var mechanism: String? { login.withLock { $0.mechanism } }

    package var credential: CredentialKind { login.withLock { $0.credential } }

    /// The peer's address without its port, as group descriptions show it.
    package var host: String {
        guard let colon = peer.lastIndex(of: ":") else { return peer }
        return String(peer[..<colon])
    }

    /// The connection's one instance of a type, made on first use.
    package func state<State: ConnectionState>(_: State.Type) -> State {
        states.withLock { states in
            for state in states where type(of: state) == State.self {
                return unsafeDowncast(state, to: State.self)
            }
            let state = State()
            states.append(state)
            return state
        }
    }

    func touch(at now: MonotonicTime) { lastActive.store(now.rawValue, ordering: .relaxed) }

    var lastActiveTime: MonotonicTime { MonotonicTime(lastActive.load(ordering: .relaxed)) }

    func isIdle(since moment: MonotonicTime) -> Bool { lastActiveTime < moment }

    // MARK: The order of requests

    /// Whether only ApiVersions and a login came before the requests of the current API.
    package var isAtFirstAPI: Bool {
        APIKey(rawValue: previousAPI.load(ordering: .relaxed)) ?? .apiVersions == .apiVersions
    }

    /// The API of the request that has arrived, and waits for those in progress.
    package var waitingAPI: APIKey? { APIKey(rawValue: nextAPI.load(ordering: .relaxed)) }

    /// Whether a produce or a fetch came before the requests of the current API.
    package var carriesRecords: Bool { hasCarriedRecords.load(ordering: .relaxed) }

    func apiChanged(from api: Int16) {
        previousAPI.store(api, ordering: .relaxed)
        switch APIKey(rawValue: api) {
        case .produce, .fetch, .shareFetch: hasCarriedRecords.store(true, ordering: .relaxed)
        default: break
        }
    }

    func setWaiting(_ api: Int16?) { nextAPI.store(api ?? -1, ordering: .relaxed) }

    // MARK: Closing

    func attach(to connection: Connection) { served.withLock { $0.connection = connection } }

    /// Closes the connection and logs why; requests in progress get no response.
    package func close(because reason: String) {
        guard let connection = served.withLock({ $0.connection }) else { return }
        reportBadInput(reason)
        Task.immediate(executorPreference: loop) { await connection.close() }
    }

    package var hasEnded: Bool { waits.withLock { $0.hasEnded } }

    package func end() {
        let waiting = waits.withLock { waits in
            waits.hasEnded = true
            defer { waits.bodies = [] }
            return waits.bodies
        }
        for waiter in waiting { waiter.body() }
    }

    package func onEnd(_ body: @escaping @Sendable () -> Void) -> Int {
        let number = waits.withLock { waits -> Int? in
            guard !waits.hasEnded else { return nil }
            waits.count += 1
            waits.bodies.append((waits.count, body))
            return waits.count
        }
        if number == nil { body() }
        return number ?? 0
    }

    package func forget(_ number: Int) {
        waits.withLock { $0.bodies.removeAll { $0.number == number } }
    }

    /// Returns once `signal` has fired, the time is over or the connection has ended.
    package func wait(for signal: Signal, atMost nanoseconds: Nanoseconds) async {
        let watch = onEnd { signal.fire() }
        let timer = loop.schedule(in: nanoseconds) { signal.fire() }
        await signal.wait()
        timer.cancel()
        forget(watch)
    }

    /// Logs why the connection is closed, rate-limited over all connections.
    func reportBadInput(_ failure: String, in request: RequestSummary? = nil) {
        report("closing a connection: \(failure)", in: request)
    }

    /// Logs a warning that names the client, rate-limited over all connections.
    package func report(_ message: String, in request: RequestSummary?) {
        limiter.limited { suppressed in
            guard let request else {
                return log.warning(
                    message,
                    suppressed == 0
                        ? ["peer": peer] : ["peer": peer, "suppressed": "\(suppressed)"]
                )
            }
            log.warning(
                message,
                [
                    "peer": peer, "api": request.apiName, "version": "\(request.version)",
                    "suppressed": "\(suppressed)", "client": request.quotedClientID,
                ]
            )
        }
    }
}
