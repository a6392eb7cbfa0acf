internal import Bytes
internal import Platform
internal import Synchronization

/// The credentials in use, taken anew from the files whenever those have changed.
///
/// Looked at before each handshake, on a worker; connections that are open keep what they were
/// made with. Files that cannot be used leave the old ones in force.
final class CredentialStore: Sendable {
    private struct State {
        var credentials: Credentials
        var fingerprint: [UInt8]
        /// What was found unusable, so that it is told once.
        var refused: String?
        /// How many days were left when it was last told that there are few.
        var toldDays: Int64?
    }

    private static let log = Logger("tls")
    private static let fewDays: Int64 = 30

    private let files: CredentialFiles
    private let system: FileSystem
    private let worker: Worker
    private let clock: any Clock
    private let state: Mutex<State>

    /// Reads the files here and now.
    init(
        _ files: CredentialFiles,
        _ system: FileSystem,
        worker: Worker,
        clock: any Clock
    ) throws(TLSError) {
        self.files = files
        self.system = system
        self.worker = worker
        self.clock = clock
        let contents = try Credentials.Contents(files, system)
        state = Mutex(
            State(
                credentials: try Credentials(contents, files),
                fingerprint: contents.fingerprint
            )
        )
        warn()
        lookLater()
    }

    /// Connections may last for months.
    private func lookLater() {
        worker.execute(after: .seconds(43_200)) { [weak self] in
            guard let self else { return }
            _ = reread()
            lookLater()
        }
    }

    func current() async -> Credentials {
        await worker.run { self.reread() }
    }

    /// Looks at the files here and now.
    func reread() -> Credentials {
        defer { warn() }
        let old = state.withLock { $0 }
        do {
            let contents = try Credentials.Contents(files, system)
            let fingerprint = contents.fingerprint
            guard fingerprint != old.fingerprint else {
                state.withLock { $0.refused = nil }
                return old.credentials
            }
            let new = try Credentials(contents, files)
            // Nobody would talk to this node any more.
            guard daysLeft(of: new) > 0 || daysLeft(of: old.credentials) <= 0 else {
                throw TLSError.unusable(file: files.certificate, reason: "it has expired")
            }
            state.withLock { $0 = State(credentials: new, fingerprint: fingerprint) }
            Self.log.info("certificates changed: new connections use the new ones")
            return new
        } catch {
            let reason = "\(error)"
            if old.refused != reason {
                state.withLock { $0.refused = reason }
                Self.log.error(
                    "changed certificates cannot be used; the old ones stay in force",
                    ["error": reason]
                )
            }
            return old.credentials
        }
    }

    private func daysLeft(of credentials: Credentials) -> Int64 {
        let seconds = credentials.validUntil - clock.wallMilliseconds / 1_000
        return seconds <= 0 ? 0 : seconds / 86_400 + 1
    }

    /// Once a day, when there are few left.
    private func warn() {
        let days = state.withLock { state -> Int64? in
            let days = daysLeft(of: state.credentials)
            guard days <= Self.fewDays, days != state.toldDays else { return nil }
            state.toldDays = days
            return days
        }
        guard let days else { return }
        Self.log.warning(
            days == 0
                ? "this node's certificate has expired: no other node will connect to it"
                : "this node's certificate expires soon; put a new one in its place",
            ["file": files.certificate, "days-left": "\(days)"]
        )
    }
}
