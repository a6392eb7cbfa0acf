import ClusterMetadata
import Platform
import Raft
import RaftRuntime
import Synchronization

/// Counts the bytes that cross racks, and apart from them those for which that is unknown.
///
/// It is unknown if this node or the other end has no known rack. Bytes within a rack count in
/// neither metric. A series that could never rise does not exist, because its zero would be false.
package final class RackTraffic: Sendable {
    private static let crossRack = (
        name: "chronik_cross_rack_bytes_total",
        help: "Bytes sent to nodes and consumers in other racks."
    )
    private static let unknownRack = (
        name: "chronik_unknown_rack_bytes_total",
        help: "Bytes that may cross racks, because the rack of one end is unknown."
    )

    private let rack: String?
    private let unknownProduce: Counter
    private let unknownFetch: Counter
    private let crossRackFetch: Counter?

    /// - Parameters:
    ///   - rack: This node's rack, as the protocol carries it.
    ///   - peers: The bytes sent to other nodes; `nil` on a standalone node.
    ///   - published: The metadata, which has the racks of the other nodes.
    ///   - registry: Gets the series.
    package init(
        rack: String?,
        peers: PeerByteCounters?,
        published: PublishedImage,
        in registry: MetricsRegistry
    ) {
        let (cross, unknown) = (Self.crossRack, Self.unknownRack)
        self.rack = rack
        unknownProduce = registry.counter(
            unknown.name,
            unknown.help,
            labels: ["traffic": "produce"]
        )
        unknownFetch = registry.counter(unknown.name, unknown.help, labels: ["traffic": "fetch"])
        crossRackFetch =
            rack == nil
            ? nil : registry.counter(cross.name, cross.help, labels: ["traffic": "fetch"])
        guard let peers else { return }
        let replication = ReplicationBytes(rack: rack, peers: peers, published: published)
        let labels: KeyValuePairs = ["traffic": "replication"]
        registry.sampled(unknown.name, unknown.help, kind: .counter, labels: labels) {
            Double(replication.totals().unknown)
        }
        guard rack != nil else { return }
        registry.sampled(cross.name, cross.help, kind: .counter, labels: labels) {
            Double(replication.totals().crossRack)
        }
    }

    /// Counts a produce request; no version of it carries the client's rack.
    package func countProduce(bytes: Int) { unknownProduce.increment(by: bytes) }

    /// Counts a fetch response; `clientRack` is empty if the request named none.
    package func countFetch(bytes: Int, clientRack: String) {
        guard let crossRackFetch, !clientRack.isEmpty else {
            return unknownFetch.increment(by: bytes)
        }
        if clientRack != rack { crossRackFetch.increment(by: bytes) }
    }
}

/// Splits the bytes sent to other nodes by their racks when it is read, so that sending looks up
/// nothing.
///
/// Each read classifies only the new bytes, so the totals never fall when a node changes its rack.
private final class ReplicationBytes: Sendable {
    struct Totals {
        var crossRack: UInt64 = 0
        var unknown: UInt64 = 0
    }

    private struct State {
        var totals = Totals()
        var classified: [ReplicaID: UInt64] = [:]
    }

    private let rack: String?
    private let peers: PeerByteCounters
    private let published: PublishedImage
    private let state = Mutex(State())

    init(rack: String?, peers: PeerByteCounters, published: PublishedImage) {
        self.rack = rack
        self.peers = peers
        self.published = published
    }

    func totals() -> Totals {
        let image = published.current
        return state.withLock { state in
            for (peer, sent) in peers.totals {
                let new = sent - (state.classified.updateValue(sent, forKey: peer) ?? 0)
                if let rack, let other = image.broker(peer.node)?.rack {
                    if other != rack { state.totals.crossRack += new }
                } else {
                    state.totals.unknown += new
                }
            }
            return state.totals
        }
    }
}
