import Glibc
import Platform

/// Runs the program anew in this process, so that a restart needs no service manager.
enum ProcessRestart {
    /// Returns only if that fails.
    static func run(_ files: FileSystem) {
        // The lock and the listeners must not outlive this process image.
        for name in (try? files.list("/proc/self/fd")) ?? [] {
            guard let descriptor = Int32(name), descriptor > STDERR_FILENO else { continue }
            _ = fcntl(descriptor, F_SETFD, FD_CLOEXEC)
        }
        // Executed by its real path, from which the process takes its name.
        guard let program = realpath("/proc/self/exe", nil) else { return }
        defer { free(program) }
        LogOutput.flush()
        execv(program, CommandLine.unsafeArgv)
    }
}
