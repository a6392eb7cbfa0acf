import Bytes
package import Platform
package import Security

/// TLS for the clients of one listener, from files that are read again every second.
package final class ServerTLS: TLSAcceptor {
    /// How long a refused client has to read its alert.
    private static let lingerNanoseconds = Int64.seconds(1)

    let store: CredentialStore
    private let timeoutMilliseconds: Milliseconds
    private let verifiers: [CredentialStore]

    /// Reads and checks the files synchronously.
    ///
    /// `worker` rereads them later, and reads the file regions that connections send. With
    /// `verifiers`, clients are asked for a certificate that those listeners accept, and the caller
    /// must have the listeners verify it.
    package init(
        _ settings: ListenerTLSSettings,
        verifiers: [ServerTLS] = [],
        fileSystem: FileSystem,
        worker: Worker,
        clock: any Clock
    ) throws(TLSError) {
        store = try CredentialStore(.listener(settings), fileSystem, worker: worker, clock: clock)
        timeoutMilliseconds = settings.handshakeTimeoutMilliseconds
        self.verifiers = verifiers.map(\.store)
    }

    package var certificateExpiry: Int64 { store.latest.validUntil }

    package var status: CertificateStatus { store.status }

    /// Warns if clients that verify host names will refuse the certificate at `host`.
    ///
    /// It is no error, since many deployments turn that verification off.
    package func warnUnlessCertificateNames(_ host: String, listener: String) {
        let own = store.latest.chain[0]
        guard !own.isOf(host) else { return }
        CredentialStore.log.warning(
            "the certificate does not name the advertised host, so clients that verify host names "
                + "refuse it; add the host as a subject alternative name",
            ["listener": listener, "host": host, "names": own.hosts.joined(separator: ",")]
        )
    }

    package func accept(
        _ socket: Socket,
        on loop: EventLoop
    ) async throws(TLSRefusal) -> TLSConnection {
        var hasTimedOut = false
        let deadline = loop.schedule(in: timeoutMilliseconds.inNanoseconds) {
            hasTimedOut = true
            socket.close()
        }
        defer { deadline.cancel() }
        do {
            return try await handshake(socket, on: loop)
        } catch {
            guard error == .closed, hasTimedOut else { throw error }
            throw .handshake(
                "no TLS handshake within \(timeoutMilliseconds) ms (ssl.handshake.timeout.ms)"
            )
        }
    }

    private func handshake(
        _ socket: Socket,
        on loop: EventLoop
    ) async throws(TLSRefusal) -> TLSConnection {
        let hello = try await FirstRecord.read(from: socket)
        let secured: TLSSocket
        do {
            secured = try TLSSocket(
                socket,
                .listener(loop),
                store.latest,
                fileReader: store.worker,
                received: hello
            )
        } catch {
            throw TLSRefusal(error)
        }
        if !verifiers.isEmpty {
            ClientChain.request(on: secured.ssl, naming: verifiers.flatMap(\.latest.authorities))
        }
        do {
            try await secured.handshake()
        } catch {
            let linger = loop.schedule(after: Self.lingerNanoseconds) { socket.close() }
            await secured.drain()
            linger.cancel()
            throw TLSRefusal(error)
        }
        guard verifiers.isEmpty, let certificate = secured.certificate else {
            let chain = ClientChain(presentedOn: secured)
            return TLSConnection(socket: secured, subject: nil, chain: chain)
        }
        return TLSConnection(socket: secured, subject: try Self.subject(of: certificate))
    }

    package func verifiedSubject(of chain: any PresentedChain) throws(TLSRefusal) -> String {
        guard let chain = chain as? ClientChain else { throw .certificate("it is of no handshake") }
        let certificate: Certificate
        do {
            certificate = try chain.verify(by: store.latest)
        } catch {
            throw TLSRefusal(error)
        }
        return try Self.subject(of: certificate)
    }

    private static func subject(of certificate: Certificate) throws(TLSRefusal) -> String {
        guard let subject = certificate.subject else {
            throw .certificate("the subject of the client's certificate is malformed")
        }
        return subject
    }
}

extension TLSRefusal {
    fileprivate init(_ error: TLSError) {
        switch error {
        case .ended, .network: self = .closed
        case .untrusted(let reason):
            self = .certificate("the client's certificate is not trusted: \(reason)")
        case .noCertificate:
            self = .certificate("the client has no certificate, and ssl.client.auth is required")
        case .handshake, .unusable, .wrongName, .unknownNode: self = .handshake("\(error)")
        }
    }
}
