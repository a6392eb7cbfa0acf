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

    /// What the metadata can take away from a session.
    private enum Credential {
        case storedUser(SessionUser)
        case delegationToken(SessionToken)
        case ticket(SessionDefaults)
        case bearerToken(GroupDenialGuard)
        case other

        var kind: CredentialKind {
            switch self {
            case .storedUser: .storedUser
            case .delegationToken: .delegationToken
            case .ticket, .bearerToken, .other: .other
            }
        }

        /// Why the session is over, if it is.
        mutating func revocation() -> String? {
            switch self {
            case .storedUser(var user):
                defer { self = .storedUser(user) }
                return user.exists() ? nil : "the session's user was deleted"
            case .delegationToken(var token):
                defer { self = .delegationToken(token) }
                return token.isValid() ? nil : "the session's delegation token has ended"
            case .ticket(var defaults):
                defer { self = .ticket(defaults) }
                return defaults.stillApply() ? nil : "the session began before a restore"
            case .bearerToken(var groups):
                defer { self = .bearerToken(groups) }
                return groups.revocation()
            case .other: return nil
            }
        }
    }

    /// As in Kafka; a handshake that comes sooner gets ILLEGAL_SASL_STATE.
    private static let minRenewalInterval = Nanoseconds.seconds(1)

    private let socket: Socket
    private let frames: FrameReader
    private let client: ClientConnection
    private let router: RequestRouter
    private let authenticator: Authenticator
    private var login: SaslLogin.Success?
    private var credential = Credential.other
    private var nextRenewal = MonotonicTime.min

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
        let deadline = startDeadline()
        defer {
            deadline.stop()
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
            deadline: deadline,
            client: client,
            router: router,
            authenticator: authenticator,
            previous: login
        )
        do {
            let users = authenticator.users.published.read { $0.users }
            let defaults = SessionDefaults(in: authenticator.users.published)
            let success = try await attempt.run(from: handshake)
            credential = credential(of: success, beforeLogin: users, defaults)
            begin(success)
            return true
        } catch {
            deadline.stop()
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
        // A client may bring a new token in place of one that has ended.
        let isRenewal = api == APIKey.saslHandshake.rawValue && credential.kind == .delegationToken
        if !isRenewal, let reason = credential.revocation() {
            client.reportBadInput(reason)
            return .close
        }
        guard let expiresAt = login.expiresAt else { return .serve }
        let now = client.loop.clock.monotonic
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
        precondition(
            login?.principal ?? new.principal == new.principal,
            "the session of \(client.identity.principal) is renewed as \(new.principal)"
        )
        authenticator.metrics.count(login == nil ? .authenticated : .reauthenticated, new.mechanism)
        #if CHRONIK_PLANT
        let keepsGroups = PlantedMistake.inForce == .renewalKeepsGroups && login != nil
        let groups = keepsGroups ? client.identity.groups : new.groups
        #else
        let groups = new.groups
        #endif
        login = new
        let mechanism = new.mechanism.rawValue
        client.authenticate(
            as: new.principal,
            groups: groups,
            mechanism: mechanism,
            credential: credential.kind
        )
        client.touch(at: client.loop.clock.monotonic)
        let method = new.token.map { "\(mechanism) with token \($0)" } ?? mechanism
        authenticator.audit.login(client.identity, mechanism: method)
    }

    private func credential(
        of login: SaslLogin.Success,
        beforeLogin: UserTable,
        _ defaults: SessionDefaults?
    ) -> Credential {
        if let id = login.token {
            return .delegationToken(SessionToken(id, in: authenticator.delegationTokens))
        }
        switch login.mechanism {
        case .gssapi: return defaults.map(Credential.ticket) ?? .other
        case .oauthBearer: return authenticator.tokens.map(Credential.bearerToken) ?? .other
        case .plain where client.listener.sasl.plainUsers != nil: return .other
        case .plain, .scramSHA256, .scramSHA512:
            let published = authenticator.users.published
            return .storedUser(
                SessionUser(login.principal.name, beforeLogin: beforeLogin, in: published)
            )
        }
    }

    private func startDeadline() -> LoginDeadline {
        let milliseconds = client.listener.sasl.timeoutMilliseconds
        let timeouts = authenticator.metrics.timeouts
        return LoginDeadline(after: milliseconds.inNanoseconds, on: client.loop) {
            [client, socket] in
            timeouts.increment()
            client.reportBadInput("the client did not authenticate within \(milliseconds) ms")
            socket.close()
        }
    }
}
