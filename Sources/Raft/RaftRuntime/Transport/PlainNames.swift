// The released names of the transport's frames stay; these are the same frames in the field's terms.

/// The heartbeat of a whole node.
public typealias NodeHeartbeat = NodeBeat

/// A follower's response to a ``SnapshotChunk``.
public typealias SnapshotResponse = SnapshotAnswer

/// The response to a ``PeerCall``.
public typealias PeerResponse = PeerAnswer

extension NodeHeartbeat {
    /// The sequence number of the last heartbeat received from the peer; 0 before the first.
    public var acknowledged: UInt64 {
        get { answered }
        set { answered = newValue }
    }

    public init(sequence: UInt64, acknowledged: UInt64, incarnation: UInt64) {
        self.init(sequence: sequence, answered: acknowledged, incarnation: incarnation)
    }
}

// Swift cannot give a case a second name, so a `switch` matches the released one.
extension PeerFrame {
    /// The frame ``beat(_:)``.
    public static func heartbeat(_ heartbeat: NodeHeartbeat) -> PeerFrame { .beat(heartbeat) }

    /// The frame ``snapshotAnswer(_:)``.
    public static func snapshotResponse(_ response: SnapshotResponse) -> PeerFrame {
        .snapshotAnswer(response)
    }

    /// The frame ``answer(_:)``.
    public static func response(_ response: PeerResponse) -> PeerFrame { .answer(response) }
}
