import Authentication
import CKerberos
import Platform
import Security

/// The client's side of GSSAPI (RFC 4752), with a keytab or with the tickets of `kinit`.
///
/// With a keytab, the library keeps the tickets in memory, and replaces them half-way to their expiry.
package final class KerberosInitiator: TicketSource {
    private let library: GSSLibrary
    private let identity: KerberosIdentity
    private let worker: Worker
    /// The library shares a cache among all who use its name; `nil` without a keytab.
    private let memoryCache: String?

    package init(_ identity: KerberosIdentity, worker: Worker) throws(KerberosError) {
        library = try GSSLibrary.load()
        self.identity = identity
        self.worker = worker
        memoryCache = identity.keytab.map { "MEMORY:\(identity.principal ?? "") \($0)" }
    }

    package func logIn<Failure>(
        at host: String,
        failure: (KerberosError) -> Failure,
        send: ([UInt8]) async throws(Failure) -> [UInt8]
    ) async throws(Failure) {
        let context = GSSContext(library, worker: worker)
        func run(
            _ body: @escaping @Sendable (GSSContext) throws(KerberosError) -> [UInt8]
        ) async throws(Failure) -> [UInt8] {
            do { return try await context.run(body) } catch { throw failure(error) }
        }
        let ticket = try await run { [self] (context) throws(KerberosError) in
            try initiate(context, at: host)
        }
        let reply = try await send(ticket)
        let offer = try await send(
            run { (context) throws(KerberosError) in try context.confirm(reply) }
        )
        let choice = try await run { (context) throws(KerberosError) in
            try SecurityLayer.requireNone(in: context.unwrap(offer))
            return try context.wrap(SecurityLayer.none)
        }
        _ = try await send(choice)
    }

    package func token(for host: String) async throws(KerberosError) -> [UInt8] {
        try await GSSContext(library, worker: worker).run {
            [self] (context) throws(KerberosError) in
            try initiate(context, at: host)
        }
    }

    package func discardTickets() {
        guard let memoryCache else { return }
        worker.execute { [library] in library.destroyCache(named: memoryCache) }
    }

    private func initiate(_ context: GSSContext, at host: String) throws(KerberosError) -> [UInt8] {
        let server = try GSSName(service: identity.service, host: host, of: library)
        return try context.initiate(with: tickets(), to: server)
    }

    private func tickets() throws(KerberosError) -> GSSCredential {
        do throws(KerberosError) {
            return try GSSCredential(
                try identity.principal.map { (name) throws(KerberosError) in
                    try GSSName(principal: name, of: library)
                },
                usage: GSS_C_INITIATE,
                store: [
                    "client_keytab": identity.keytab, "ccache": memoryCache ?? identity.ticketCache,
                ],
                of: library
            )
        } catch {
            let remedy = identity.keytab.map { "check the principal and the keytab \($0)" }
            throw KerberosError("\(error); \(remedy ?? "run kinit, or name a keytab")")
        }
    }
}
