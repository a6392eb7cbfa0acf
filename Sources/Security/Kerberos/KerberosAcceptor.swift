import Authentication
import CKerberos
import KafkaWire
import Platform
import PrincipalMapping
import Security

/// Checks the tickets of one listener's clients; it never contacts the KDC.
///
/// Each login reads the keytab, so new keys need no restart.
package final class KerberosAcceptor: TicketAcceptor {
    package let javaRealm: String?
    private let library: GSSLibrary
    private let identity: KerberosIdentity
    private let rules: KerberosRules
    private let replayCache: String
    private let worker: Worker

    /// Fails unless the keytab has a key of the service.
    ///
    /// The file `replayCache` keeps the logins of the last minutes, also across a restart.
    package init(
        _ identity: KerberosIdentity,
        rules: KerberosRules,
        javaRealm: String?,
        replayCache: String,
        worker: Worker
    ) throws(KerberosError) {
        let library = try GSSLibrary.load()
        self.library = library
        self.javaRealm = javaRealm == Self.realm(of: identity, library) ? nil : javaRealm
        self.identity = identity
        self.rules = rules
        self.replayCache = replayCache
        self.worker = worker
        _ = try keys()
    }

    package func makeExchange(usesJavaRealm: Bool) -> any SaslExchange {
        KerberosServer(
            acceptor: self,
            realm: usesJavaRealm ? javaRealm : nil,
            context: GSSContext(library, worker: worker)
        )
    }

    package func negotiate(_ token: [UInt8], usesJavaRealm: Bool) async -> SaslStep {
        let (principal, reply): (String, [UInt8])
        do {
            (principal, reply) = try await worker.run { [self] in
                Result { () throws(KerberosError) in try accept(negotiation: token) }
            }.get()
        } catch {
            return SaslStep(error)
        }
        return await worker.run { [self] in
            switch user(of: principal, realm: usesJavaRealm ? javaRealm : nil) {
            case .success(let user): .authenticated(user: user, message: reply, expiresAt: nil)
            case .failure(let failure): .failed(failure)
            }
        }
    }

    /// Browsers ask for a ticket of the service `HTTP`, whose keys may be in the same keytab.
    private func accept(negotiation token: [UInt8]) throws(KerberosError) -> (String, [UInt8]) {
        do {
            return try GSSContext(library, worker: worker).accept(token, with: keys(over: .http))
        } catch let own {
            guard own.kind == .lasting,
                let service = try? GSSName(service: "HTTP", host: nil, of: library),
                let keys = try? keys(of: service, in: identity.keytab, over: .http)
            else { throw own }
            do {
                return try GSSContext(library, worker: worker).accept(token, with: keys)
            } catch {
                guard error != own else { throw own }
                throw KerberosError("\(own); for the service HTTP: \(error)", kind: error.kind)
            }
        }
    }

    fileprivate func keys(
        over transport: GSSCredential.Transport = .sasl
    ) throws(KerberosError) -> GSSCredential {
        do throws(KerberosError) {
            switch identity.principal {
            case "*": return try keys(of: nil, in: identity.keytab, over: transport)
            case let principal?:
                let names = spellings(of: principal)
                let own = try PrincipalKeys(of: names, in: identity.keytab, library: library)
                // From then on, the credential keeps the copy alive.
                defer { withExtendedLifetime(own) {} }
                return try keys(of: nil, in: own.name, over: transport)
            case nil:
                let service = try GSSName(service: identity.service, host: nil, of: library)
                return try keys(of: service, in: identity.keytab, over: transport)
            }
        } catch {
            throw KerberosError(
                "the node's keys cannot be read: \(error); check keyTab and principal in the JAAS"
                    + " configuration",
                kind: .local
            )
        }
    }

    private func keys(
        of name: GSSName?,
        in keytab: String?,
        over transport: GSSCredential.Transport
    ) throws(KerberosError) -> GSSCredential {
        let store: KeyValuePairs = ["keytab": keytab, "rcache": "file2:" + replayCache]
        return try GSSCredential(
            name,
            usage: GSS_C_ACCEPT,
            store: store,
            over: transport,
            of: library
        )
    }

    /// A principal without a realm is of the library's default realm, or else of Java's.
    private func spellings(of principal: String) -> [String] {
        let name = principal.hasSuffix("@") ? String(principal.dropLast()) : principal
        guard let javaRealm, !name.contains("@") else { return [name] }
        return [name, "\(name)@\(javaRealm)"]
    }

    /// `realm` replaces the library's default realm.
    fileprivate func user(of principal: String, realm: String?) -> Result<String, SaslFailure> {
        let realm = realm ?? Self.realm(of: identity, library)
        do {
            return .success(
                String(wireBytes: try rules.user(of: principal, defaultRealm: realm).utf8)
            )
        } catch {
            let name = String(wireBytes: principal.utf8)
            return .failure(SaslFailure(user: name, reason: error.description))
        }
    }

    private static func realm(of identity: KerberosIdentity, _ library: GSSLibrary) -> String? {
        // A host without krb5.conf has only the realm of its service.
        library.defaultRealm() ?? identity.principal.flatMap { KerberosName($0)?.realm }
    }
}

extension SaslStep {
    fileprivate init(_ error: KerberosError) {
        self =
            switch error.kind {
            case .lasting: .failed(SaslFailure(reason: error.description))
            case .passing: .failed(.passing(reason: error.description))
            case .local: .unavailable(reason: error.description)
            }
    }
}

/// The server's side of GSSAPI (RFC 4752).
private struct KerberosServer: SaslExchange, Sendable {
    private enum State {
        case awaitingTicket
        /// The client confirms the reply to its ticket with an empty message.
        case awaitingConfirmation(user: String)
        case awaitingLayer(user: String)
        case ended
    }

    private let acceptor: KerberosAcceptor
    /// Replaces the library's default realm.
    private let realm: String?
    private let context: GSSContext
    private var state = State.awaitingTicket

    init(acceptor: KerberosAcceptor, realm: String?, context: GSSContext) {
        self.realm = realm
        self.acceptor = acceptor
        self.context = context
    }

    mutating func respond(to message: [UInt8]) async -> SaslStep {
        let server = self
        do {
            let (step, next) = try await context.run { (context) throws(KerberosError) in
                try server.advance(by: message, in: context)
            }
            state = next
            return step
        } catch {
            state = .ended
            return SaslStep(error)
        }
    }

    private func advance(
        by message: [UInt8],
        in context: GSSContext
    ) throws(KerberosError) -> (SaslStep, State) {
        switch state {
        case .awaitingTicket:
            let (principal, reply) = try context.accept(message, with: acceptor.keys())
            let user: String
            do {
                user = try acceptor.user(of: principal, realm: realm).get()
            } catch {
                return (.failed(error), .ended)
            }
            guard reply.isEmpty else {
                return (.challenge(reply), .awaitingConfirmation(user: user))
            }
            return (.challenge(try context.wrap(SecurityLayer.none)), .awaitingLayer(user: user))
        case .awaitingConfirmation(let user):
            guard message.isEmpty else { throw KerberosError("expected an empty message") }
            return (.challenge(try context.wrap(SecurityLayer.none)), .awaitingLayer(user: user))
        case .awaitingLayer(let user):
            try SecurityLayer.requireNone(in: context.unwrap(message))
            // As in Kafka, a session outlasts its ticket.
            return (.authenticated(user: user, message: [], expiresAt: nil), .ended)
        case .ended: throw KerberosError("a message after the end of the exchange")
        }
    }
}
