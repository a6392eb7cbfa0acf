import ClusterMetadata
import KafkaProtocol

/// Follows the ``MetadataService``, which retains it and calls it on the first event loop.
package protocol MetadataObserver: Sendable {
    /// An image was published; `delta` is empty if no broker, topic or configuration has changed.
    func imageChanged(_ delta: MetadataDelta, in metadata: MetadataService)

    func leadershipChanged(isLeader: Bool)

    func votersChanged(to voters: [NodeID])
}

extension MetadataObserver {
    package func imageChanged(_ delta: MetadataDelta, in metadata: MetadataService) {}
    package func leadershipChanged(isLeader: Bool) {}
    package func votersChanged(to voters: [NodeID]) {}
}
