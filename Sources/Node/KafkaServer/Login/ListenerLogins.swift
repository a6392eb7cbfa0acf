import Admin
import Authentication
import KafkaMessages
import Platform
import PrincipalMapping
import Security

/// Authenticates an HTTP client exactly when one of the given Kafka listeners would, and as the
/// same principal.
package struct ListenerLogins: ApplicationLogins {
    private struct Lender: Sendable {
        let settings: ListenerSettings
        /// A subject is mapped only by the rules of a listener that trusts its certificate.
        let mapper: PrincipalMapper?

        var requiresCertificate: Bool { settings.tls?.clientAuthentication == .required }
    }

    /// In their configured order.
    private let lenders: [Lender]
    private let lendsPasswords: Bool
    private let authenticator: Authenticator?
    /// `nil` where no certificate is verified.
    private let worker: Worker?

    /// `lendsPasswords` is for a port that takes no password without a listener's certificate.
    package init(
        _ listeners: [ListenerSettings],
        lendsPasswords: Bool,
        authenticator: Authenticator?,
        on platform: any HostPlatform
    ) throws {
        lenders = try listeners.map { listener in
            let rules = listener.takesCertificates ? listener.tls?.principalMappingRules : nil
            return Lender(settings: listener, mapper: try rules.map(PrincipalMapper.init(rules:)))
        }
        self.lendsPasswords = lendsPasswords
        self.authenticator = authenticator
        worker =
            listeners.contains(where: \.checksCertificates)
            ? platform.makeWorker(name: "port-certificates") : nil
    }

    package func demand(for kind: LoginKind) -> LoginDemand? {
        let taking = lenders(of: kind)
        guard !taking.isEmpty else { return nil }
        return kind != .certificate && taking.allSatisfy(\.requiresCertificate)
            ? .withCertificate : .alone
    }

    /// The first listener that accepts the login decides.
    package func logIn(
        _ kind: LoginKind,
        _ credential: [UInt8],
        certificate: (any PresentedChain)?
    ) async -> ApplicationLogin {
        var (user, reasons): (String?, [String]) = (nil, [])
        for lender in lenders(of: kind) {
            var result = ApplicationLogin.accepted(.anonymous)
            if kind == .certificate || lender.requiresCertificate {
                result = await verify(certificate, by: lender)
            }
            if case .accepted = result {
                // A node has one provider of tokens, so no other listener would decide otherwise.
                if kind == .token { return await logIn(token: credential) }
                if kind == .ticket { result = await logIn(ticket: credential, on: lender.settings) }
            }
            guard case .rejected(let name, let reason) = result else { return result }
            (user, reasons) = (name ?? user, reasons + [reason])
        }
        return .rejected(user: user, reason: reasons.joined(separator: "; "))
    }

    private func lenders(of kind: LoginKind) -> [Lender] {
        lenders.filter {
            switch kind {
            case .password:
                lendsPasswords && $0.requiresCertificate && $0.settings.offersStoredPasswords
            case .token: $0.settings.takesTokens
            case .ticket: authenticator?.tickets.offersTickets($0.settings) == true
            case .certificate: $0.mapper != nil
            }
        }
    }

    private func logIn(token: [UInt8]) async -> ApplicationLogin {
        switch await authenticator?.tokens?.validate(token)
            ?? .invalid(reason: "no listener takes tokens")
        {
        case .valid(let claims):
            .accepted(claims.principal, groups: claims.groups ?? [], expiresAt: claims.expiresAt)
        case .invalid(let reason): .rejected(user: nil, reason: reason)
        case .unavailable(let reason): .unavailable(reason: reason)
        }
    }

    private func logIn(ticket: [UInt8], on listener: ListenerSettings) async -> ApplicationLogin {
        switch await authenticator?.tickets.negotiate(ticket, on: listener) {
        case .authenticated(let user, let reply, _, _, _)?:
            .accepted(Principal(user: user), reply: reply)
        case .failed(let failure)?: .rejected(user: failure.user, reason: failure.reason)
        case .unavailable(let reason)?: .unavailable(reason: reason)
        case .challenge?, nil: .rejected(user: nil, reason: "the listener takes no tickets")
        }
    }

    /// On SASL_SSL the principal is anonymous.
    private func verify(_ chain: (any PresentedChain)?, by lender: Lender) async -> ApplicationLogin
    {
        guard let chain, let worker, let tls = lender.settings.tlsAcceptor else {
            return .rejected(
                user: nil,
                reason: "listener \(lender.settings.name) requires a certificate"
            )
        }
        return await worker.run {
            do throws(TLSRefusal) {
                let subject = try tls.verifiedSubject(of: chain)
                guard let mapper = lender.mapper else { return .accepted(.anonymous) }
                return mapper.principal(for: subject).map { .accepted($0) }
                    ?? .rejected(user: subject, reason: PrincipalMapper.noName)
            } catch {
                switch error {
                case .certificate(let reason), .handshake(let reason):
                    return .rejected(user: nil, reason: reason)
                case .closed: return .rejected(user: nil, reason: "the certificate cannot be read")
                }
            }
        }
    }
}
