import Bytes
import Platform
import Raft
import Security
import Synchronization
import TestSupport
import Testing

@testable import TLS

extension Machine {
    static func listener(
        _ files: CredentialFiles,
        _ change: (inout ListenerTLSSettings) -> Void = { _ in }
    ) throws -> ServerTLS {
        var settings = ListenerTLSSettings(files.stores)
        settings.handshakeTimeoutMilliseconds = 600_000
        change(&settings)
        return try ServerTLS(
            settings,
            fileSystem: platform.files,
            worker: worker,
            clock: platform.clock
        )
    }
}

@Suite(.timeLimit(.minutes(5))) struct `A TLS listener` {
    let authority: CertificateAuthority
    let files: CredentialFiles

    init() throws {
        authority = try CertificateAuthority()
        files = try authority.issue("node")
    }

    private struct Ends: Sendable {
        let client: Socket
        let plainClient: Socket
        let server: Socket
        let subject: String?
        /// What is behind the server's end.
        let wire: Meter
    }

    private func connect(
        _ authentication: ListenerTLSSettings.ClientAuthentication = .none,
        _ body: @escaping @Sendable (Ends) async throws -> Void
    ) async throws {
        let listener = try Machine.listener(files) { $0.clientAuthentication = authentication }
        let stage = try Machine.stage(files)
        try await Machine.on {
            let (caller, called) = try await Pair.plain()
            defer { for socket in [caller, called] { socket.close() } }
            let wire = Meter(called)
            let accepting = Task.immediate(executorPreference: Machine.loop) {
                try await listener.accept(wire, on: Machine.loop)
            }
            let client = try await stage.dialed(caller, to: ReplicaID(2))
            let accepted = try await accepting.value
            wire.writes = []
            try await body(
                Ends(
                    client: client,
                    plainClient: caller,
                    server: accepted.socket,
                    subject: accepted.subject,
                    wire: wire
                )
            )
        }
    }

    private func refusal(of bytes: [UInt8], timeout: Int = 600_000) async throws -> TLSRefusal? {
        let listener = try Machine.listener(files) {
            $0.handshakeTimeoutMilliseconds = Milliseconds(timeout)
        }
        return try await Machine.on {
            let (caller, called) = try await Pair.plain()
            defer { for socket in [caller, called] { socket.close() } }
            try await caller.write(ByteRope(ByteSlice(bytes)))
            return await #expect(throws: TLSRefusal.self) {
                try await listener.accept(called, on: Machine.loop)
            }
        }
    }

    private static func pattern(_ count: Int) -> [UInt8] {
        // The pattern repeats after 64 KiB, and copying is far cheaper than computing.
        var bytes: [UInt8] = (0..<min(count, 65_536)).map { (index: Int) in
            UInt8(truncatingIfNeeded: index &* 31 &+ index >> 8)
        }
        while bytes.count < count { bytes += bytes }
        bytes.removeLast(bytes.count - count)
        return bytes
    }

    @Test(arguments: ListenerTLSSettings.ClientAuthentication.allCases)
    func `a subject counts only where a certificate is asked for`(
        _ authentication: ListenerTLSSettings.ClientAuthentication
    ) async throws {
        try await connect(authentication) { ends in
            expectEqual(ends.subject, (authentication == .none ? nil : "CN=node"))
        }
    }

    @Test(arguments: [
        ([0, 0, 0, 20, 0, 18], "a plaintext Kafka request"), (Array("GET / ".utf8), "an HTTP"),
        ([0x80, 0x2e, 1], "neither TLS 1.2 nor"),
        ([0x16, 3, 1, 0xff, 0xff, 1, 0, 0, 9], "record of 65535 bytes"),
        ([0x16, 3, 1, 0, 1, 1, 0x16, 3, 1], "record of 1 bytes"),
        ([0x16, 3, 1, 0, 4, 1, 2, 0, 0], "hello of 131072 bytes"),
    ])
    func `what begins no handshake is named at once`(bytes: [UInt8], text: String) async throws {
        let found = try await refusal(of: bytes)
        #expect("\(found as Any)".contains(text))
    }

    @Test(arguments: [[], [0x16], [0x16, 3, 1, 0, 4, 1, 0, 2, 0]] as [[UInt8]])
    func `a client that stops is cut off at the deadline`(bytes: [UInt8]) async throws {
        try await expectEqual(
            refusal(of: bytes, timeout: 20),
            .handshake("no TLS handshake within 20 ms (ssl.handshake.timeout.ms)")
        )
    }

    @Test func `a client may close without an alert`() async throws {
        try await connect { ends in
            try await ends.client.say("last")
            ends.plainClient.close()
            let recorder = try await ends.server.receiveText(10)
            expectEqual(recorder, "last")
            let next = try await ends.server.peek()
            expectNil(next)
        }
    }

    @Test func `small pieces share their records and their system call`() async throws {
        try await connect { ends in
            let bytes = Self.pattern(100_000)
            var rope = ByteRope()
            for start in stride(from: 0, to: bytes.count, by: 100) {
                rope.append(ByteSlice(Array(bytes[start..<start + 100])))
            }
            let reader = Task.immediate(executorPreference: Machine.loop) {
                try await ends.client.read(bytes.count)
            }
            try await ends.server.write(rope)
            let received = try await reader.value
            expectEqual(received, bytes)
            // Seven records, to each of which TLS 1.3 adds 22 bytes.
            expectEqual(ends.wire.writes, [bytes.count + 7 * 22])
        }
    }

    @Test func `a pool lends the block that came back last, and keeps none of another size`() {
        let pool = BlockPool(blockBytes: 100)
        let (first, second) = (pool.take(), pool.take())
        for block in [first, second, ByteStorage(capacity: 99)] { pool.giveBack(block) }
        let lent = [pool.take(), pool.take(), pool.take()].map { ObjectIdentifier($0) }
        #expect(lent.starts(with: [ObjectIdentifier(second), ObjectIdentifier(first)]))
        expectEqual(Set(lent).count, 3)
    }

    @Test func `a short response leaves without a wait`() async throws {
        try await connect { ends in
            expectEqual(ends.server.writeNow(ByteSlice("response")), 8)
            let recorder = try await ends.client.receiveText(8)
            expectEqual(recorder, "response")
        }
    }

    @Test(arguments: [0, 1, 23, 5_000], [2, 4_000, 20_000, 300_000])
    func `what writeNow leaves is written once`(taken: Int, count: Int) async throws {
        try await connect { ends in
            let bytes = Self.pattern(count)
            let reader = Task.immediate(executorPreference: Machine.loop) {
                try await ends.client.read(count + 4)
            }
            ends.wire.immediateBytes = taken
            var rest = ByteSlice(bytes)
            for _ in 0..<2 { rest = rest.dropFirst(ends.server.writeNow(rest)) }
            expectEqual(rest.isEmpty, (taken >= count + 22))
            var rope = ByteRope(rest)
            rope.append(ByteSlice("next"))
            try await ends.server.write(rope)
            let received = try await reader.value
            expectEqual(received, bytes + Array("next".utf8))
        }
    }

    @Test func `a file region is read off the loop, and one that is cut short is an error`()
        async throws
    {
        let bytes = Self.pattern(400_000)
        let file = MemoryFile(bytes)
        try await connect { ends in
            var rope = ByteRope(ByteSlice("head"))
            rope.append(ByteRope.FileRegion(file: file, offset: 7, count: 300_001))
            rope.append(ByteSlice("tail"))
            let count = rope.count
            let reader = Task.immediate(executorPreference: Machine.loop) {
                try await ends.client.read(count)
            }
            try await ends.server.write(rope)
            let expected = Array("head".utf8) + bytes[7..<300_008] + Array("tail".utf8)
            let received = try await reader.value
            expectEqual(received, expected)
            expectEqual(file.readsOnLoop.withLock { $0 }, [false, false, false])
            var beyond = ByteRope()
            beyond.append(ByteRope.FileRegion(file: file, offset: 399_999, count: 2))
            let error = await #expect(throws: NetworkError.self) {
                try await ends.server.write(beyond)
            }
            expectContains("\(error as Any)", "shorter than expected")
        }
    }

    @Test func `new files are taken, and unusable ones are not`() async throws {
        let listener = try Machine.listener(files)
        func hosts() async -> [String] { await listener.store.current().chain[0].hosts }
        try authority.copy(try authority.issue("new", for: "DNS:new.example"), over: files)
        await expectEqual(hosts(), ["new.example"])
        try authority.copy(try authority.issue("client", usage: "clientAuth"), over: files)
        await expectEqual(hosts(), ["new.example"])
        expectEqual(listener.store.latest.chain[0].hosts, ["new.example"])
    }
}

