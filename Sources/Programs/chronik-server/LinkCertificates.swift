import Broker
import ClusterMetadata
import Configuration
import Operations
import Platform
import Synchronization
import TLS

/// Reports the certificates in the credentials files that links use.
///
/// A link reads its files only when it connects, and any node may have to connect next.
final class LinkCertificates: Sendable {
    private static let interval = Nanoseconds.seconds(2)

    private let directory: String
    private let admin: NodeAdmin
    private let health: CertificateHealth
    private let files: FileSystem
    private let worker: Worker
    private let byName = Mutex<[String: ClientCertificates]>([:])

    init(directory: String, of node: Node, health: CertificateHealth, on platform: RealPlatform) {
        self.directory = directory
        self.health = health
        admin = node.admin
        files = platform.files
        worker = platform.makeWorker(name: "link-tls")
    }

    /// Runs until the process ends.
    func start() {
        admin.metrics.collected(
            "chronik_link_tls_certificate_expiry_timestamp_seconds",
            "The earliest expiry in the stores of a link's credentials, in seconds since 1970.",
            kind: .gauge,
            labels: ["credentials"]
        ) { [self] in
            byName.withLock { $0 }.sorted { $0.key < $1.key }.compactMap { name, read in
                read.status.expiries.first.map { .init([name], Double($0.validUntil)) }
            }
        }
        worker.execute { self.reread() }
    }

    private func reread() {
        let old = byName.withLock { $0 }
        var new: [String: ClientCertificates] = [:]
        for name in Set(admin.image.links.all.compactMap(\.credentials)) {
            // The link itself reports a credentials file that it cannot read.
            guard let file = try? ClientProperties(path: directory + "/" + name, environment: [:]),
                file.values[.tls] != nil
            else { continue }
            new[name] = ClientCertificates(file.stores, fileSystem: files, previous: old[name])
        }
        byName.withLock { [new] in $0 = new }
        for name in Set(old.keys).union(new.keys) {
            health.set("link credentials \(name)", to: new[name]?.status)
        }
        worker.execute(after: Self.interval.rawValue) { self.reread() }
    }
}
