import Bytes
import Platform
import Security
import Synchronization

/// What a relay and the HTTP server share about one connection.
final class RelayedConnection: Sendable {
    /// Set before the first byte of a request is relayed.
    let chain = Mutex<(any PresentedChain)?>(nil)
    /// Whether the client has left out an optional TLS.
    let isPlain = Atomic(false)
    /// The task that keeps reading after the server has responded and ended its side; the
    /// connection ends with it.
    let drain = Mutex<Task<Void, Never>?>(nil)
}

/// Terminates the TLS of one connection, and relays its plaintext to and from the HTTP server.
///
/// The HTTP server holds the other end of `inner` from before the handshake, so its limit on
/// connections and its idle timeout also cover clients that never finish a handshake.
final class TLSRelay: @unchecked Sendable {
    // Unchecked: confined to `loop`.
    private static let blockBytes = 16 << 10
    /// The first byte of TLS, with which no HTTP request begins.
    private static let handshakeRecord: UInt8 = 22

    /// The client's socket: the accepted one, and after the handshake the one over TLS.
    private var outer: Socket
    private let inner: Socket
    private let shared: RelayedConnection
    private let loop: EventLoop
    private let writeTimeout: Nanoseconds

    init(
        client: Socket,
        server: Socket,
        _ shared: RelayedConnection,
        on loop: EventLoop,
        writeTimeout: Nanoseconds
    ) {
        outer = client
        inner = server
        self.shared = shared
        self.loop = loop
        self.writeTimeout = writeTimeout
    }

    /// Returns once the connection has ended, with both sockets closed.
    func run(_ tls: any TLSAcceptor, _ use: TLSUse) async throws(TLSRefusal) {
        // The server sends nothing unasked, so during the handshake this task only notices if it
        // closes.
        let responses = Task.immediate(executorPreference: loop) {
            await self.relayResponses()
            await self.shared.drain.withLock { $0 }?.value
            self.close()
        }
        do {
            if use == .optional, (try? await outer.peek()) != Self.handshakeRecord {
                shared.isPlain.store(true, ordering: .relaxed)
            } else {
                let connection = try await tls.accept(outer, on: loop)
                shared.chain.withLock { $0 = connection.chain }
                outer = connection.socket
            }
        } catch {
            close()
            throw error
        }
        await relayRequests()
        await responses.value
        close()
    }

    private func relayRequests() async {
        let block = ByteStorage(capacity: Self.blockBytes)
        while let bytes = await Self.read(outer, into: block) {
            // A server that has closed may have left a response, which is still to be relayed.
            guard (try? await inner.write(ByteRope(bytes))) != nil else { return }
        }
        close()
    }

    private func relayResponses() async {
        guard (try? await inner.peek()) != nil else { return }
        let block = ByteStorage(capacity: Self.blockBytes)
        while let bytes = await Self.read(inner, into: block) {
            let timer = loop.schedule(in: writeTimeout) { self.outer.abort() }
            defer { timer.cancel() }
            guard (try? await outer.write(ByteRope(bytes))) != nil else { return }
        }
    }

    /// `nil` when the connection has ended, for whatever reason.
    private static func read(_ socket: Socket, into block: ByteStorage) async -> ByteSlice? {
        let buffer = UnsafeMutableRawBufferPointer(start: block.start, count: block.capacity)
        guard let count = try? await socket.read(into: buffer), count > 0 else { return nil }
        return block.slice(0..<count)
    }

    private func close() {
        outer.close()
        inner.close()
    }
}
