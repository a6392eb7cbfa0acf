import Bytes
import Glibc
import Platform
import Synchronization

/// Discards the rest of a body that was refused for its length.
///
/// The daemon closes the connection after the 413. Most clients read only once they have sent
/// everything, and would get a broken pipe instead.
final class UploadDrain: Sendable {
    static let maxBytes = 128 << 20
    static let timeout = Int64.seconds(30)
    private static let maxConnections = 8

    private let loop: EventLoop
    private let connections = Atomic(0)

    init(on loop: EventLoop) { self.loop = loop }

    /// Keeps the connection open, by a copy of `descriptor`, until its client closes or a limit.
    func begin(_ descriptor: Int32) {
        let isAdmitted = connections.add(1, ordering: .relaxed).newValue <= Self.maxConnections
        let copy = isAdmitted ? fcntl(descriptor, F_DUPFD_CLOEXEC, 0) : -1
        guard copy >= 0 else { return _ = connections.subtract(1, ordering: .relaxed) }
        Task(executorPreference: loop) { [self] in
            await drain(copy)
            connections.subtract(1, ordering: .relaxed)
        }
    }

    private func drain(_ descriptor: Int32) async {
        guard let socket = try? loop.adopt(AcceptedConnection(descriptor: descriptor)) else {
            return
        }
        let timer = loop.schedule(after: Self.timeout) { socket.close() }
        let block = ByteStorage(capacity: 256 << 10)
        let buffer = UnsafeMutableRawBufferPointer(start: block.start, count: block.capacity)
        var rest = Self.maxBytes
        while rest > 0, let count = try? await socket.read(into: buffer), count > 0 {
            rest -= count
            // The loop also serves Kafka clients.
            await loop.sleep(nanoseconds: 0)
        }
        withExtendedLifetime(block) {}
        timer.cancel()
        socket.close()
    }
}
