import HTTP
import KafkaClient
import KafkaMessages
import KafkaTLS
import Platform
import Security

/// Connects to advertised listeners as a client on this machine would.
struct ListenerCheck {
    private let options: ConnectionOptions
    private let settings: ClientSettings
    private let bootstrap: [SocketAddress]
    private let loop: EventLoop

    init(
        _ options: ConnectionOptions,
        of target: TargetCluster,
        on loop: EventLoop
    ) throws(CommandError) {
        self.options = options
        self.loop = loop
        var settings = try options.clientSettings()
        settings.check = target
        (self.settings, bootstrap) = (settings, try options.brokers())
    }

    /// The cluster as the first bootstrap address that responds describes it.
    func checkBootstrap() async -> (findings: [Finding], cluster: MetadataResponse?) {
        var (findings, cluster): ([Finding], MetadataResponse?) = ([], nil)
        for address in bootstrap {
            do {
                let response = try await metadata(from: address)
                cluster = cluster ?? response
                findings.append(finding("bootstrap", address))
            } catch {
                findings.append(Finding(.failed, "bootstrap", error.atFirstContact(with: settings)))
            }
        }
        return (findings, cluster)
    }

    /// Checks, on every broker, the listener that the bootstrap addresses lead to.
    func checkBrokers(of cluster: MetadataResponse) async -> [Finding] {
        var findings: [Finding] = []
        for (id, address) in cluster.addresses {
            let check = "node \(id)"
            if let finding = Self.unusable(address, check, reachedBy: bootstrap) {
                findings.append(finding)
                continue
            }
            do {
                _ = try await metadata(from: address)
                findings.append(finding(check, address))
            } catch {
                findings.append(Finding(.failed, check, error.commandError))
            }
        }
        return findings
    }

    /// Checks the members' other listeners, which may be meant for other networks and other users.
    func checkOthers(
        in members: AdminDocument,
        of cluster: MetadataResponse
    ) async throws -> [Finding] {
        var findings: [Finding] = []
        for member in try members.list("members") {
            let id = try member.id("id")
            guard let checked = cluster.addresses.first(where: { $0.id == id })?.address else {
                let remedy = "start it, or see `chronik cluster health`"
                findings.append(
                    Finding(
                        .failed,
                        "node \(id)",
                        "is not among the brokers that clients see",
                        remedy: remedy
                    )
                )
                continue
            }
            for listener in try member.list("listeners") {
                guard let address = SocketAddress(try listener.text("address")), address != checked
                else { continue }
                let check = "node \(id) \(try listener.text("name"))"
                findings.append(try await checkOther(check, address, try listener.text("protocol")))
            }
        }
        return findings
    }

    private func checkOther(
        _ check: String,
        _ address: SocketAddress,
        _ security: String
    ) async throws(CommandError) -> Finding {
        if Self.unusable(address, check, reachedBy: bootstrap) != nil {
            return Finding(.skipped, check, "\(address) is for clients on that node")
        }
        // Credentials go only to the listener that the operator gave them for.
        var anonymous = ClientSettings(clientID: settings.clientID)
        if security.hasSuffix("SSL") { anonymous.tls = BrokerTLS(tls: try options.tls()) }
        do {
            try await SocketConnection.connect(to: address, anonymous, on: loop).close()
            return Finding(.ok, check, "\(address) responds (\(security), without a login)")
        } catch {
            return Finding(.warning, check, error.commandError)
        }
    }

    /// A finding if a loopback address is advertised to a client that connected through another
    /// address.
    static func unusable(
        _ address: SocketAddress,
        _ check: String,
        reachedBy bootstrap: [SocketAddress]
    ) -> Finding? {
        let isLoopback = { (address: SocketAddress) in
            HTTPURL("http://\(address)")?.isLoopback == true
        }
        guard isLoopback(address), !bootstrap.contains(where: isLoopback) else { return nil }
        return Finding(
            .failed,
            check,
            "advertises \(address), which a client on another machine takes for itself",
            remedy: "set its advertised.listeners to an address that clients can reach"
        )
    }

    private func metadata(from address: SocketAddress) async throws(ClientError) -> MetadataResponse
    {
        let client = ClusterClient(bootstrap: [address], settings, on: loop)
        defer { client.close() }
        return try await client.refresh([])
    }

    private func finding(_ check: String, _ address: SocketAddress) -> Finding {
        let security = [
            settings.tls == nil ? "plaintext" : "TLS", settings.sasl?.mechanism.rawValue,
        ]
        return Finding(
            .ok,
            check,
            "\(address) responds (\(security.compactMap { $0 }.joined(separator: ", ")))"
        )
    }
}

extension MetadataResponse {
    /// The advertised addresses, by node id.
    var addresses: [(id: Int32, address: SocketAddress)] {
        brokers.map { ($0.nodeId, SocketAddress(host: $0.host, port: UInt16(clamping: $0.port))) }
            .sorted { $0.0 < $1.0 }
    }
}
