import Bytes
import NodeCore
import Platform

/// A node's response to ``NodeOperation/clock``.
struct ClockReading: Sendable, Equatable, BinaryCodable {
    let wall: WallTime
    /// `nil` while the node is starting.
    let trusted: TrustedTime?

    static let layout = Layout(
        Self.init,
        fields: Field(\.wall, as: TrustedTime.timeLayout.typed(as: WallTime.self)),
        Field(\.trusted, as: .trailing(TrustedTime.layout))
    ).ignoringTrailingBytes
}

/// The time on which the system clocks of a majority of the nodes agree: their median.
struct ClockAgreement {
    struct Peer {
        /// Milliseconds by which the peer's system clock is ahead of this node's.
        let offset: Milliseconds
        /// The time of the peer's system clock.
        let wall: WallTime
        private(set) var trusted: TrustedTime?

        /// `age`: milliseconds since the reading; `ownWall`: this node's system clock now.
        init(_ reading: ClockReading, age: Milliseconds, ownWall: WallTime) {
            wall = reading.wall + age
            offset = wall - ownWall
            trusted = reading.trusted
            if let reference = trusted?.reference { trusted?.advance(by: age, to: reference + age) }
        }
    }

    /// Milliseconds by which the agreed time is ahead of this node's system clock.
    let offset: Milliseconds
    private let nodeCount: Int
    /// The trusted times of the peers whose reference matches the agreed time, earliest first.
    private let others: [TrustedTime]

    /// `nil` without such a majority; `nodeCount` includes this node if `ownVotes`.
    init?(of peers: [Peer], nodeCount: Int, ownVotes: Bool = true) {
        let offsets = (peers.map(\.offset) + (ownVotes ? [0] : [])).sorted()
        guard offsets.count > nodeCount / 2 else { return nil }
        let median = offsets[(offsets.count - 1) / 2]
        guard offsets.count(where: { abs($0 - median) <= ClusterClock.maxSkew }) > nodeCount / 2
        else { return nil }
        offset = abs(median) <= ClusterClock.precision ? 0 : median
        self.nodeCount = nodeCount
        others = peers.compactMap { peer in
            let agreed = peer.wall - peer.offset + median
            return peer.trusted.flatMap {
                abs($0.reference - agreed) <= ClusterClock.maxSkew ? $0 : nil
            }
        }
        .sorted { $0.time < $1.time }
    }

    /// The initial state for a node without a record, which must not vouch for a clock that its
    /// peers doubt.
    var model: TrustedTime? {
        others.first(where: \.hasJumped) ?? others.first(where: \.isSettled) ?? others.first
    }

    /// A peer's state that ends this node's doubt.
    ///
    /// One peer that has kept running explains a downtime. A jump that this node has seen, as when
    /// its machine was suspended, takes half of the nodes.
    func witness(for own: TrustedTime) -> TrustedTime? {
        guard !own.isSettled else { return nil }
        let settled = others.filter(\.isSettled)
        let isExplained = !own.hasJumped && !others.contains(where: \.hasJumped)
        return isExplained || 2 * settled.count >= nodeCount ? settled.first : nil
    }
}
