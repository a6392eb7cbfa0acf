import Authentication
import Configuration
import Kerberos
import NodeCore
import Platform
import Security

/// Makes the acceptors of Kerberos tickets that a configuration names.
enum TicketAcceptors {
    /// By listener; without one that offers GSSAPI, no worker is made and no library loaded.
    static func make(
        _ configuration: ServerConfiguration,
        worker makeWorker: @autoclosure () -> Worker
    ) throws(ConfigurationError) -> [String: any TicketAcceptor] {
        let listeners = try configuration.kerberosListeners()
        guard !listeners.isEmpty else { return [:] }
        let worker = makeWorker()
        var acceptors: [String: any TicketAcceptor] = [:]
        for listener in listeners {
            do {
                acceptors[listener.name] = try KerberosAcceptor(
                    listener.identity,
                    rules: listener.rules,
                    replayCache: configuration.dataDirectory + "/"
                        + DirectoryLayout.replayCacheName,
                    worker: worker
                )
            } catch {
                throw ConfigurationError("GSSAPI on listener \(listener.name): \(error)")
            }
        }
        return acceptors
    }
}
