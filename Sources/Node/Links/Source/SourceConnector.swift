import ClusterMetadata
import KafkaClient
import KafkaMessages
import Mirroring
import NodeCore
import Platform
import Synchronization

/// Opens every connection to a link's source, for the data path too.
final class SourceConnector: MirrorSources {
    private static let maxResponseBytes = 128 << 20

    private let published: PublishedImage
    private let credentials: (any LinkCredentials)?
    private let refusal: String?
    /// By link, the share of its fetched partitions that this node leads.
    private let shares = Mutex<[KafkaUUID: Double]>([:])

    init(published: PublishedImage, settings: LinkSettings) {
        self.published = published
        (credentials, refusal) = (settings.credentials, settings.refusal)
    }

    /// Connects to nothing yet; with `anyCluster`, for a link whose source is not known so far.
    func client(
        for link: ClusterLink,
        anyCluster: Bool = false,
        on loop: EventLoop
    ) async throws(LinkError) -> ClusterClient {
        if let refusal { throw LinkError(refusal) }
        let bootstrap = link.bootstrap.map { SocketAddress(host: $0.host, port: $0.port) }
        guard !bootstrap.isEmpty else { throw LinkError("the link has no bootstrap address") }
        var settings = ClientSettings(clientID: link.clientID)
        settings.maxResponseBytes = Self.maxResponseBytes
        settings.retryTimeout = .seconds(2)
        if !anyCluster { settings.check = SourceIdentity(clusterID: link.sourceClusterID) }
        if let name = link.credentials {
            let login = try await login(named: name, at: bootstrap)
            (settings.tls, settings.sasl) = (login.tls, login.sasl)
        }
        // The source has advertised these addresses to this login, so a client would use them
        // anyway.
        let known = published.read { $0.links.brokers(of: link) }
            .map { SocketAddress(host: $0.host, port: $0.port) }
        // An address that the source no longer lists may be down, and take long to show it.
        let addresses =
            known.filter(bootstrap.contains) + known.filter { !bootstrap.contains($0) }
            + bootstrap.filter { !known.contains($0) }
        return ClusterClient(bootstrap: addresses, settings, on: loop)
    }

    /// Whoever may create a link must not be able to have a password sent to a host of their choice.
    private func login(
        named name: String,
        at bootstrap: [SocketAddress]
    ) async throws(LinkError) -> SourceLogin {
        do {
            try ClusterLink.checkName(name, of: "a credentials file")
        } catch {
            throw LinkError(error.message)
        }
        guard let credentials else {
            throw LinkError("credentials files need link.credentials.dir; set it on every node")
        }
        let login = try await credentials.login(named: name)
        if let other = bootstrap.first(where: { !login.allowedAddresses.contains($0) }) {
            throw LinkError(
                "the credentials file '\(name)' is not for \(other); list that address in the"
                    + " file's bootstrap.servers"
            )
        }
        return login
    }

    func setShares(_ new: [KafkaUUID: Double]) { shares.withLock { $0 = new } }

    // MARK: For the data path

    func client(for id: KafkaUUID, on loop: EventLoop) async throws(ClientError) -> ClusterClient {
        guard let link = published.read({ $0.links[id] }) else {
            throw .unsupported("the link has been deleted")
        }
        do {
            return try await client(for: link, on: loop)
        } catch {
            throw .unsupported(error.description)
        }
    }

    func bytesPerSecond(of id: KafkaUUID) -> Int? {
        let (rate, nodes) = published.read { ($0.links[id]?.bytesPerSecond, $0.brokers.count) }
        guard let rate else { return nil }
        let share = shares.withLock { $0[id] } ?? 1 / Double(max(1, nodes))
        return max(1, Int(Double(min(rate, 1 << 50)) * share))
    }
}

/// Keeps a link off another cluster that has taken over its source's address.
private struct SourceIdentity: ConnectionCheck {
    let clusterID: String

    func admit(_ connection: SocketConnection, timeout: Nanoseconds) async throws(ClientError) {
        let request = MetadataRequest(topics: [])
        let found = try await connection.call(request, versions: 4...Int16.max, timeout: timeout)
        guard found.clusterId != clusterID else { return }
        throw .otherCluster(
            "\(connection.address) belongs to cluster \((found.clusterId ?? "").quotedInput), but"
                + " the link's source is \(clusterID.quotedInput); correct the link's addresses, or"
                + " fail the link over if its source is gone"
        )
    }
}
