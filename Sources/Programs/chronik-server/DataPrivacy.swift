import Glibc
import NodeCore
import Platform
import Synchronization

/// Keeps other users of the machine from the files that can hold credentials.
///
/// The owner and the group keep their access. Nothing changes until ``protect()``, so that backups
/// and monitoring can still read the files of a node without users as another user.
final class DataPrivacy: CredentialProtection {
    private static let others = mode_t(S_IRWXO)

    private let paths: [String]
    private let privateMask: mode_t
    private let isProtected = Atomic(false)

    /// Call it before any threads start.
    ///
    /// A directory that was protected stays so: its logs may still hold the credentials of deleted
    /// users.
    init(dataDirectory: String) {
        paths = DirectoryLayout.credentialDirectories.map { dataDirectory + "/" + $0 }
        let mask = umask(Self.others)
        umask(mask)
        privateMask = mask | Self.others
        let modes = paths.compactMap(Self.mode(of:))
        if modes.count > 1, modes.allSatisfy({ $0 & Self.others == 0 }) { protect() }
    }

    /// Denies other users those directories, and every file that the process creates afterwards.
    func protect() {
        guard !isProtected.exchange(true, ordering: .relaxed) else { return }
        umask(privateMask)
        for path in paths {
            guard let mode = Self.mode(of: path), mode & Self.others != 0,
                chmod(path, mode & ~Self.others) != 0
            else { continue }
            let reason = String(cString: strerror(errno))
            Logger("server").warning(
                "other users can enter a directory that may hold credentials; run chmod o-rwx on it",
                ["path": path, "error": reason]
            )
        }
    }

    private static func mode(of path: String) -> mode_t? {
        var status = stat()
        return stat(path, &status) == 0 ? status.st_mode & 0o7777 : nil
    }
}
