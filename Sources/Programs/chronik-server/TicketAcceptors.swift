import Authentication
import Configuration
import KafkaServer
import Kerberos
import NodeCore
import Platform
import Security

/// Makes the acceptors of Kerberos tickets that a configuration names.
enum TicketAcceptors {
    /// By listener; without one that may offer GSSAPI, no worker is made and no library loaded.
    ///
    /// A failure is thrown if the listener names GSSAPI, or with `requiresAll`. Any other is kept,
    /// because an older cluster must start despite leftovers from Kafka.
    static func make(
        _ configuration: ServerConfiguration,
        requiresAll: Bool = false,
        worker makeWorker: @autoclosure () -> Worker
    ) throws(ConfigurationError) -> TicketListeners.Acceptors {
        let listeners = configuration.listeners.filter(configuration.mayTakeTickets)
        guard !listeners.isEmpty else { return [:] }
        let worker = makeWorker()
        var acceptors: TicketListeners.Acceptors = [:]
        for listener in listeners {
            do {
                let acceptor = try Self.acceptor(
                    of: listener.name,
                    in: configuration,
                    worker: worker
                )
                acceptors[listener.name] = .success(acceptor)
            } catch {
                guard !listener.takesTickets, !requiresAll else {
                    throw ConfigurationError("GSSAPI on listener \(listener.name): \(error)")
                }
                acceptors[listener.name] = .failure(error)
            }
        }
        return acceptors
    }

    private static func acceptor(
        of name: String,
        in configuration: ServerConfiguration,
        worker: Worker
    ) throws(KerberosError) -> any TicketAcceptor {
        let listener: KerberosListener
        do {
            listener = try KerberosListener(name, of: configuration)
        } catch {
            throw KerberosError(error.message)
        }
        return try KerberosAcceptor(
            listener.identity,
            rules: listener.rules,
            javaRealm: JavaOptions.kerberosRealm(in: ProcessEnvironment.variables()),
            replayCache: configuration.dataDirectory + "/" + DirectoryLayout.replayCacheName,
            worker: worker
        )
    }
}
