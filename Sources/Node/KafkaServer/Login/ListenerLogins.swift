import Admin
import Authentication
import KafkaMessages
import Platform
import PrincipalMapping
import Security

/// Authenticates an HTTP client exactly when one of the given Kafka listeners would, and as the
/// same principal.
package struct ListenerLogins: ApplicationLogins {
    /// A subject is mapped only by the rules of a listener that trusts its certificate.
    private struct Verifier: Sendable {
        let tls: any TLSAcceptor
        /// `nil` on SASL_SSL.
        let mapper: PrincipalMapper?
    }

    private let tokens: (any TokenValidator)?
    /// The listeners that authenticate clients by certificate, in their configured order.
    private let ofCertificates: [Verifier]
    /// The listeners that require a certificate with a token; empty if any listener accepts tokens
    /// without one.
    private let ofTokens: [Verifier]
    /// `nil` where no certificate is verified.
    private let worker: Worker?

    /// The listeners for which clients must be asked for a certificate.
    package var verifiers: [any TLSAcceptor] { (ofCertificates + ofTokens).map(\.tls) }
    package var takesTokens: Bool { tokens != nil }
    package var tokensNeedCertificate: Bool { !ofTokens.isEmpty }
    package var takesCertificates: Bool { !ofCertificates.isEmpty }

    package init(
        _ listeners: [ListenerSettings],
        tokens: (any TokenValidator)?,
        on platform: any HostPlatform
    ) throws {
        ofCertificates = try listeners.filter(\.takesCertificates).compactMap { listener in
            guard let tls = listener.tlsAcceptor, let rules = listener.tls?.principalMappingRules
            else { return nil }
            return Verifier(tls: tls, mapper: try PrincipalMapper(rules: rules))
        }
        let oauth = listeners.filter(\.takesTokens)
        let needsCertificate = oauth.allSatisfy { $0.tls?.clientAuthentication == .required }
        ofTokens =
            needsCertificate
            ? oauth.compactMap(\.tlsAcceptor).map { Verifier(tls: $0, mapper: nil) } : []
        self.tokens = needsCertificate && ofTokens.isEmpty ? nil : tokens
        worker =
            ofCertificates.isEmpty && ofTokens.isEmpty
            ? nil : platform.makeWorker(name: "registry-certificates")
    }

    package func logIn(token: [UInt8], certificate: (any PresentedChain)?) async -> ApplicationLogin
    {
        if tokensNeedCertificate {
            guard let certificate else {
                return .rejected(user: nil, reason: "the token's listener requires a certificate")
            }
            let result = await verify(certificate, by: ofTokens)
            guard case .accepted = result else { return result }
        }
        return
            switch await tokens?.validate(token) ?? .invalid(reason: "no listener takes tokens")
        {
        case .valid(let subject, _): .accepted(Principal(user: String(wireBytes: subject.utf8)))
        case .invalid(let reason): .rejected(user: nil, reason: reason)
        case .unavailable(let reason): .unavailable(reason: reason)
        }
    }

    package func logIn(certificate: any PresentedChain) async -> ApplicationLogin {
        await verify(certificate, by: ofCertificates)
    }

    /// The first listener that accepts the certificate decides; on SASL_SSL the principal is
    /// anonymous.
    private func verify(
        _ chain: any PresentedChain,
        by verifiers: [Verifier]
    ) async -> ApplicationLogin {
        guard let worker else { return .rejected(user: nil, reason: "no listener takes it") }
        return await worker.run {
            var subject: String?
            var reasons: [String] = []
            for verifier in verifiers {
                do throws(TLSRefusal) {
                    let verified = try verifier.tls.verifiedSubject(of: chain)
                    guard let mapper = verifier.mapper else { return .accepted(.anonymous) }
                    if let principal = mapper.principal(for: verified) {
                        return .accepted(principal)
                    }
                    subject = verified
                    reasons.append(PrincipalMapper.noName)
                } catch {
                    switch error {
                    case .certificate(let reason), .handshake(let reason): reasons.append(reason)
                    case .closed: break
                    }
                }
            }
            return .rejected(user: subject, reason: reasons.joined(separator: "; "))
        }
    }
}
