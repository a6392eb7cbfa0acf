import Authentication
import Bytes
import KafkaMessages
import KafkaProtocol
import NodeCore
import Platform
import Security

/// The versions of the two APIs of a login.
package enum SaslVersions {
    package static let handshake: ClosedRange<Int16> = 0...1
    package static let authenticate: ClosedRange<Int16> = 0...2
}

/// One authentication of a connection: ApiVersions, SaslHandshake, then the mechanism's messages.
///
/// Each response is sent before the next frame is read, and any other request closes the
/// connection.
struct SaslLogin {
    struct Success {
        let mechanism: SaslMechanism
        let principal: Principal
        let groups: [Principal]
        /// When the session ends.
        let expiresAt: MonotonicTime?
        /// The id of the delegation token, if the client has used one.
        let token: String?
    }

    /// The longest frame of a login, unless it carries a bearer token or a ticket.
    static let maxSmallFrameBytes = 8 << 10
    /// A client repeats ApiVersions once, in a version that the broker knows (KIP-511).
    private static let maxApiVersionsRequests = 4
    /// Ten years; a token's expiry may be any number, and clients convert the session lifetime to
    /// nanoseconds.
    private static let maxSessionMilliseconds: Milliseconds = 10 * 365 * 86_400_000

    let channel: LoginChannel
    let deadline: LoginDeadline
    let client: ClientConnection
    let router: RequestRouter
    let authenticator: Authenticator
    /// The session that this login renews (KIP-368).
    let previous: Success?

    private var settings: SaslSettings { client.listener.sasl }
    private var smallFrameLimit: Int { min(Self.maxSmallFrameBytes, settings.maxReceiveBytes) }

    private var takesTickets: Bool { authenticator.tickets.offersTickets(client.listener) }

    private func frameLimit(of mechanism: SaslMechanism) -> Int {
        switch mechanism {
        case .gssapi: settings.maxTicketBytes
        case .oauthBearer: settings.maxReceiveBytes
        case .plain, .scramSHA256, .scramSHA512: smallFrameLimit
        }
    }

    /// `first` is the frame with which the login begins, if that is read already.
    func run(from first: ByteSlice?) async throws(LoginError) -> Success {
        let frame = if let first { first } else { try await readUpToHandshake() }
        if isTicket(frame),
            let exchange = authenticator.exchange(for: .gssapi, with: client, on: channel.socket)
        {
            let tokens = TokenFraming(
                channel: channel,
                isBare: true,
                limit: frameLimit(of: .gssapi)
            )
            return try await authenticate(with: exchange, .gssapi, over: tokens, first: frame.array)
        }
        guard frame.count <= smallFrameLimit else {
            throw LoginChannel.tooLong(frame.count, limit: smallFrameLimit)
        }
        let (request, header): (SaslHandshakeRequest, RequestHeader) = try LoginChannel.decode(
            frame,
            versions: SaslVersions.handshake
        )
        var response = SaslHandshakeResponse()
        let offered = authenticator.tickets.mechanisms(of: client.listener)
        response.mechanisms = offered.map(\.rawValue)
        guard
            let mechanism = offered.first(where: { $0.rawValue == request.mechanism }),
            let exchange = authenticator.exchange(for: mechanism, with: client, on: channel.socket)
        else {
            let enabled = response.mechanisms.joined(separator: ", ")
            let failure = SaslFailure(reason: "the listener's mechanisms are \(enabled)")
            await report(failure, nil, named: request.mechanism.wireText)
            response.errorCode = ErrorCode.unsupportedSaslMechanism.rawValue
            try await channel.write(response, to: header)
            throw .failed
        }
        try await channel.write(response, to: header)
        let tokens = TokenFraming(
            channel: channel,
            isBare: header.requestApiVersion == 0,
            limit: frameLimit(of: mechanism)
        )
        return try await authenticate(with: exchange, mechanism, over: tokens)
    }

    // MARK: Before the handshake

    /// Some Go clients begin with their ticket and no handshake, which Kafka took until 4.0.
    private func isTicket(_ frame: ByteSlice) -> Bool {
        takesTickets && frame.loadBigEndian(at: 0) == UInt8(0x60)
    }

    private func readUpToHandshake() async throws(LoginError) -> ByteSlice {
        for responseCount in 0...Self.maxApiVersionsRequests {
            let limit = takesTickets ? frameLimit(of: .gssapi) : smallFrameLimit
            let frame = try await channel.readRequest(limit: limit)
            if isTicket(frame) { return frame }
            switch APIKey(rawValue: frame.loadBigEndian(at: 0)) {
            case .saslHandshake: return frame
            case .apiVersions:
                if responseCount < Self.maxApiVersionsRequests {
                    try await respondToApiVersions(frame)
                }
            default:
                let listener = client.listener
                throw .refused(
                    "a request before authentication on listener \(listener.name); connect with"
                        + " security.protocol=\(listener.securityProtocol.rawValue)",
                    LoginChannel.origin(of: frame)
                )
            }
        }
        throw .refused(
            "more than \(Self.maxApiVersionsRequests) ApiVersions requests before authentication"
        )
    }

