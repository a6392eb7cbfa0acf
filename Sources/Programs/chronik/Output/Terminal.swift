import Glibc

enum OutputStream: Sendable {
    case output, error
}

/// The standard streams; tests supply their own.
protocol Terminal: Sendable {
    /// Whether a person can see a prompt and reply to it.
    var isInteractive: Bool { get }
    /// The width of the terminal that shows a stream; `nil` for a file or a pipe.
    func columns(of stream: OutputStream) -> Int?
    func write(_ bytes: [UInt8], to stream: OutputStream)
    /// Blocks until a line is typed; `nil` at the end of the input.
    func readLine() -> String?
}

struct StandardStreams: Terminal {
    var isInteractive: Bool { isatty(STDIN_FILENO) == 1 && isatty(STDERR_FILENO) == 1 }

    func columns(of stream: OutputStream) -> Int? {
        var size = winsize()
        guard ioctl(Self.descriptor(stream), UInt(TIOCGWINSZ), &size) == 0 else { return nil }
        return size.ws_col > 0 ? Int(size.ws_col) : 80
    }

    /// Ends the process if standard output fails: quietly for a closed pipe, as SIGPIPE would.
    func write(_ bytes: [UInt8], to stream: OutputStream) {
        var rest = bytes[...]
        while !rest.isEmpty {
            let count = rest.withUnsafeBytes {
                Glibc.write(Self.descriptor(stream), $0.baseAddress, $0.count)
            }
            if count >= 0 {
                rest = rest.dropFirst(count)
            } else if errno == EAGAIN {
                var wanted = pollfd(fd: Self.descriptor(stream), events: Int16(POLLOUT), revents: 0)
                poll(&wanted, 1, -1)
            } else if errno != EINTR {
                guard stream == .output else { return }
                if errno == EPIPE { _exit(128 + SIGPIPE) }
                let error = CommandError(
                    "cannot write the output: \(String(cString: strerror(errno)))"
                )
                write(Array(error.text.utf8), to: .error)
                _exit(error.exitCode.rawValue)
            }
        }
    }

    func readLine() -> String? { Swift.readLine() }

    private static func descriptor(_ stream: OutputStream) -> Int32 {
        stream == .output ? STDOUT_FILENO : STDERR_FILENO
    }
}
