import Bytes

/// A kind of state that a cluster keeps; the raw values are in JSON and in `--accept`.
package enum StateKind: String, CaseIterable, Sendable, BinaryCodable {
    case records
    /// A topic with its partitions and its configuration.
    case topic
    /// The committed offsets of consumer and streams groups.
    case positions
    case groupConfiguration = "group-config"
    /// The records that a share group has settled, and when the others are due.
    case deliveryState = "delivery"
    /// Producer ids, sequences and transactions.
    case producers
    case schemas
    case acl
    case quota
    case user
    case delegationToken = "delegation-token"
    /// Subscriptions to the metrics of clients.
    case clientMetrics = "client-metrics"
    case link
    /// The Iceberg table of a topic, with its `iceberg.*` keys.
    case table
}
