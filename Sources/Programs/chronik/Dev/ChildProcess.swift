import Glibc

/// A process that gets SIGTERM when this one ends, even by SIGKILL.
///
/// Its standard input is a pipe whose other end only this process holds. The kernel signals the
/// owner of an asynchronous pipe when its last writer is gone.
final class ChildProcess {
    enum State: Equatable, CustomStringConvertible {
        case running
        case exited(Int32)
        case killed(signal: Int32)

        var description: String {
            switch self {
            case .running: "is running"
            case .exited(let code): "exited with \(code)"
            case .killed(let signal): "was ended by signal \(signal)"
            }
        }
    }

    enum Destination {
        /// Both streams are appended to this file.
        case log(String)
        /// Standard output goes to this descriptor, and standard error is inherited. The process
        /// gets a session of its own, so that it can outlive the terminal.
        case pipe(Int32)
    }

    /// `F_SETSIG` of fcntl(2), which Glibc hides behind `_GNU_SOURCE`.
    private static let setSignal: Int32 = 10
    /// `POSIX_SPAWN_SETSID`, which it hides too.
    private static let newSession: Int16 = 0x80

    /// The path of this process's program.
    static var ownProgram: String? {
        guard let path = realpath("/proc/self/exe", nil) else { return nil }
        defer { free(path) }
        return String(cString: path)
    }

    let id: pid_t
    private let pipeWriter: Int32
    private var lastState = State.running

    /// Starts the process in a process group of its own, so that Ctrl-C does not reach it.
    init(_ words: [String], environment: [String: String], output: Destination) throws(CommandError)
    {
        var ends: [Int32] = [0, 0]
        guard pipe(&ends) == 0 else { throw Self.failure(words[0], errno) }
        defer { close(ends[0]) }
        for end in ends { _ = fcntl(end, F_SETFD, FD_CLOEXEC) }
        var (actions, attributes) = (posix_spawn_file_actions_t(), posix_spawnattr_t())
        posix_spawn_file_actions_init(&actions)
        posix_spawnattr_init(&attributes)
        let arguments = words.map { strdup($0) }
        let variables = environment.map { strdup("\($0.key)=\($0.value)") }
        defer {
            posix_spawn_file_actions_destroy(&actions)
            posix_spawnattr_destroy(&attributes)
            for text in arguments + variables { free(text) }
        }
        posix_spawn_file_actions_adddup2(&actions, ends[0], STDIN_FILENO)
        switch output {
        case .log(let path):
            let flags = O_WRONLY | O_CREAT | O_APPEND
            posix_spawn_file_actions_addopen(&actions, STDOUT_FILENO, path, flags, 0o600)
            posix_spawn_file_actions_adddup2(&actions, STDOUT_FILENO, STDERR_FILENO)
            posix_spawnattr_setflags(&attributes, Int16(POSIX_SPAWN_SETPGROUP))
        case .pipe(let writer):
            posix_spawn_file_actions_adddup2(&actions, writer, STDOUT_FILENO)
            posix_spawnattr_setflags(&attributes, Self.newSession)
        }
        var id: pid_t = 0
        let result = posix_spawnp(
            &id,
            words[0],
            &actions,
            &attributes,
            arguments + [nil],
            variables + [nil]
        )
        guard result == 0 else {
            close(ends[1])
            throw Self.failure(words[0], result)
        }
        (self.id, pipeWriter) = (id, ends[1])
        _ = fcntl(ends[0], F_SETOWN, id)
        _ = fcntl(ends[0], Self.setSignal, SIGTERM)
        _ = fcntl(ends[0], F_SETFL, O_ASYNC)
    }

    deinit { close(pipeWriter) }

    /// The current state, read without waiting.
    var state: State {
        var status: Int32 = 0
        if lastState == .running && waitpid(id, &status, WNOHANG) == id {
            let signal = status & 0x7F
            lastState = signal == 0 ? .exited(status >> 8 & 0xFF) : .killed(signal: signal)
        }
        return lastState
    }

    /// Signals the process only while it runs: afterwards its id may be another process's.
    func signal(_ number: Int32) {
        if state == .running { kill(id, number) }
    }

    private static func failure(_ program: String, _ code: Int32) -> CommandError {
        CommandError(
            "cannot start \(program): \(String(cString: strerror(code)))",
            remedy: code == ENOENT ? "install it beside chronik, or on the PATH" : nil
        )
    }
}