/// Records the sizes of writes, and limits what `writeNow` takes.
private final class Meter: Socket, @unchecked Sendable {
    // Unchecked: confined to the loop of the socket behind it.
    private let plain: Socket
    var writes: [Int] = []
    var immediateBytes = Int.max

    init(_ plain: Socket) { self.plain = plain }

    override var peer: String { plain.peer }

    override func read(
        into buffer: UnsafeMutableRawBufferPointer
    ) async throws(NetworkError) -> Int { try await plain.read(into: buffer) }

    override func write(_ rope: ByteRope) async throws(NetworkError) {
        writes.append(rope.count)
        try await plain.write(rope)
    }

    override func writeNow(_ bytes: ByteSlice) -> Int {
        let count = min(bytes.count, immediateBytes)
        return count == 0 ? 0 : plain.writeNow(bytes.prefix(count))
    }

    override func close() { plain.close() }
}

private final class MemoryFile: File, @unchecked Sendable {
    // Unchecked: the bytes never change.
    private let bytes: [UInt8]
    let readsOnLoop = Mutex<[Bool]>([])

    init(_ bytes: [UInt8]) {
        self.bytes = bytes
        super.init(path: "memory")
    }

    override func read(
        into buffer: UnsafeMutableRawBufferPointer,
        at offset: Int
    ) throws(FileError) -> Int {
        readsOnLoop.withLock { $0.append(Machine.loop.isCurrent) }
        let part = bytes[offset...].prefix(buffer.count)
        buffer.copyBytes(from: part)
        return part.count
    }
}