    private final class AwaitedResponse: ResponseOwner {
        let signal = Signal()

        func ended(_: PendingResponse) { signal.fire() }
    }

    private func respondToApiVersions(_ frame: ByteSlice) async throws(LoginError) {
        let owner = AwaitedResponse()
        let pending = PendingResponse(
            requestBytes: frame.count,
            arrived: client.loop.clock.monotonic,
            owner: owner
        )
        do {
            try router.begin(frame, from: client, pending)
        } catch {
            throw .refused("\(error)", pending.origin)
        }
        await owner.signal.wait()
        router.countErrors(of: pending)
        try await channel.write(pending.outcome ?? .noResponse)
    }

    // MARK: The mechanism's messages

    private func authenticate(
        with exchange: any SaslExchange,
        _ mechanism: SaslMechanism,
        over tokens: TokenFraming,
        first: [UInt8]? = nil
    ) async throws(LoginError) -> Success {
        var (exchange, first) = (exchange, first)
        while true {
            let (token, request): ([UInt8], RequestHeader?) =
                if let token = first.take() { (token, nil) } else { try await tokens.read() }
            let step = await deadline.paused { await exchange.respond(to: token) }
            switch checkRenewal(step, mechanism) {
            case .challenge(let message): try await tokens.write(message, to: request)
            case .authenticated(
                let user,
                let message,
                let expiresAt,
                let delegationToken,
                let groups
            ):
                let lifetime = sessionMilliseconds(
                    credentialExpiresAt: expiresAt.map(WallTime.init(_:))
                )
                let end = lifetime.map { client.loop.clock.monotonic + $0.inNanoseconds }
                // A client of GSSAPI would take a last bare frame for its first response.
                if !tokens.isBare || mechanism != .gssapi {
                    try await tokens.write(message, sessionMilliseconds: lifetime ?? 0, to: request)
                }
                return Success(
                    mechanism: mechanism,
                    principal: Principal(user: user),
                    groups: groups,
                    expiresAt: end,
                    token: delegationToken
                )
            case .failed(let failure):
                await report(failure, mechanism, named: mechanism.rawValue)
                if failure.mayPass { throw .failedWithoutResponse }
                var request = request
                if let challenge = failure.challenge {
                    try await tokens.write(challenge, to: request)
                    request = try await tokens.read().request
                }
                try await tokens.writeError(failure.message ?? generalError(mechanism), to: request)
                throw tokens.isBare ? .failedWithoutResponse : .failed
            case .unavailable(let reason):
                authenticator.metrics.count(.unavailable, mechanism)
                throw .refused("cannot check a login with \(mechanism.rawValue) now: \(reason)")
            }
        }
    }

    /// A renewal keeps the session's mechanism and principal.
    private func checkRenewal(_ step: SaslStep, _ mechanism: SaslMechanism) -> SaslStep {
        guard let previous else { return step }
        func failure(changing part: String, user: String? = nil) -> SaslStep {
            let reason = "the \(part) cannot change during re-authentication"
            return .failed(
                SaslFailure(user: user, reason: reason, message: "Authentication failed: \(reason)")
            )
        }
        guard mechanism == previous.mechanism else { return failure(changing: "mechanism") }
        if case .authenticated(let user, _, _, _, _) = step,
            Principal(user: user) != previous.principal
        {
            return failure(changing: "principal", user: user)
        }
        return step
    }

    /// The session's lifetime, or `nil` if it is unlimited; never 0, which clients read as
    /// unlimited.
    private func sessionMilliseconds(credentialExpiresAt: WallTime?) -> Milliseconds? {
        let now = client.loop.clock.wall
        let ofCredential = credentialExpiresAt.map { max($0, now) - max(now, 0) }
        let ofListener = settings.maxSessionMilliseconds
        let limits = [ofCredential, ofListener > 0 ? ofListener : nil].compactMap { $0 }
        return limits.min().map { min(max($0, 1), Self.maxSessionMilliseconds) }
    }

    /// Kafka's text, which applications match; it does not say whether the user exists.
    private func generalError(_ mechanism: SaslMechanism) -> String {
        "Authentication failed during \(previous == nil ? "" : "re-")authentication due to invalid"
            + " credentials with SASL mechanism \(mechanism.rawValue)"
    }

    /// Records a failure, and returns after the delay that precedes the error response.
    private func report(
        _ failure: SaslFailure,
        _ mechanism: SaslMechanism?,
        named name: String
    ) async {
        authenticator.metrics.count(.failed, mechanism)
        authenticator.audit.loginFailed(
            client.identity,
            user: failure.user,
            mechanism: name,
            reason: failure.reason
        )
        await client.loop.sleep(
            for: settings.failureDelayMilliseconds.inNanoseconds
        )
    }
}
