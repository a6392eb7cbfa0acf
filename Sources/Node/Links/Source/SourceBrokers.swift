import ClusterMetadata
import KafkaClient
import Platform

extension LinkContext {
    /// Keeps the brokers of the source's last metadata in ours, for every node and across restarts.
    func rememberBrokers(of link: ClusterLink, at source: SourceCluster) async {
        let listed = source.client.routes.brokers.sorted { $0.key < $1.key }
            .prefix(ClusterLink.maxAddresses)
            .map { BrokerEndpoint(host: $0.value.host, port: $0.value.port) }
        guard image.featureLevel >= .level4, !listed.isEmpty,
            listed != image.links.brokers(of: link)
        else { return }
        // The next round tries again.
        try? await write(.link(.rememberBrokers(of: link, listed)))
    }
}
