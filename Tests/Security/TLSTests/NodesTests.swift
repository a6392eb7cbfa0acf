import Bytes
import Foundation
import Platform
import Raft
import RaftRuntime
import RaftTransport
import Synchronization
import TestSupport
import Testing

@testable import TLS

@Suite(.timeLimit(.minutes(5))) struct `Nodes over TLS` {
    let authority: CertificateAuthority

    init() throws { authority = try CertificateAuthority() }

    @Test func `three nodes talk to each other`() async throws {
        let nodes = try await (1...3).asyncMap { number in
            try await SecureNode(number, try authority.issue("node\(number)"))
        }
        let addresses = Dictionary(uniqueKeysWithValues: nodes.map { ($0.id, $0.address) })
        for node in nodes { node.transport.setPeers(addresses) }
        // A frame sent before the connection exists may be dropped, so repeat it until it arrives.
        while !nodes.allSatisfy({ $0.received.count == 2 }) {
            for from in nodes {
                for to in nodes where to !== from {
                    from.transport.send(SecureNode.heartbeat, to: to.id)
                }
            }
            try await Machine.on {}
        }
        for node in nodes { await node.transport.stop() }
    }

    @Test func `a node that claims another's id is not accepted`() async throws {
        let hosts: [UInt64: String] = [1: "one.example", 2: "127.0.0.1", 3: "127.0.0.1"]
        let two = try await SecureNode(2, try authority.issue("two"), hosts: hosts)
        // Signed by the authority, but not of the host where node 1 is.
        let impostor = try await SecureNode(1, try authority.issue("three"), hosts: hosts)
        impostor.transport.setPeers([two.id: two.address])
        let line = "raft_transport_malformed_frames_total"
        while two.value(line) == 0 && two.received.isEmpty {
            impostor.transport.send(SecureNode.heartbeat, to: two.id)
            try await Machine.on {}
        }
        #expect(two.received.isEmpty)
        await impostor.transport.stop()
        await two.transport.stop()
    }

    @Test func `who stops in the middle of a handshake is cut off`() async throws {
        let node = try await SecureNode(1, try authority.issue("node")) {
            $0.handshakeNanoseconds = .milliseconds(100)
        }
        let address = node.address
        try await Machine.on {
            let socket = try await Machine.loop.connect(address)
            // The header of a hello that never comes.
            try await socket.write(ByteRope(ByteSlice([0x16, 3, 1, 2, 0, 1])))
            _ = try? await socket.read(1)
            socket.close()
        }
        await node.transport.stop()
    }

    @Test(arguments: [
        ("-tls1_3", TLSError.noCertificate),
        ("-tls1_2", TLSError.handshake(reason: "unsupported protocol")),
    ])
    func `who shows no certificate, or speaks an older TLS, is refused`(
        version: String,
        refusal: TLSError
    ) async throws {
        let stage = try Machine.stage(try authority.issue("node"))
        try await Machine.on {
            let listener = try Machine.loop.listen(SocketAddress(host: "127.0.0.1", port: 0))
            defer { listener.close() }
            let process = Process()
            process.executableURL = URL(fileURLWithPath: "/usr/bin/openssl")
            process.arguments = [
                "s_client", "-connect", "\(listener.address)", version, "-quiet",
            ]
            process.standardInput = FileHandle.nullDevice
            process.standardOutput = FileHandle.nullDevice
            process.standardError = FileHandle.nullDevice
            try process.run()
            let socket = try Machine.loop.adopt(try await listener.accept())
            let end = await Result(catching: { try await stage.accepted(socket) })
            socket.close()
            expectEqual(end.failure, refusal, "\(end)")
        }
    }

    @Test func `a stream larger than the socket buffers arrives whole and in order`() async throws {
        let stage = try Machine.stage(try authority.issue("node"))
        try await Machine.on {
            let pair = try await Pair.connect(stage, stage)
            defer { pair.close() }
            let caller = try pair.caller.get()
            let called = try await pair.called.get()
            // Of a prime length, so that no piece ends where a TLS record does.
            let pieces = (0..<16).map { [UInt8](repeating: UInt8($0), count: 1_000_003) }
            let sent = pieces.flatMap { $0 }
            let writer = Task.immediate(executorPreference: Machine.loop) {
                for piece in pieces { try await caller.write(ByteRope(ByteSlice(piece))) }
            }
            let buffer = ByteStorage(capacity: 1 << 20)
            let space = UnsafeMutableRawBufferPointer(start: buffer.start, count: buffer.capacity)
            var received: [UInt8] = []
            while received.count < sent.count {
                let count = try await called.read(into: space)
                try #require(count > 0, "the stream ended after \(received.count) bytes")
                received.append(contentsOf: UnsafeRawBufferPointer(rebasing: space[..<count]))
            }
            try await writer.value
            withExtendedLifetime(buffer) {}
            let isSame = Data(received) == Data(sent)
            expectTrue(isSame)
        }
    }
}

/// A transport over TLS on loopback, and the peers that it received frames from.
final class SecureNode: Sendable {
    static let heartbeat = PeerFrame.heartbeat(
        NodeHeartbeat(sequence: 1, acknowledged: 0, incarnation: 1)
    )

    let id: ReplicaID
    let transport: FramedTransport
    let address: SocketAddress
    private let metrics: MetricsRegistry
    private let peers: Recorder

    private final class Recorder: RaftTransportDelegate {
        let peers = Mutex<Set<ReplicaID>>([])
        func received(_ frame: PeerFrame, from peer: ReplicaID) {
            peers.withLock { _ = $0.insert(peer) }
        }
        func peerIsUnreachable(_ peer: ReplicaID) {}
    }

    var received: Set<ReplicaID> { peers.peers.withLock { $0 } }

    init(
        _ number: Int,
        _ files: CredentialFiles,
        hosts: [UInt64: String] = [1: "127.0.0.1", 2: "127.0.0.1", 3: "127.0.0.1"],
        _ change: (inout FramedTransportConfiguration) -> Void = { _ in }
    ) async throws {
        id = ReplicaID(UInt64(number))
        metrics = MetricsRegistry()
        var configuration = FramedTransportConfiguration(
            identity: .init(cluster: "test", node: id, incarnation: 1),
            listenAddress: SocketAddress(host: "127.0.0.1", port: 0)
        )
        configuration.maxBackoffNanoseconds = .milliseconds(50)
        configuration.stage = try Machine.stage(files, hosts: hosts)
        change(&configuration)
        let transport = FramedTransport(
            configuration,
            loops: Machine.platform.loops,
            generator: Machine.platform.makeGenerator(),
            metrics: metrics
        )
        self.transport = transport
        let peers = Recorder()
        self.peers = peers
        address = try await Machine.on { try transport.start(delegate: peers) }
    }

    /// A counter without labels.
    func value(_ name: String) -> Int {
        for line in metrics.prometheusText().split(separator: "\n")
        where line.hasPrefix(name + " ") {
            return Int(line.dropFirst(name.count + 1)) ?? 0
        }
        return 0
    }
}

extension Sequence {
    func asyncMap<T>(_ body: (Element) async throws -> T) async rethrows -> [T] {
        var all: [T] = []
        for element in self { all.append(try await body(element)) }
        return all
    }
}
