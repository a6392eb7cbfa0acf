import Authentication
import Bytes
import Cryptography
import Platform
import Security
import Synchronization

/// Logs people in to the console through an OpenID Connect provider.
///
/// The browser's tab keeps the attempt, from which this process derives the state, the nonce and the
/// verifier. So a login that only begins costs no memory, and only the tab that began it can end it.
final class SingleSignOn: Sendable {
    static let mechanism = "OIDC"
    /// The tab's attempt, and what the provider has put into the page's address.
    static let parameterNames = ["attempt", "state", "code", "iss", "error"]
    static let attemptLifetime = Nanoseconds.seconds(600)
    /// The limit on the logins that wait for the provider, which must not hold up other kinds.
    static let limit = 64

    private struct Refusal: Error {
        let reason: String
    }

    private let provider: any SignOnProvider
    private let port: PortLogins
    private let random: SecureRandom
    private let clock: any Clock
    private let key: [UInt8]
    private let pending = PendingLogins(limit: SingleSignOn.limit)
    /// The states of the logins that have succeeded, each until its attempt is too old anyway.
    private let used = Mutex<[String: MonotonicTime]>([:])

    init(_ provider: any SignOnProvider, port: PortLogins, random: SecureRandom, clock: any Clock) {
        self.provider = provider
        self.port = port
        self.random = random
        self.clock = clock
        key = random.bytes(32)
    }

    /// Returns the provider's page, and the attempt for the tab to keep.
    func begin(
        returningTo page: String,
        _ request: AdminRequest,
        _ access: any AdminAccess
    ) async throws(ConsoleError) -> JSONValue {
        let home = provider.redirectURL
        guard page.utf8.elementsEqual(home.utf8) || page.utf8.starts(with: (home + "#").utf8) else {
            let reason = "a redirect to another site than admin.console.oidc.redirect.url: \(page)"
            await port.reject(Self.mechanism, reason, of: request, access)
            throw ConsoleError(
                403,
                "single sign-on returns only to \(home); open the console there"
            )
        }
        let expiry = clock.monotonic + Self.attemptLifetime
        let attempt = "\(random.bytes(24).hexadecimal) \(expiry) \(page)"
        let url = try await inTurn(request) { () -> Result<String, SignOnError> in
            do throws(SignOnError) {
                return .success(try await provider.loginURL(for: secrets(of: attempt)))
            } catch {
                return .failure(error)
            }
        }
        let address = try url.mapError { Self.unavailable($0.description) }.get()
        return .object(["url": .string(address), "attempt": .string(attempt)])
    }

    /// Returns the caller, and the page at which the login began.
    func finish(
        _ parameters: ConsoleParameters,
        _ request: AdminRequest,
        _ access: any AdminAccess
    ) async throws(ConsoleError) -> (PortCaller, page: String) {
        var given: [String: String] = [:]
        for name in Self.parameterNames where parameters.has(name) {
            given[name] = try parameters.text(name)
        }
        let reason: String
        switch Result(catching: { () throws(Refusal) in try check(given) }) {
        case .failure(let refusal): reason = refusal.reason
        case .success(let (code, secrets, expiry, page)):
            switch try await inTurn(request, { await provider.redeem(code, with: secrets) }) {
            case .unavailable(let reason): throw Self.unavailable(reason)
            case .invalid(let fault): reason = fault
            case .valid(let claims) where claims.groups == nil && access.enforcesGroupDenials:
                reason =
                    "ACLs deny to groups, and the ID token names none; have the provider put the claim"
                    + " of sasl.oauthbearer.groups.claim.name into it, if need be with"
                    + " admin.console.oidc.scopes"
            case .valid(let claims):
                guard markUsed(secrets.state, until: expiry) else {
                    reason = Self.reuse
                    break
                }
                let identity = port.identity(
                    claims.principal,
                    groups: claims.groups ?? [],
                    of: request
                )
                // An ID token may last only minutes; it dates the login, and does not limit it.
                return (PortCaller(login: .application(expiresAt: nil), identity: identity), page)
            }
        }
        await port.reject(Self.mechanism, reason, of: request, access)
        throw ConsoleError(401, "single sign-on failed: \(reason)")
    }

    private static let reuse = "the code or its login was used already"

    private func check(
        _ given: [String: String]
    ) throws(Refusal) -> (code: String, SignOnSecrets, expiry: MonotonicTime, page: String) {
        let attempt = given["attempt"] ?? ""
        let secrets = secrets(of: attempt)
        let parts = attempt.split(separator: " ", maxSplits: 2)
        // A matching state proves that this process has made the attempt.
        guard ConstantTime.equal(Array((given["state"] ?? "").utf8), Array(secrets.state.utf8)),
            parts.count == 3, let expiry = Int64(parts[1]).map(MonotonicTime.init(_:))
        else {
            throw Refusal(
                reason: "the state is not that of a login which this tab began at this node"
            )
        }
        guard clock.monotonic < expiry else {
            throw Refusal(reason: "the login took longer than 10 minutes")
        }
        guard used.withLock({ $0[secrets.state] == nil }) else { throw Refusal(reason: Self.reuse) }
        guard given["iss"] ?? provider.issuer == provider.issuer else {
            throw Refusal(reason: "the response's issuer is not admin.console.oidc.issuer")
        }
        guard let code = given["code"], given["error"] == nil else {
            throw Refusal(
                reason: "the provider sent no code, but '\(given["error"]?.prefix(64) ?? "")'"
            )
        }
        return (code, secrets, expiry, String(parts[2]))
    }

    /// False if the state was used before.
    private func markUsed(_ state: String, until expiry: MonotonicTime) -> Bool {
        let now = clock.monotonic
        return used.withLock { used in
            used = used.filter { now < $0.value }
            return used.updateValue(expiry, forKey: state) == nil
        }
    }

    private func secrets(of attempt: String) -> SignOnSecrets {
        func derived(_ purpose: String) -> String {
            Base64.url.encode(
                HashFunction.sha256.hmac(Array("\(purpose) \(attempt)".utf8), key: key)
            )
        }
        return SignOnSecrets(
            state: derived("state"),
            nonce: derived("nonce"),
            verifier: derived("verifier")
        )
    }

    private func inTurn<Value>(
        _ request: AdminRequest,
        _ body: () async -> Value
    ) async throws(ConsoleError) -> Value {
        guard
            let value = await pending.run(LoginClaim(source: .init(host: request.clientHost)), body)
        else {
            throw ConsoleError(503, PortLogins.busyMessage)
        }
        return value
    }

    private static func unavailable(_ reason: String) -> ConsoleError {
        ConsoleError(503, "the provider cannot be used now: \(reason)")
    }
}
