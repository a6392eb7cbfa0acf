import Authentication
import ClusterMetadata
import NodeCore
import Security

/// Decides which listeners offer GSSAPI, and whether Java's realm counts on them.
///
/// Releases before 0.6.0 ignored Kafka's default mechanism and that realm. Both let further
/// principals log in, so they apply only in a cluster that began with a later release.
package struct TicketListeners: Sendable {
    /// By listener, for each that names GSSAPI, or has a keytab and names no mechanisms.
    package typealias Acceptors = [String: Result<any TicketAcceptor, KerberosError>]

    private static let olderCluster = "the cluster is not known to have begun at feature level 6"

    private let listeners: [ListenerSettings]
    private let acceptors: Acceptors
    private let published: PublishedImage

    private var followsKafka: Bool { published.read { $0.beganAtLevel6 } }

    /// Fails if a listener has to offer GSSAPI and cannot; the metadata must be current.
    package init(
        _ listeners: [ListenerSettings],
        acceptors: Acceptors,
        published: PublishedImage
    ) throws(KerberosError) {
        self.listeners = listeners
        self.acceptors = acceptors
        self.published = published
        for listener in listeners where offersTickets(listener) {
            guard case .failure(let error)? = acceptors[listener.name] else { continue }
            throw KerberosError(
                "GSSAPI on listener \(listener.name): \(error); to run without Kerberos, set"
                    + " sasl.enabled.mechanisms"
            )
        }
    }

    /// Whether the node checks any tickets.
    package var isInUse: Bool {
        listeners.contains { acceptors[$0.name] != nil && offersTickets($0) }
    }

    /// Warns of the settings that a new cluster would follow, and this one does not.
    package var conditions: [NodeCondition] {
        guard !acceptors.isEmpty, !followsKafka else { return [] }
        return listeners.compactMap(ignoredSetting).map {
            NodeCondition(severity: .warning, kind: "kerberos_ignored", message: $0)
        }
    }

    /// The mechanisms that the listener offers now.
    func mechanisms(of listener: ListenerSettings) -> [SaslMechanism] {
        let isAdded = !listener.takesTickets && offersTickets(listener)
        return listener.sasl.mechanisms + (isAdded ? [.gssapi] : [])
    }

    /// `nil` where the listener takes no tickets.
    func exchange(on listener: ListenerSettings) -> (any SaslExchange)? {
        guard offersTickets(listener), case .success(let acceptor)? = acceptors[listener.name]
        else { return nil }
        return acceptor.makeExchange(usesJavaRealm: followsKafka)
    }

    /// Checks the token of an HTTP request; `nil` where the listener takes no tickets.
    func negotiate(_ token: [UInt8], on listener: ListenerSettings) async -> SaslStep? {
        guard offersTickets(listener), case .success(let acceptor)? = acceptors[listener.name]
        else { return nil }
        return await acceptor.negotiate(token, usesJavaRealm: followsKafka)
    }

    func offersTickets(_ listener: ListenerSettings) -> Bool {
        listener.takesTickets || (acceptors[listener.name] != nil && followsKafka)
    }

    private func ignoredSetting(of listener: ListenerSettings) -> String? {
        guard let made = acceptors[listener.name] else { return nil }
        guard listener.takesTickets else {
            return "listener \(listener.name) has a keytab but offers no GSSAPI, because"
                + " \(Self.olderCluster); set sasl.enabled.mechanisms, with or without GSSAPI"
        }
        guard case .success(let acceptor) = made, let realm = acceptor.javaRealm else { return nil }
        return "listener \(listener.name) ignores java.security.krb5.realm, because"
            + " \(Self.olderCluster); set default_realm = \(realm) in krb5.conf, or remove the"
            + " property"
    }
}
