import Bytes
import Platform
import Security
import Synchronization

/// The credentials in use, which are reloaded whenever their files change.
///
/// The files are read on a worker. Open connections keep the credentials that they were made with.
/// If the new files are unusable, the old credentials stay in force.
final class CredentialStore: Sendable {
    private struct State {
        var credentials: Credentials
        /// Why the files cannot be used, if they differ from the credentials in force.
        var refused: String?
        /// Stores that did not open, so that their keys are not derived again every second.
        var unreadable: Credentials.Contents?
        /// Changed files that are checked again at each reload; opening a store derives its keys.
        var opened: Credentials?
        /// The number of days that were left at the last expiry warning.
        var reportedDays: Int64?
    }

    static let log = Logger("tls")
    private static let fewDays: Int64 = 30

    let worker: Worker
    /// Why peers might refuse the credentials that were read first.
    let initialDoubts: [String]
    private let system: FileSystem
    private let clock: any Clock
    private let state: Mutex<State>

    /// Reads the files synchronously.
    init(
        _ role: TLSRole,
        _ system: FileSystem,
        worker: Worker,
        clock: any Clock
    ) throws(TLSError) {
        self.system = system
        self.worker = worker
        self.clock = clock
        let credentials = try Credentials(try Credentials.Contents(role, system), role)
        initialDoubts = try Self.check(credentials, role, clock, isReplacement: false)
        state = Mutex(State(credentials: credentials))
        warn()
        lookLater()
    }

    private static func check(
        _ credentials: Credentials,
        _ role: TLSRole,
        _ clock: any Clock,
        isReplacement: Bool
    ) throws(TLSError) -> [String] {
        let doubts = try CertificateCheck(credentials, role, clock).run(
            isReplacement: isReplacement
        )
        for reason in doubts {
            log.warning(
                "other nodes may refuse this node's certificate",
                ["file": role.certificateFile, "reason": reason]
            )
        }
        return doubts
    }

    /// Schedules a periodic reload, because connections may last for months without a handshake.
    private func lookLater() {
        worker.execute(after: .seconds(1)) { [weak self] in
            guard let self else { return }
            _ = reread()
            lookLater()
        }
    }

    /// The credentials from the last read; never waits for the disk.
    var latest: Credentials { state.withLock { $0.credentials } }

    /// As of the last read; never waits for the disk.
    var status: CertificateStatus {
        state.withLock { CertificateStatus(expiries: $0.credentials.expiries, refusal: $0.refused) }
    }

    private var role: TLSRole { latest.role }

    /// Reads and checks other stores, and changes nothing.
    func prepare(_ stores: KeyStoreOptions) throws(TLSError) -> Credentials {
        let role = role.with(stores)
        let new = try Credentials(try Credentials.Contents(role, system), role)
        // Treat warnings as errors, because a request must not disconnect the node from its peers.
        if let reason = try CertificateCheck(new, role, clock).run(isReplacement: true).first {
            throw .unusable(file: role.certificateFile, reason: reason)
        }
        return new
    }

    /// Installs `new`; if `old` is given, only if those credentials are still in force.
    func install(_ new: Credentials, replacing old: Credentials? = nil) {
        state.withLock { if old == nil || $0.credentials === old { $0 = State(credentials: new) } }
        Self.log.info(
            "certificates changed: new connections use the new ones",
            ["file": new.role.certificateFile]
        )
    }

    private func open(
        _ contents: Credentials.Contents,
        after old: Credentials
    ) throws(TLSError) -> Credentials {
        if let known = state.withLock({ $0.opened }), known.contents == contents { return known }
        do {
            let new = try Credentials(contents, old.role)
            state.withLock { if $0.credentials === old { $0.opened = new } }
            return new
        } catch {
            state.withLock { if $0.credentials === old { $0.unreadable = contents } }
            throw error
        }
    }

    func current() async -> Credentials {
        await worker.run { self.reread() }
    }

    /// Reloads the files synchronously.
    func reread() -> Credentials {
        defer { warn() }
        let old = state.withLock { $0 }
        let role = old.credentials.role
        do {
            let contents = try Credentials.Contents(role, system)
            guard contents != old.credentials.contents else {
                state.withLock { ($0.refused, $0.unreadable) = (nil, nil) }
                return old.credentials
            }
            guard contents != old.unreadable else { return old.credentials }
            let new = try open(contents, after: old.credentials)
            // Check only a changed certificate: removing an authority must take effect even if it
            // invalidates ours.
            if contents.certificate != old.credentials.contents.certificate {
                _ = try Self.check(new, role, clock, isReplacement: true)
            }
            install(new, replacing: old.credentials)
            return latest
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

    /// Logs a warning once per day while a certificate of the chain is about to expire.
    private func warn() {
        let days = state.withLock { state -> Int64? in
            let days = daysLeft(of: state.credentials)
            guard days <= Self.fewDays, days != state.reportedDays else { return nil }
            state.reportedDays = days
            return days
        }
        guard let days else { return }
        let first = latest.expiries[0]
        Self.log.warning(
            days == 0
                ? "the certificate has expired, and new connections fail; put a new one in its place"
                : "the certificate expires soon; put a new one in its place",
            ["file": first.file, "days-left": "\(days)", "subject": first.subject]
        )
    }
}
