import Bytes
import Glibc
import Platform
import Synchronization

/// Discards the rest of a body that was refused for its length.
///
/// The daemon closes the connection after the 413. Most clients read only once they have sent
/// everything, and would get a broken pipe instead.
final class UploadDrain: Sendable {
    /// A slot for one connection to be drained, held until this object is deallocated.
    final class Permit: Sendable {
        private let drain: UploadDrain
        private let deadline: MonotonicTime

        fileprivate init(of drain: UploadDrain) {
            self.drain = drain
            deadline = drain.loop.clock.monotonic + UploadDrain.timeout
        }

        deinit { drain.connections.subtract(1, ordering: .relaxed) }

        var hasExpired: Bool { drain.loop.clock.monotonic > deadline }
    }

    static let maxBytes = 128 << 20
    private static let timeout = Nanoseconds.seconds(30)
    private static let maxConnections = 8

    private let loop: EventLoop
    private let connections = Atomic(0)

    init(on loop: EventLoop) { self.loop = loop }

    /// `nil` at the limit of connections.
    func admit() -> Permit? {
        if connections.add(1, ordering: .relaxed).newValue <= Self.maxConnections {
            return Permit(of: self)
        }
        connections.subtract(1, ordering: .relaxed)
        return nil
    }

    /// Keeps the connection open, by a copy of `descriptor`, until its client closes or a limit is
    /// reached.
    ///
    /// Returns `nil` if the connection is not drained.
    func begin(_ descriptor: Int32) -> Task<Void, Never>? {
        var permit = admit()
        let copy = permit == nil ? -1 : fcntl(descriptor, F_DUPFD_CLOEXEC, 0)
        guard copy >= 0 else { return nil }
        return Task(executorPreference: loop) { [self] in
            await drain(copy)
            // Released explicitly, since the task may be retained for longer than it runs.
            permit = nil
        }
    }

    private func drain(_ descriptor: Int32) async {
        guard let socket = try? loop.adopt(AcceptedConnection(descriptor: descriptor)) else {
            return
        }
        let timer = loop.schedule(in: Self.timeout) { socket.close() }
        let block = ByteStorage(capacity: 256 << 10)
        let buffer = UnsafeMutableRawBufferPointer(start: block.start, count: block.capacity)
        var rest = Self.maxBytes
        while rest > 0, let count = try? await socket.read(into: buffer), count > 0 {
            rest -= count
            // Yields, because the loop also serves Kafka clients.
            await loop.sleep(for: 0)
        }
        withExtendedLifetime(block) {}
        timer.cancel()
        socket.close()
    }
}
