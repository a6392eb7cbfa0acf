import KafkaClient
import Platform

/// The leaders of a topic's partitions, shared by the producers or consumers of one event loop.
final class LeaderCache: @unchecked Sendable {
    // Unchecked: confined to the cluster client's loop.
    let cluster: ClusterClient
    private let topic: String
    private var leaders: [Int32: SocketAddress] = [:]
    /// Callers that share the refresh in progress; `nil` while there is none.
    private var waiters: [UnsafeContinuation<Void, Never>]?

    init(_ layout: TopicLayout, _ cluster: ClusterClient) {
        self.cluster = cluster
        topic = layout.topic
        update(layout)
    }

    func leader(of partition: Int32) -> SocketAddress? { leaders[partition] }

    /// Waits out the retry backoff, then reads the metadata again.
    func refresh() async {
        guard waiters == nil else {
            return await suspend(unless: waiters == nil) { waiters?.append($0) }
        }
        waiters = []
        await cluster.backOff()
        // After a failure the callers try the old leaders, until their retry timeout.
        if let layout = try? await TopicLayout.read(topic, from: cluster) { update(layout) }
        for waiter in waiters.take() ?? [] { waiter.resume() }
    }

    private func update(_ layout: TopicLayout) {
        leaders = [:]
        for leader in layout.leaders {
            for partition in leader.partitions { leaders[partition] = leader.address }
        }
    }
}
