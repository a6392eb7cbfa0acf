package import Platform

/// The event loops on which hosts run.
///
/// The loops run until the process exits, so create one instance and share it among all hosts.
/// Groups are spread over the loops, and each group stays on its loop. Blocking work, including log
/// writes, runs on separate threads that each ``RaftHost`` owns.
public final class RaftThreads: Sendable {
    package let platform: any HostPlatform

    /// Starts the threads.
    ///
    /// - Parameter eventLoops: The number of loops, at least 1. More loops than processors bring no
    ///   gain.
    public convenience init(eventLoops: Int = 1) {
        self.init(RealPlatform(loopCount: eventLoops))
    }

    package init(_ platform: any HostPlatform) { self.platform = platform }

    var loops: [EventLoop] { platform.loops }
}

extension EventLoop {
    /// Runs `body` on the loop, after the work already queued, and returns its result.
    package func run<T: Sendable>(_ body: @escaping @Sendable () -> T) async -> T {
        await withUnsafeContinuation { continuation in
            execute { continuation.resume(returning: body()) }
        }
    }
}
