import Bytes
import Platform
import Raft
import RaftRuntime
import Simulator
import TLS
import TestSupport
import Testing

@testable import RaftTransport

private let outgoing = "raft_transport_connections{direction=\"outgoing\"}"
private let incoming = "raft_transport_connections{direction=\"incoming\"}"
private let failures = "chronik_raft_secret_failures_total"

private func required(_ secrets: String...) -> SharedSecret {
    SharedSecret(secrets, isRequired: true)
}

private func optional(_ secrets: String...) -> SharedSecret {
    SharedSecret(secrets, isRequired: false)
}

extension Simulations {
    struct `A secret between nodes` {
        // The neighbouring steps from no secret to a required one, and on to a new one.
        @Test(
            arguments: [
                (nil, optional("old")), (optional("old"), optional("old")),
                (optional("old"), required("old")), (required("old"), required("old")),
                (required("old"), required("new", "old")),
                (required("old", "new"), required("new")),
            ] as [(SharedSecret?, SharedSecret)]
        )
        func `nodes one rolling restart apart reach each other`(
            _ before: SharedSecret?,
            _ after: SharedSecret
        ) {
            let wire = Wire(seed: 1)
            let one = wire.boot(1) { $0.secret = before }
            let two = wire.boot(2) { $0.secret = after }
            expectTrue(wire.run { one.count(outgoing) == 4 && two.count(outgoing) == 4 })
            let frame = Numbered.messages(1, bytes: 100_000)
            one.transport.send(frame, to: two.id)
            two.transport.send(frame, to: one.id)
            expectTrue(wire.run { [one, two].allSatisfy { !$0.recorder.seen.frames.isEmpty } })
            expectEqual(one.recorder.seen.frames(from: two.id), [frame])
            expectEqual(two.recorder.seen.frames(from: one.id), [frame])
            expectEqual(one.count(failures), 0)
            expectEqual(two.count(failures), 0)
        }

        @Test(
            arguments: [
                (nil, required("a")), (required("b"), required("a")),
                (optional("b"), optional("a")),
            ] as [(SharedSecret?, SharedSecret)]
        )
        func `without a common secret nothing passes in either direction`(
            _ first: SharedSecret?,
            _ second: SharedSecret
        ) {
            let wire = Wire(seed: 2)
            let one = wire.boot(1) { $0.secret = first }
            let two = wire.boot(2) { $0.secret = second }
            for number in 0..<50 {
                one.transport.send(Numbered.frame(number), to: two.id)
                two.transport.send(Numbered.frame(number), to: one.id)
                wire.run(milliseconds: 100)
            }
            for node in [one, two] {
                expectTrue(node.recorder.seen.frames.isEmpty)
                expectTrue(node.count(outgoing) == 0)
                expectTrue(node.count(failures) > 0)
                expectTrue(node.malformed() == 0)
            }
        }

        @Test func `frames behind a hello without a proof are not delivered`() throws {
            let wire = Wire(seed: 3)
            let node = wire.boot(2) { $0.secret = required("a") }
            wire.run(milliseconds: 10)
            for nonce in [ByteSlice(), Self.nonce] {
                let response = try wire.asStranger { loop in
                    var hello = RawCaller.hello()
                    hello.nonce = nonce
                    let socket = try await loop.connect(Wire.address(2))
                    let bytes = hello.bytes.array + RawCaller.bytes(Numbered.frame(1))
                    try await socket.write(ByteRope(ByteSlice(bytes)))
                    return try await RawCaller.read(4096, from: socket)
                }
                // A nonce, and so neither the cluster's name nor anything to guess the secret from.
                expectEqual(response.count, Envelope.headerBytes + SecretExchange.nonceBytes)
            }
            expectTrue(node.recorder.seen.frames.isEmpty)
            expectTrue(node.count(incoming) == 0)
        }

