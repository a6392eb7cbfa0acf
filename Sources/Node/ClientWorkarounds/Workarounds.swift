import ControlPlane
import Coordination
import NodeCore
import Platform

/// The responses that keep librdkafka and kafka-python out of their known hangs.
///
/// Each is legal in Kafka's protocol, and goes only to a client that has named such software.
/// docs/decisions/0132-the-broker-avoids-client-bugs.md has the bugs.
package struct Workarounds: Sendable {
    package let forwarder: GroupRequestForwarder
    package let lookups: CoordinatorLookups
    package let transactions: StalledTransactions
    package let listing: NodeListing
    package let assignments: EmptyAssignments

    /// `network` is `nil` on a standalone node.
    package init(
        cache: MetadataCache,
        groups: GroupService,
        network: ClusterNetwork?,
        metrics: MetricsRegistry
    ) {
        let nodes = RunningNodes(cache: cache, network: network)
        let counts = WorkaroundMetrics(in: metrics)
        forwarder = GroupRequestForwarder(groups: groups, nodes: nodes, metrics: counts)
        lookups = CoordinatorLookups(nodes: nodes, metrics: counts)
        transactions = StalledTransactions(groups: groups, nodes: nodes, metrics: counts)
        listing = NodeListing(nodes: nodes, metrics: counts)
        assignments = EmptyAssignments(metrics: counts)
    }
}
