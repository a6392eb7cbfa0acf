import Glibc
import Synchronization

/// The process's log output on standard error.
///
/// Until ``startQueue()`` is called, the caller writes and may block. That suits a tool, which then
/// loses no line. A server needs the queue, since a stalled log collector would otherwise stop its
/// event loops.
package enum LogOutput {
    private static let backlogBytes = 1 << 20
    /// The wait for one line, which is below a Raft heartbeat interval and is spent once per stall.
    private static let lineTimeout = Int64.milliseconds(20)
    private static let exitTimeout = Int64.seconds(2)

    private static let queue = Mutex<LogQueue?>(nil)

    /// Starts queueing, after which a blocked standard error drops lines instead of blocking
    /// callers.
    package static func startQueue() {
        queue.withLock { queue in
            guard queue == nil else { return }
            queue = LogQueue(
                capacityBytes: backlogBytes,
                timeoutNanoseconds: lineTimeout,
                worker: RealWorker(name: "log", clock: RealClock()),
                write: { writeBlocking($0) },
                dropNotice: { count in
                    Logger("log").line(
                        .warning,
                        "dropped log lines because standard error was blocked or failing",
                        ["lines": "\(count)"]
                    )
                }
            )
        }
    }

    /// Writes `text`, which ends in a newline.
    package static func write(_ text: String) {
        if let queue = queue.withLock({ $0 }) {
            queue.append(text)
        } else {
            _ = writeBlocking(text)
        }
    }

    /// Waits up to two seconds for the queued lines to be written; call it just before exiting.
    package static func flush() { _ = queue.withLock { $0 }?.flush(nanoseconds: exitTimeout) }

    static var droppedLines: UInt64 { queue.withLock { $0?.dropped.current ?? 0 } }

    /// One write per line where the kernel takes it whole, so that lines never mix.
    private static func writeBlocking(_ text: String) -> Bool {
        var text = text
        return text.withUTF8 { bytes in
            guard let start = bytes.baseAddress else { return true }
            var written = 0
            while written < bytes.count {
                let count = Glibc.write(STDERR_FILENO, start + written, bytes.count - written)
                if count > 0 {
                    written += count
                } else if count < 0 && errno == EAGAIN {
                    // A process that shares the descriptor has made it non-blocking.
                    var wanted = pollfd(fd: STDERR_FILENO, events: Int16(POLLOUT), revents: 0)
                    poll(&wanted, 1, -1)
                } else if count == 0 || errno != EINTR {
                    return false
                }
            }
            return true
        }
    }
}
