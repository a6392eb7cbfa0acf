import CLinux
import Glibc

/// The machine this process runs on.
public final class RealPlatform: HostPlatform {
    public let clock: any Clock = RealClock()
    public let files: FileSystem = RealFileSystem()
    public let loops: [EventLoop]

    /// Starts `loopCount` event loop threads, which run until the process exits.
    public init(loopCount: Int) {
        precondition(loopCount > 0, "\(loopCount) event loops")
        // A write to a closed connection must return an error, not raise a signal.
        signal(SIGPIPE, SIG_IGN)
        // So must a write beyond the process's file size limit.
        signal(SIGXFSZ, SIG_IGN)
        let clock = clock
        let hasSpareCore = loopCount < RealPlatform.processorCount
        loops = (0..<loopCount).map {
            RealEventLoop(index: $0, clock: clock, hasSpareCore: hasSpareCore)
        }
    }

    public func makeWorker(name: String) -> Worker { RealWorker(name: name, clock: clock) }

    public func makeGenerator() -> SeededGenerator {
        var system = SystemRandomNumberGenerator()
        return SeededGenerator(seed: system.next())
    }

    /// Calls `body` on the first loop when the process is asked to end (SIGTERM, SIGINT).
    public func onTermination(_ body: @escaping @Sendable () -> Void) {
        guard let loop = loops[0] as? RealEventLoop else { return }
        loop.execute { [SIGTERM, SIGINT].forEach { loop.watchSignal($0, body) } }
    }

    /// Raises the limit on open files to the hard limit, and returns the resulting limit.
    ///
    /// The usual limit of 1,024 exists only for programs that use `select`.
    package static func raiseFileLimit() -> Int {
        var limit = rlimit()
        getrlimit(__rlimit_resource_t(RLIMIT_NOFILE.rawValue), &limit)
        if limit.rlim_cur < limit.rlim_max {
            var raised = limit
            raised.rlim_cur = limit.rlim_max
            if setrlimit(__rlimit_resource_t(RLIMIT_NOFILE.rawValue), &raised) == 0 {
                limit = raised
            }
        }
        return Int(clamping: limit.rlim_cur)
    }

    /// The number of processors that this process may use; in a container, its quota rounded up.
    public static var processorCount: Int {
        min(max(1, Int(clinux_usable_processors())), ControlGroupLimits.current.processors ?? .max)
    }
}