        @Test func `a proof is valid for one connection, one hello and one direction`() throws {
            let wire = Wire(seed: 4)
            let secret = required("a")
            let node = wire.boot(2) { $0.secret = secret }
            wire.run(milliseconds: 10)
            let isAccepted = { (prove: @escaping @Sendable (ByteSlice) -> ByteSlice) in
                try wire.asStranger { try await Self.isAccepted(on: $0, prove) }
            }
            let recorded = Outcome<ByteSlice>()
            expectTrue(
                try isAccepted {
                    let proof = secret.proof(of: Self.message(role: 1, $0))
                    recorded.value = .success(proof)
                    return proof
                }
            )
            let earlier = try unwrap(recorded.value).get()
            expectTrue(try !isAccepted { _ in earlier })
            expectTrue(try !isAccepted { secret.proof(of: Self.message(role: 2, $0)) })
            expectTrue(try !isAccepted { secret.proof(of: Self.message(role: 1, $0, from: 3)) })
            expectTrue(try !isAccepted { secret.proof(of: Self.message(role: 1, $0, to: 3)) })
            expectTrue(try !isAccepted { secret.proof(of: Self.message(role: 1, $0)).prefix(31) })
            expectTrue(try !isAccepted { _ in ByteSlice() })
            expectTrue(wire.run { node.count(failures) == 6 })
        }

        @Test func `a caller sends nothing to a listener that echoes its proof`() throws {
            let wire = Wire(seed: 5)
            let address = SocketAddress(host: "stranger", port: Wire.port)
            let node = wire.boot(1, peers: [ReplicaID(2): address]) { $0.secret = required("a") }
            let rest = try wire.asStranger { loop in
                let socket = try loop.adopt(try await loop.listen(address).accept())
                let reader = FrameReader(limit: 1, bufferBytes: FrameReader.greetingBufferBytes)
                _ = try await reader.greeting(Envelope.hello, from: socket)
                try await socket.write(ByteRope(Envelope.seal(Envelope.secret, Self.nonce)))
                let proof = try await reader.greeting(Envelope.secret, from: socket)
                let reply = HelloResponse(
                    versions: 1...1,
                    responder: .init(cluster: "test", node: ReplicaID(2), incarnation: 1)
                )
                let bytes = Envelope.seal(Envelope.secret, proof).array + reply.bytes.array
                try await socket.write(ByteRope(ByteSlice(bytes)))
                return (try? await RawCaller.read(1, from: socket)) ?? []
            }
            expectTrue(rest.isEmpty)
            expectTrue(node.count(outgoing) == 0)
            expectTrue(node.count(failures) == 1)
        }

        // RFC 4231, test case 2.
        @Test func `a proof is HMAC-SHA-256`() {
            let proof = required("Jefe").proof(of: ByteSlice("what do ya want for nothing?"))
            expectTrue(proof.count == 32)
            expectTrue(proof.array.starts(with: [0x5b, 0xdc, 0xc1, 0x46, 0xbf]))
        }

        private static let nonce = ByteSlice([UInt8](repeating: 7, count: 32))

        private static func hello(from: UInt64 = 1, to: UInt64 = 2) -> Hello {
            var hello = RawCaller.hello(from: from, to: to)
            hello.nonce = nonce
            return hello
        }

        private static func message(
            role: UInt8,
            _ challenge: ByteSlice,
            from: UInt64 = 1,
            to: UInt64 = 2
        ) -> ByteSlice {
            let prefix = [0xc7] + Array("secrets".utf8) + [role]
            return ByteSlice(prefix + challenge.array + hello(from: from, to: to).bytes.array)
        }

        /// Calls node 2 as node 1, and responds to its challenge with what `prove` makes of it.
        private static func isAccepted(
            on loop: EventLoop,
            _ prove: (ByteSlice) -> ByteSlice
        ) async throws -> Bool {
            let socket = try await loop.connect(Wire.address(2))
            defer { socket.close() }
            let reader = FrameReader(limit: 1, bufferBytes: FrameReader.greetingBufferBytes)
            try await socket.write(ByteRope(hello().bytes))
            let challenge = try await reader.greeting(Envelope.secret, from: socket)
            try await socket.write(ByteRope(Envelope.seal(Envelope.secret, prove(challenge))))
            return try await !reader.greeting(Envelope.secret, from: socket).isEmpty
        }
    }
}
