import Bytes
import ClusterMetadata
import KafkaMessages
import NodeCore
import Platform
import Security

/// The SASL state of one connection, confined to its loop.
///
/// A login has exclusive use of the socket, so while it runs the connection must have no request in
/// progress and no unsent response.
final class SaslSession {
    /// The decision on a request from an authenticated client.
    enum Admission {
        case serve
        /// It is a handshake that renews the session (KIP-368).
        case renew
        case close
    }

    /// As in Kafka; a handshake that comes sooner gets ILLEGAL_SASL_STATE.
    private static let minRenewalInterval = Int64.seconds(1)

    private let socket: Socket
    private let frames: FrameReader
    private let client: ClientConnection
    private let router: RequestRouter
    private let authenticator: Authenticator
    private var login: SaslLogin.Success?
    /// `nil` after a login with a token, or as a user of the JAAS configuration.
    private var user: SessionUser?
    private var nextRenewal = Int64.min

    /// `nil` on a listener without SASL.
    init?(_ socket: Socket, frames: FrameReader, client: ClientConnection, router: RequestRouter) {
        guard client.listener.securityProtocol.usesSASL else { return nil }
        guard let authenticator = router.authenticator else {
            preconditionFailure(
                "listener \(client.listener.name) uses SASL without an authenticator"
            )
        }
        self.socket = socket
        self.frames = frames
        self.client = client
        self.router = router
        self.authenticator = authenticator
    }

    /// Runs a login, or from `handshake` a renewal; false if the connection must be closed.
    func authenticate(from handshake: ByteSlice? = nil) async -> Bool {
        let metrics = authenticator.metrics
        metrics.inProgress.add(1)
        let deadline = scheduleTimeout()
        defer {
            deadline.cancel()
            metrics.inProgress.add(-1)
        }
        let channel = LoginChannel(
            socket,
            frames: frames,
            traffic: router.traffic,
            memory: authenticator.memory
        )
        let attempt = SaslLogin(
            channel: channel,
            client: client,
            router: router,
            authenticator: authenticator,
            previous: login
        )
        do {
            let published = authenticator.users.published
            let users = published.read { $0.users }
            let success = try await attempt.run(from: handshake)
            let isListed = success.mechanism == .plain && client.listener.sasl.plainUsers != nil
            if success.mechanism != .oauthBearer, !isListed {
                user = SessionUser(success.principal.name, beforeLogin: users, in: published)
            }
            begin(success)
            return true
        } catch {
            deadline.cancel()
            switch error {
            case .refused(let reason, let origin): client.reportBadInput(reason, in: origin)
            case .failed: await channel.waitForClient(on: client.loop)
            case .closed, .failedWithoutResponse: break
            }
            return false
        }
    }

    /// Decides on a request as it arrives; an expired session can only be renewed.
    func admit(_ api: Int16) -> Admission {
        guard let login else { return .close }
        if user?.exists() == false {
            client.reportBadInput("the session's user was deleted")
            return .close
        }
        guard let expiresAt = login.expiresAt else { return .serve }
        let now = client.loop.clock.monotonicNanoseconds
        if api == APIKey.saslHandshake.rawValue, now >= nextRenewal {
            nextRenewal = now + Self.minRenewalInterval
            return .renew
        }
        #if CHRONIK_PLANT
        if PlantedMistake.inForce == .expiredSessionServed { return .serve }
        #endif
        guard now > expiresAt else { return .serve }
        authenticator.metrics.expiredSessions.increment()
        client.reportBadInput("the SASL session has expired, and the client did not renew it")
        return .close
    }

    private func begin(_ new: SaslLogin.Success) {
        authenticator.metrics.count(login == nil ? .authenticated : .reauthenticated, new.mechanism)
        login = new
        client.authenticate(as: new.principal, mechanism: new.mechanism.rawValue)
        client.touch(at: client.loop.clock.monotonicNanoseconds)
        authenticator.audit.login(client.identity, mechanism: new.mechanism.rawValue)
    }

    private func scheduleTimeout() -> LoopTimer {
        let milliseconds = Int64(client.listener.sasl.timeoutMilliseconds)
        let timeouts = authenticator.metrics.timeouts
        return client.loop.schedule(after: .milliseconds(milliseconds)) { [client, socket] in
            timeouts.increment()
            client.reportBadInput("the client did not authenticate within \(milliseconds) ms")
            socket.close()
        }
    }
}
