import Bytes
import COpenSSL
package import Platform
package import Security

/// TLS for a client: version 1.2 or 1.3, with the server's chain and host name verified.
package final class ClientTLS: Sendable {
    package struct Settings: Sendable {
        /// Without authorities, the system's are trusted.
        package var stores = KeyStoreOptions()
        package var cipherSuites = CipherSuite.allCases
        package var verifiesHost = true

        package init() {}
    }

    private let credentials: Credentials
    private let worker: Worker
    private let verifiesHost: Bool

    /// Reads the files synchronously; `worker` reads the file regions that connections send.
    package init(_ settings: Settings, fileSystem: FileSystem, worker: Worker) throws(TLSError) {
        let role = TLSRole.client(settings)
        credentials = try Credentials(Credentials.Contents(role, fileSystem), role)
        self.worker = worker
        verifiesHost = settings.verifiesHost
        if role.authority == nil, SSL_CTX_set_default_verify_paths(credentials.context) != 1 {
            throw .unusable(file: "the system's trust store", reason: ErrorQueue.take().text)
        }
    }

    /// The client's chain and key as PEM, for libcurl; `nil` if it has no certificate.
    package func identityFile() throws(TLSError) -> MemoryFile? {
        guard let identity = credentials.identity else { return nil }
        return try MemoryFile(identity.pem)
    }

    /// The trusted authorities as PEM, for libcurl; `nil` if they are the system's.
    package func authorityFile() throws(TLSError) -> MemoryFile? {
        credentials.authorities.isEmpty
            ? nil : try MemoryFile(credentials.authorities.flatMap(\.pem))
    }

    /// Performs the handshake; closing `socket` aborts it.
    ///
    /// After an error, the caller must close the socket.
    package func secure(_ socket: Socket, host: String) async throws(TLSError) -> Socket {
        let secured = try TLSSocket(socket, .client, credentials, fileReader: worker)
        // Proxies route by the server name indication, which never holds an address (RFC 6066).
        if !Certificate.isAddress(host) {
            var name = Array(host.utf8CString)
            let type = Int(TLSEXT_NAMETYPE_host_name)
            guard SSL_ctrl(secured.ssl, SSL_CTRL_SET_TLSEXT_HOSTNAME, type, &name) == 1 else {
                throw .handshake(reason: ErrorQueue.take().text)
            }
        }
        try await secured.handshake()
        guard let certificate = secured.certificate else { throw .noCertificate }
        guard !verifiesHost || certificate.isOf(host) else {
            throw .wrongName(node: host, expected: host, presented: certificate.hosts)
        }
        return secured
    }
}
