import Arguments
import Glibc
import Platform

/// Both sides of `chronik dev start`, which runs the supervisor in a process of its own.
///
/// Until its nodes are ready, that process is an ordinary child: its errors go to the caller's
/// terminal, and it ends with the caller. It prints to standard output only once it has detached.
enum BackgroundStart {
    static let flag = Flag("--as-background-process", "Marks the process that `start` has started.")

    /// Returns once the cluster is ready.
    static func run(in directory: String, _ context: CommandContext) async throws(CommandError) {
        context.interrupt.handle()
        var ends: [Int32] = [0, 0]
        guard pipe(&ends) == 0 else { throw failure("cannot make a pipe") }
        let reader = LineChannel(ends[0])
        let child = try launch(writingTo: ends[1], context)
        var summary = ""
        while let line = await reader.receive(
            on: context.loop,
            givesUp: { context.interrupt.isRequested }
        ) {
            summary += line + "\n"
        }
        if !summary.isEmpty, !context.interrupt.isRequested {
            context.output.write(Array(summary.utf8))
            context.output.note("Ready. \(DevCommand.line("stop", in: directory)) stops it.")
            return
        }
        if context.interrupt.isRequested { child.signal(SIGTERM) }
        while child.state == .running { await context.loop.sleep(for: .milliseconds(10)) }
        if context.interrupt.isRequested { throw CommandError(nil, exitCode: .interrupted) }
        guard case .exited(let code) = child.state,
            let known = CommandError.ExitCode(rawValue: code)
        else {
            throw CommandError(
                "the cluster's supervisor \(child.state)",
                remedy: "read the logs in \(directory)"
            )
        }
        throw CommandError(nil, exitCode: known)
    }

    /// Lets this process outlive its caller, and sends all further output to `log`.
    static func detach(
        printing summary: Details,
        log: String,
        _ context: CommandContext
    ) throws(CommandError) {
        let nothing = open("/dev/null", O_RDONLY | O_CLOEXEC)
        guard nothing >= 0 else { throw failure("cannot open /dev/null") }
        defer { close(nothing) }
        let file = open(log, O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC, 0o600)
        guard file >= 0 else { throw failure("cannot open \(log)") }
        defer { close(file) }
        // Standard input is the pipe by which a ChildProcess ends with its parent.
        dup2(nothing, STDIN_FILENO)
        context.output.print(summary)
        dup2(file, STDERR_FILENO)
        dup2(file, STDOUT_FILENO)
    }

    /// Closes this process's copy of `writer`, so that the reader sees when the child closes its own.
    private static func launch(
        writingTo writer: Int32,
        _ context: CommandContext
    ) throws(CommandError) -> ChildProcess {
        defer { close(writer) }
        _ = fcntl(writer, F_SETFD, FD_CLOEXEC)
        return try ChildProcess(
            [ChildProcess.ownProgram ?? "chronik", flag.spec.name]
                + CommandLine.arguments.dropFirst(),
            environment: context.environment,
            output: .pipe(writer)
        )
    }

    private static func failure(_ what: String) -> CommandError {
        CommandError("\(what): \(String(cString: strerror(errno)))")
    }
}
