import CLinux
import Glibc
import Platform

/// The user whose node runs in a data directory.
struct DirectoryOwner {
    private static let serviceUser = "chronik"

    private let user: uid_t
    private let group: gid_t

    /// Makes root create its files as that user, so that even an interrupted command leaves none
    /// that the service cannot open.
    ///
    /// Call it before any threads start.
    static func adopt(of path: String) {
        guard geteuid() == 0, let owner = existing(path) ?? future(path), owner.user != 0,
            clinux_create_files_as(owner.user, owner.group) != 0
        else { return }
        ChronikServer.printError(
            "warning: cannot create files as user \(owner.user); afterwards run chown -R"
                + " \(owner.user):\(owner.group) on \(Logger.escapingControls(path))"
        )
    }

    private static func existing(_ path: String) -> DirectoryOwner? {
        var status = stat()
        guard stat(path, &status) == 0 else { return nil }
        return DirectoryOwner(user: status.st_uid, group: status.st_gid)
    }

    /// The owner of the nearest parent, or the package's user in place of root.
    private static func future(_ path: String) -> DirectoryOwner? {
        let start = path.utf8.first == UInt8(ascii: "/") ? "/" : "./"
        var names = path.split(separator: "/")
        while names.popLast() != nil {
            guard let parent = existing(start + names.joined(separator: "/")) else { continue }
            if parent.user != 0 { return parent }
            break
        }
        guard let entry = getpwnam(serviceUser)?.pointee else { return nil }
        return DirectoryOwner(user: entry.pw_uid, group: entry.pw_gid)
    }
}
