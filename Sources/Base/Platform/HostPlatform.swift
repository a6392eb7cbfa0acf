/// A node's access to the outside world: clock, files, network (on its loops), threads and
/// randomness.
///
/// The two implementations are ``RealPlatform`` and the simulator's. Production code runs unchanged
/// on either.
public protocol HostPlatform: Sendable {
    var clock: any Clock { get }
    var files: FileSystem { get }
    /// The event loops, which are fixed for the platform's lifetime.
    var loops: [EventLoop] { get }
    func makeWorker(name: String) -> Worker
    /// A generator seeded from the platform's source of randomness.
    func makeGenerator() -> SeededGenerator
}
