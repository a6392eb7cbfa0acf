import Glibc
import Platform

/// The socket in a development cluster's directory, at which its supervisor takes requests.
///
/// Only the supervisor signals the nodes, which are its children. So no process id is stored, and
/// a socket that a killed supervisor has left behind merely refuses connections.
final class DevSocket {
    private static let name = "dev.socket"

    private let path: String
    private let descriptor: Int32

    /// The caller must hold the directory's lock, since this replaces an earlier socket.
    init(listeningIn directory: String) throws(FileError) {
        path = "\(directory)/\(Self.name)"
        unlink(path)
        descriptor = try Self.open(in: directory, "listen") { [path] descriptor, address, length in
            bind(descriptor, address, length) == 0 && chmod(path, 0o600) == 0
                && listen(descriptor, 16) == 0 && fcntl(descriptor, F_SETFL, O_NONBLOCK) == 0
        }
    }

    /// Whether the socket's name is gone, so that no request can arrive any more.
    var isRemoved: Bool { access(path, F_OK) != 0 }

    /// A connection that waits, if there is one.
    func takeConnection() -> LineChannel? {
        let connection = accept(descriptor, nil, nil)
        return connection < 0 ? nil : LineChannel(connection)
    }

    func close() {
        unlink(path)
        Glibc.close(descriptor)
    }

    /// `nil` if no supervisor runs in the directory.
    static func connect(to directory: String) throws(FileError) -> LineChannel? {
        do {
            return LineChannel(
                try open(in: directory, "connect") { Glibc.connect($0, $1, $2) == 0 }
            )
        } catch {
            if [.notFound, .other(errno: ECONNREFUSED)].contains(error.reason) { return nil }
            throw error
        }
    }

    private static func open(
        in directory: String,
        _ operation: String,
        _ attach: (Int32, UnsafePointer<sockaddr>, socklen_t) -> Bool
    ) throws(FileError) -> Int32 {
        func failure() -> FileError {
            FileError(errno: errno, operation: operation, path: "\(directory)/\(name)")
        }
        let parent = Glibc.open(directory, O_RDONLY | O_DIRECTORY | O_CLOEXEC)
        guard parent >= 0 else { throw failure() }
        defer { Glibc.close(parent) }
        // An address holds 107 bytes, which the directory's own path may exceed.
        let shortPath = Array("/proc/self/fd/\(parent)/\(name)".utf8)
        var address = sockaddr_un()
        address.sun_family = sa_family_t(AF_UNIX)
        withUnsafeMutableBytes(of: &address.sun_path) { $0.copyBytes(from: shortPath) }
        let descriptor = socket(AF_UNIX, Int32(SOCK_STREAM.rawValue | SOCK_CLOEXEC.rawValue), 0)
        guard descriptor >= 0 else { throw failure() }
        let isAttached = withUnsafePointer(to: &address) {
            $0.withMemoryRebound(to: sockaddr.self, capacity: 1) {
                attach(descriptor, $0, socklen_t(MemoryLayout<sockaddr_un>.size))
            }
        }
        guard isAttached else {
            let error = failure()
            Glibc.close(descriptor)
            throw error
        }
        return descriptor
    }
}
