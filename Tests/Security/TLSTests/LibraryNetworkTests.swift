import Bytes
import Platform
import Raft
import RaftRuntime
import TLS
import TestSupport
import Testing

@Suite(.timeLimit(.minutes(5))) struct `The library's network with TLS` {
    private static let threads = RaftThreads()
    let authority: CertificateAuthority

    init() throws { authority = try CertificateAuthority() }

    private func open(_ node: UInt64, _ files: CredentialFiles) async throws -> RaftHost {
        let configuration = RaftHostConfiguration(
            cluster: "together",
            node: ReplicaID(node),
            directory: authority.path("host\(node)"),
            network: FramedTLSNetwork(
                listen: "127.0.0.1:0",
                certificateFile: files.certificate,
                keyFile: files.key,
                authorityFile: files.authority
            )
        )
        return try await RaftHost.open(configuration, on: Self.threads)
    }

    @Test func `two hosts elect a leader`() async throws {
        let files = try authority.issue("node")
        let hosts = [
            ReplicaID(1): try await open(1, files), ReplicaID(2): try await open(2, files),
        ]
        var groups: [RaftGroup<MemoryStateMachine>] = []
        for host in hosts.values {
            try host.setPeers(hosts.compactMapValues(\.address))
            groups.append(
                try await host.createGroup(1, voters: hosts.keys.sorted()) { MemoryStateMachine() }
            )
        }
        for group in groups { #expect(hosts.keys.contains(try await group.leader())) }
        for host in hosts.values { try await host.close() }
    }

    @Test func `a host with an unusable certificate does not open`() async throws {
        let files = try authority.issue("node", usage: "serverAuth")
        let error = await #expect(throws: RaftHostError.self) { try await open(1, files) }
        expectEqual(error?.description.contains("serverAuth,clientAuth"), true)
    }
}
