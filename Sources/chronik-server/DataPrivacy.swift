import Broker
import Glibc
import Platform

/// Keeps other users of the machine from the files that can hold credentials.
///
/// Any client may create a user at any time, so this does not depend on the settings. The owner and
/// the group keep their access.
enum DataPrivacy {
    private static let others = mode_t(S_IRWXO)

    /// Applies to every file that the process makes from now on; call it before there are threads.
    static func restrictNewFiles() { umask(umask(others) | others) }

    /// Closes the directories that release 0.1.0 or an operator has made.
    static func restrictDirectories(in dataDirectory: String) {
        for name in DirectoryLayout.credentialDirectories {
            let path = dataDirectory + "/" + name
            var status = stat()
            guard stat(path, &status) == 0, status.st_mode & others != 0,
                chmod(path, status.st_mode & 0o7777 & ~others) != 0
            else { continue }
            let reason = String(cString: strerror(errno))
            Logger("server").warning(
                "other users can enter a directory that may hold credentials; run chmod o-rwx on it",
                ["path": path, "error": reason]
            )
        }
    }
}
