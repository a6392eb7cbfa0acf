import HTTP
import KafkaClient
import KafkaMessages
import Platform

/// Asks the nodes of a development cluster whether they are ready, without any credentials.
final class DevReadiness {
    enum Goal {
        /// The node serves clients, and knows all other nodes.
        case serving
        /// Its replicas have caught up too, so that another node may stop.
        case inSync
    }

    private let nodeCount: Int
    private let context: CommandContext
    /// Made at its first use, so that a cluster with the usual settings starts without libcurl.
    private var http: CurlClient?

    init(nodeCount: Int, _ context: CommandContext) {
        self.nodeCount = nodeCount
        self.context = context
    }

    func hasReached(_ goal: Goal, _ settings: DevSettings) async throws(CommandError) -> Bool {
        switch (goal, settings.openBroker, settings.adminURL) {
        case (.serving, let broker?, _), (.inSync, let broker?, nil):
            return await knowsAllNodes(broker)
        case (_, _, let url?):
            return try await isInSync(url, trusting: settings.certificateFile)
        case (_, nil, nil):
            throw .usage(
                "a node with neither a PLAINTEXT listener nor an admin port cannot be watched",
                remedy: "leave out --set admin.addr=none"
            )
        }
    }

    private func knowsAllNodes(_ broker: SocketAddress) async -> Bool {
        let settings = ClientSettings(clientID: "chronik")
        let client = ClusterClient(bootstrap: [broker], settings, on: context.loop)
        defer { client.close() }
        return (try? await client.refresh([]))?.brokers.count == nodeCount
    }

    private func isInSync(_ url: HTTPURL, trusting file: String?) async throws(CommandError) -> Bool
    {
        var request = HTTPRequest(.get, url.appending("readyz/replicas"))
        request.authorityFile = file
        let client = try httpClient()
        do {
            return try await client.send(request).isSuccess
        } catch {
            // Any other failure is that of a node that does not listen yet.
            guard error.isUntrusted else { return false }
            throw CommandError(
                "the certificate of the admin port is not accepted: \(error.detail)",
                remedy: "give admin.tls.cert.file a valid certificate for the address \(url.host)"
            )
        }
    }

    private func httpClient() throws(CommandError) -> CurlClient {
        if let http { return http }
        let options = CurlClient.Options(
            name: "dev",
            timeoutMilliseconds: 5_000,
            authorityFile: nil,
            authoritySetting: "admin.tls.cert.file"
        )
        do {
            let client = try CurlClient(options, on: context.platform)
            http = client
            return client
        } catch {
            throw CommandError(error.detail)
        }
    }
}
