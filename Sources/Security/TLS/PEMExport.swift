import CLinux
import Glibc
import Platform

/// A node's credentials as PEM files for gRPC, which reads nothing else.
///
/// gRPC never gets the operator's own files, because it aborts the process when it reads an empty
/// certificate or key. These exist only in memory, so that a decrypted key reaches no disk.
final class PEMExport: Sendable {
    private let store: CredentialStore
    private let identity: MemoryFile
    private let authorities: MemoryFile

    init(_ store: CredentialStore) throws(TLSError) {
        let credentials = store.latest
        self.store = store
        (identity, authorities) = try Self.files(of: credentials)
        follow(credentials)
    }

    var files: CredentialFiles {
        CredentialFiles(certificate: identity.path, key: identity.path, authority: authorities.path)
    }

    private static func files(
        of credentials: Credentials
    ) throws(TLSError) -> (MemoryFile, MemoryFile) {
        (
            try MemoryFile(credentials.identity?.pem ?? []),
            try MemoryFile(credentials.authorities.flatMap(\.pem))
        )
    }

    private func follow(_ exported: Credentials) {
        store.worker.execute(after: .seconds(1)) { [weak self] in
            guard let self else { return }
            let current = store.reread()
            // After a failure the old export stays in use, and the next round tries again.
            guard current !== exported, let new = try? Self.files(of: current),
                identity.replace(with: new.0), authorities.replace(with: new.1)
            else { return follow(exported) }
            follow(current)
        }
    }
}

/// A file that lasts as long as this object, and only in this process.
package final class MemoryFile: Sendable {
    private let descriptor = clinux_memory_file()

    init(_ bytes: [UInt8]) throws(TLSError) {
        guard descriptor >= 0, write(descriptor, bytes, bytes.count) == bytes.count else {
            throw .unusable(file: "a file in memory", reason: String(cString: strerror(errno)))
        }
    }

    deinit { close(descriptor) }

    package var path: String { "/proc/self/fd/\(descriptor)" }

    /// Replaces the content, atomically for a reader of ``path``.
    func replace(with other: MemoryFile) -> Bool {
        withExtendedLifetime(other) { dup2(other.descriptor, descriptor) >= 0 }
            && fcntl(descriptor, F_SETFD, FD_CLOEXEC) == 0
    }
}
