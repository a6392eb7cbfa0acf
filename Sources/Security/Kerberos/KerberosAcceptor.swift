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
        replayCache: String,
        worker: Worker
    ) throws(KerberosError) {
        library = try GSSLibrary.load()
        self.identity = identity
        self.rules = rules
        self.replayCache = replayCache
        self.worker = worker
        _ = try keys()
    }

    package func makeExchange() -> any SaslExchange {
        KerberosServer(acceptor: self, context: GSSContext(library, worker: worker))
    }

    fileprivate func keys() throws(KerberosError) -> GSSCredential {
        do throws(KerberosError) {
            let name: GSSName? =
                switch identity.principal {
                case "*": nil
                case let principal?: try GSSName(principal: principal, of: library)
                case nil: try GSSName(service: identity.service, host: nil, of: library)
                }
            let store: KeyValuePairs = [
                "keytab": identity.keytab, "rcache": "file2:" + replayCache,
            ]
            return try GSSCredential(name, usage: GSS_C_ACCEPT, store: store, of: library)
        } catch {
            throw KerberosError(
                "the node's keys cannot be read: \(error); check keyTab and principal in the JAAS"
                    + " configuration",
                isLocal: true
            )
        }
    }

    fileprivate func user(of principal: String) throws(UnmappedPrincipal) -> String {
        // A host without krb5.conf has only the realm of its service.
        let realm = library.defaultRealm() ?? identity.principal.flatMap { KerberosName($0)?.realm }
        return String(wireBytes: try rules.user(of: principal, defaultRealm: realm).utf8)
    }
}

/// The server's side of GSSAPI (RFC 4752).
private struct KerberosServer: SaslExchange {
    private enum State {
        case awaitingTicket
        /// The client confirms the reply to its ticket with an empty message.
        case awaitingConfirmation(user: String)
        case awaitingLayer(user: String)
        case ended
    }

    private let acceptor: KerberosAcceptor
    private let context: GSSContext
    private var state = State.awaitingTicket

    init(acceptor: KerberosAcceptor, context: GSSContext) {
        self.acceptor = acceptor
        self.context = context
    }

    mutating func respond(to message: [UInt8]) async -> SaslStep {
        let (current, acceptor) = (state, acceptor)
        do {
            let (step, next) = try await context.run { (context) throws(KerberosError) in
                try Self.advance(from: current, by: message, in: context, of: acceptor)
            }
            state = next
            return step
        } catch {
            state = .ended
            if error.isLocal { return .unavailable(reason: error.description) }
            return .failed(SaslFailure(reason: error.description))
        }
    }

    private static func advance(
        from state: State,
        by message: [UInt8],
        in context: GSSContext,
        of acceptor: KerberosAcceptor
    ) throws(KerberosError) -> (SaslStep, State) {
        switch state {
        case .awaitingTicket:
            let (principal, reply) = try context.accept(message, with: acceptor.keys())
            let user: String
            do {
                user = try acceptor.user(of: principal)
            } catch {
                let name = String(wireBytes: principal.utf8)
                return (.failed(SaslFailure(user: name, reason: error.description)), .ended)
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
