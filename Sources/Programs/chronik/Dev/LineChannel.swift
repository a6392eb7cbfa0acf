import Glibc
import Platform

/// One end of a pipe or of a local socket, which carries lines of text.
final class LineChannel: Sendable {
    private let descriptor: Int32

    /// Takes the descriptor over, and keeps it from the processes that are started later.
    init(_ descriptor: Int32) {
        self.descriptor = descriptor
        _ = fcntl(descriptor, F_SETFD, FD_CLOEXEC)
    }

    deinit { close(descriptor) }

    /// A reader that has gone is ignored: the work that it asked for continues without it.
    func send(_ line: String) {
        var rest = Array((line + "\n").utf8)[...]
        while !rest.isEmpty {
            let count = rest.withUnsafeBytes { write(descriptor, $0.baseAddress, $0.count) }
            guard count >= 0 || errno == EINTR else { return }
            rest = rest.dropFirst(max(0, count))
        }
    }

    /// The next line; `nil` once the other end is closed, or `givesUp` returns true.
    func receive(on loop: EventLoop, givesUp: () -> Bool = { false }) async -> String? {
        var line: [UInt8] = []
        while !givesUp() {
            var wanted = pollfd(fd: descriptor, events: Int16(POLLIN), revents: 0)
            guard poll(&wanted, 1, 0) == 1 else {
                await loop.sleep(for: .milliseconds(10))
                continue
            }
            // The lines are few and short, and single bytes need no buffer between calls.
            var byte: UInt8 = 0
            guard read(descriptor, &byte, 1) == 1 else { return nil }
            if byte == UInt8(ascii: "\n") { return String(decoding: line, as: UTF8.self) }
            line.append(byte)
        }
        return nil
    }
}
