import Raft
import TestSupport
import Testing

@testable import RaftRuntime

struct NodeLivenessTests {
    private static let peer = ReplicaID(2)

    private static func heartbeat(_ sequence: UInt64, of incarnation: UInt64) -> NodeHeartbeat {
        NodeHeartbeat(sequence: sequence, acknowledged: 0, incarnation: incarnation)
    }

    private static func following() -> NodeLiveness {
        var liveness = NodeLiveness(incarnation: 1, timeout: 4)
        liveness.follow([peer])
        return liveness
    }

    @Test func `a late heartbeat of an earlier incarnation is ignored`() {
        var liveness = Self.following()
        _ = liveness.tick()
        _ = liveness.received(Self.heartbeat(9, of: 10), from: Self.peer)
        let restart = liveness.received(Self.heartbeat(1, of: 20), from: Self.peer)
        expectEqual(restart?.restarted, [Self.peer])
        let late = liveness.received(Self.heartbeat(10, of: 10), from: Self.peer)
        expectNil(late)
        expectEqual(liveness.liveIncarnations, [Self.peer: 20])
    }

    @Test func `a node is live again after a later process under its id has gone`() {
        var liveness = Self.following()
        _ = liveness.tick()
        _ = liveness.received(Self.heartbeat(1, of: 10), from: Self.peer)
        _ = liveness.received(Self.heartbeat(1, of: 20), from: Self.peer)
        for _ in 0..<6 {
            _ = liveness.tick()
            _ = liveness.change()
        }
        #expect(liveness.liveIncarnations.isEmpty)
        let back = liveness.received(Self.heartbeat(8, of: 10), from: Self.peer)
        expectEqual(back?.view.isResponsive(Self.peer), true)
        expectEqual(back?.restarted, [Self.peer])
        expectEqual(liveness.liveIncarnations, [Self.peer: 10])
    }
}
