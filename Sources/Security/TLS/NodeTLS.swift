package import Bytes
package import Platform
package import Raft
import RaftTransport
package import Security
import Synchronization

/// Mutual TLS between the nodes of a cluster.
///
/// A node is authenticated if a trusted authority signed its certificate, and a subject alternative
/// name (DNS or IP) is the node's configured host. For a dialed node that is the host that was
/// dialed, and for a caller the host of the node that its hello names. Nodes that share a host
/// share an identity.
package final class NodeTLS: HostCheckingStage {
    let store: CredentialStore
    private let export: PEMExport
    private let hosts: Mutex<[ReplicaID: String]>

    /// Reads the files synchronously; `worker` detects later changes.
    ///
    /// The stores of a listener may be replaced by others, in any format.
    package init(
        _ stores: KeyStoreOptions,
        hosts: [ReplicaID: String],
        checking check: NodeCertificateCheck,
        fileSystem: FileSystem,
        worker: Worker,
        clock: any Clock
    ) throws(TLSError) {
        store = try CredentialStore(.node(stores, check), fileSystem, worker: worker, clock: clock)
        export = try PEMExport(store)
        self.hosts = Mutex(hosts)
    }

    /// The same credentials for gRPC.
    package var pemFiles: CredentialFiles { export.files }

    /// Replaces the hosts at which the nodes are reached.
    package func setHosts(_ hosts: [ReplicaID: String]) { self.hosts.withLock { $0 = hosts } }

    /// The earliest expiry in this node's chain, in seconds since 1970; rereads the files
    /// synchronously.
    package var validUntil: Int64 { store.reread().validUntil }

    package var status: CertificateStatus { store.status }

    /// This node's chain, without its key, and its authorities, as PEM; rereads the files synchronously.
    package var certificates: (chain: ByteSlice, authorities: ByteSlice) {
        let current = store.reread()
        return (
            ByteSlice(current.chain.flatMap(\.pem)), ByteSlice(current.authorities.flatMap(\.pem))
        )
    }

    /// Why peers might refuse the certificate that this object began with.
    package var initialDoubts: [String] { store.initialDoubts }

    package func dialed(_ socket: Socket, to peer: ReplicaID) async throws -> Socket {
        let secured = try await secure(socket, .client)
        do {
            try check(secured, isOf: peer)
        } catch {
            secured.close()
            throw error
        }
        return secured
    }

    package func dialed(_ socket: Socket, toHost host: String) async throws -> Socket {
        let secured = try await secure(socket, .client)
        guard isOf(secured, host: host) else {
            let presented = secured.certificate?.hosts ?? []
            secured.close()
            throw TLSError.wrongName(node: "at \(host)", expected: host, presented: presented)
        }
        return secured
    }

    package func isOf(_ socket: Socket, host: String) -> Bool {
        (socket as? TLSSocket)?.certificate?.isOf(host) ?? false
    }

    /// Whether the certificate, PEM and already verified, names the host.
    package static func isOf(certificate pem: ByteSlice?, host: String) -> Bool {
        pem.flatMap { Certificate(pem: $0) }?.isOf(host) ?? false
    }

    /// Whether the certificate, PEM and already verified, is that of some node.
    package func isOfNode(certificate pem: ByteSlice?) -> Bool {
        guard let certificate = pem.flatMap({ Certificate(pem: $0) }) else { return false }
        return hosts.withLock { $0 }.values.contains { certificate.isOf($0) }
    }

    package func accepted(_ socket: Socket) async throws -> Socket {
        try await secure(socket, .server)
    }

    package func check(_ socket: Socket, isOf peer: ReplicaID) throws {
        guard let socket = socket as? TLSSocket else {
            preconditionFailure("a socket that this stage did not make")
        }
        try check(socket.certificate, peer)
    }

    /// Throws unless the certificate, PEM and already verified, is that of `peer`.
    package func check(certificate pem: ByteSlice?, isOf peer: ReplicaID) throws {
        try check(pem.flatMap { Certificate(pem: $0) }, peer)
    }

    private func check(_ certificate: Certificate?, _ peer: ReplicaID) throws(TLSError) {
        guard let host = hosts.withLock({ $0[peer] }) else { throw .unknownNode("\(peer)") }
        guard let certificate else { throw .noCertificate }
        guard certificate.isOf(host) else {
            throw .wrongName(node: "\(peer)", expected: host, presented: certificate.hosts)
        }
    }

    private func secure(_ socket: Socket, _ side: TLSSocket.Side) async throws -> TLSSocket {
        let secured = try TLSSocket(socket, side, await store.current(), fileReader: store.worker)
        do {
            try await secured.handshake()
        } catch .ended {
            // A peer that only connects and disconnects has sent no invalid input.
            throw NetworkError.closed
        } catch .network(let error) {
            throw error
        } catch {
            if case .untrusted = error { await secured.drain() }
            throw error
        }
        return secured
    }
}
