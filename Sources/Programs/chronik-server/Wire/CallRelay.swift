import Bytes
import Platform

/// Relays the bytes of a connection unchanged to gRPC's listener, and back.
enum CallRelay {
    private static let blockBytes = 64 << 10

    /// Returns when either side has ended; both are closed then.
    ///
    /// `first`, the bytes already read from the connection, is relayed first.
    static func run(
        _ caller: Socket,
        first: ByteSlice,
        to address: SocketAddress,
        on loop: EventLoop
    ) async {
        let server: Socket
        do {
            server = try await loop.connect(address)
        } catch {
            // This fails only while gRPC is being stopped.
            return caller.close()
        }
        let back = Task.immediate(executorPreference: loop) {
            await carry(server, caller, on: loop)
        }
        await carry(caller, server, first: first, on: loop)
        await back.value
    }

    private static func carry(
        _ source: Socket,
        _ sink: Socket,
        first: ByteSlice = ByteSlice(),
        on loop: EventLoop
    ) async {
        let block = ByteStorage(capacity: blockBytes)
        let freeSpace = UnsafeMutableRawBufferPointer(start: block.start, count: block.capacity)
        do {
            if !first.isEmpty { try await sink.write(ByteRope(first)) }
            while true {
                let count = try await source.read(into: freeSpace)
                if count == 0 { break }
                try await sink.write(ByteRope(block.slice(0..<count)))
                // Yields, because between fast peers neither socket waits, and the loop has other
                // work.
                if count == blockBytes { await loop.sleep(for: 0) }
            }
        } catch {
            // Whichever side failed, the other sees its connection end.
        }
        source.close()
        sink.close()
    }
}
