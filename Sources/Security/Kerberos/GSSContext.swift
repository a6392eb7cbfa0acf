import CKerberos
import Platform
import Security

/// One side of one authentication, and its session key.
final class GSSContext: @unchecked Sendable {
    // Unchecked: an exchange makes one call at a time.
    private static let otherMechanism =
        "the message is no Kerberos token; the client must not use NTLM, nor SPNEGO except in HTTP"
    private static let malformed = "the ticket is malformed, or cut short"
    /// The library reports a request that it cannot decode as a failure without details.
    private static let faultsOfTickets = [
        GSSLibrary.defectiveToken: malformed, GSSLibrary.failure: malformed,
        GSSLibrary.badMechanism: otherMechanism, GSSLibrary.noCredential: otherMechanism,
    ]

    private let library: GSSLibrary
    private let worker: Worker
    private var handle: gss_ctx_id_t?
    /// A client's, from its first token on.
    private var parties: (tickets: GSSCredential, server: GSSName)?

    init(_ library: GSSLibrary, worker: Worker) {
        self.library = library
        self.worker = worker
    }

    deinit {
        var minor: OM_uint32 = 0
        if handle != nil { _ = library.calls.gss_delete_sec_context(&minor, &handle, nil) }
    }

    /// Runs calls of this context on the worker.
    func run<Value: Sendable>(
        _ body: @escaping @Sendable (GSSContext) throws(KerberosError) -> Value
    ) async throws(KerberosError) -> Value {
        try await worker.run { Result { () throws(KerberosError) in try body(self) } }.get()
    }

    /// Checks a client's ticket; the reply is empty unless the client asks for one.
    func accept(
        _ token: [UInt8],
        with keys: GSSCredential
    ) throws(KerberosError) -> (client: String, reply: [UInt8]) {
        var (name, reply): (gss_name_t?, gss_buffer_desc) = (nil, gss_buffer_desc())
        defer { _ = library.take(&reply) }
        try library.check(meanings: Self.faultsOfTickets) { minor in
            token.withBuffer {
                library.calls.gss_accept_sec_context(
                    &minor,
                    &handle,
                    keys.handle,
                    $0,
                    nil,
                    &name,
                    nil,
                    &reply,
                    nil,
                    nil,
                    nil
                )
            }
        }
        return (try GSSName(name, of: library).text(), library.take(&reply))
    }

    /// Makes the first token.
    func initiate(with tickets: GSSCredential, to server: GSSName) throws(KerberosError) -> [UInt8]
    {
        parties = (tickets, server)
        return try confirm([])
    }

    /// Checks the server's reply, which must prove that it has the key.
    func confirm(_ reply: [UInt8]) throws(KerberosError) -> [UInt8] {
        let flags = OM_uint32(GSS_C_MUTUAL_FLAG | GSS_C_SEQUENCE_FLAG | GSS_C_INTEG_FLAG)
        var token = gss_buffer_desc()
        defer { _ = library.take(&token) }
        try library.check(allowing: handle == nil ? GSSLibrary.continueNeeded : 0) { minor in
            reply.withBuffer {
                library.calls.gss_init_sec_context(
                    &minor,
                    parties?.tickets.handle,
                    &handle,
                    parties?.server.handle,
                    library.calls.mechanism,
                    flags,
                    0,
                    nil,
                    $0,
                    nil,
                    &token,
                    nil,
                    nil
                )
            }
        }
        return library.take(&token)
    }

    /// Signs a message with the session key.
    func wrap(_ message: [UInt8]) throws(KerberosError) -> [UInt8] {
        var token = gss_buffer_desc()
        try library.check { minor in
            message.withBuffer { library.calls.gss_wrap(&minor, handle, 0, 0, $0, nil, &token) }
        }
        return library.take(&token)
    }

    func unwrap(_ token: [UInt8]) throws(KerberosError) -> [UInt8] {
        var message = gss_buffer_desc()
        defer { _ = library.take(&message) }
        try library.check { minor in
            token.withBuffer { library.calls.gss_unwrap(&minor, handle, $0, &message, nil, nil) }
        }
        return library.take(&message)
    }
}

/// The signed message with which each side ends the exchange (RFC 4752, section 3.3).
///
/// It has a bit per security layer, a buffer size of three bytes, and from a client an authorization
/// id. Kafka uses no layer, and ignores the id.
enum SecurityLayer {
    static let none: [UInt8] = [1, 0, 0, 0]

    static func requireNone(in message: [UInt8]) throws(KerberosError) {
        guard message.count >= none.count, message[0] & none[0] != 0 else {
            throw KerberosError("the peer requires a SASL security layer; use TLS instead")
        }
    }
}
