import Bytes
import Raft
import RaftRuntime
import RaftTransport
import Synchronization
import TestSupport
import Testing

/// Stamps are numbered in the order in which either node makes them.
private final class NumberingVerifier: PeerVerifier {
    private let made = Atomic<UInt8>(0)
    /// For each verification, whether the node's own stamp was older than the peer's.
    let wereOrdered = Mutex<[Bool]>([])

    func stamp(for peer: ReplicaID) -> ByteSlice {
        ByteSlice([made.wrappingAdd(1, ordering: .relaxed).newValue])
    }

    func verify(_ peer: ReplicaID, stamp: ByteSlice?, after earlier: ByteSlice?) {
        let isOrdered = (earlier?.array.first ?? .max) < (stamp?.array.first ?? 0)
        wereOrdered.withLock { $0.append(isOrdered) }
    }
}

extension Simulations {
    struct `The stamps of a handshake` {
        @Test func `each side verifies with an own stamp that is older than the peer's`() {
            let (wire, verifier) = (Wire(seed: 1), NumberingVerifier())
            for node in 1...2 as ClosedRange<UInt64> { wire.boot(node) { $0.verifier = verifier } }
            // Both ends of each stream, in both directions.
            let count = 4 * PeerFrame.Stream.allCases.count
            expectTrue(wire.run { verifier.wereOrdered.withLock { $0.count } >= count })
            let wereOrdered = verifier.wereOrdered.withLock { $0 }
            #expect(!wereOrdered.contains(false))
        }
    }
}
