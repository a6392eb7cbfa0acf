package import Platform

/// The counters of a node's groups, readable from any thread.
package final class RaftRuntimeMetrics: Sendable {
    /// Messages that a replica rejected as invalid.
    package let refusedMessages: Counter
    /// Messages for groups this node does not have.
    package let strayMessages: Counter
    /// Times a replica of this node became leader.
    package let elections: Counter
    package let snapshotsSent: Counter
    package let snapshotsReceived: Counter
    package let throttledBytes: Counter

    /// Creates counters that are not registered anywhere.
    package init() {
        refusedMessages = Counter()
        strayMessages = Counter()
        elections = Counter()
        snapshotsSent = Counter()
        snapshotsReceived = Counter()
        throttledBytes = Counter()
    }

    package init(in registry: MetricsRegistry, nodeID: Int32) {
        refusedMessages = registry.counter(
            "chronik_raft_refused_messages_total",
            "Invalid messages that a replica has received."
        )
        strayMessages = registry.counter(
            "chronik_raft_stray_messages_total",
            "Messages for groups this node does not have."
        )
        elections = registry.counter(
            "raft_leader_elections_total",
            "Times a replica of this node became leader.",
            labels: ["node_id": "\(nodeID)"]
        )
        snapshotsSent = registry.counter(
            "raft_snapshot_transfers_total",
            "Snapshots of this node that arrived at a follower.",
            labels: ["node_id": "\(nodeID)"]
        )
        snapshotsReceived = registry.counter(
            "chronik_raft_snapshots_received_total",
            "Snapshots that arrived here."
        )
        throttledBytes = registry.counter(
            "chronik_raft_throttled_bytes_total",
            "Bytes sent to new replicas under a replication throttle."
        )
    }
}
