import Bytes
import ClusterMetadata
import KafkaMessages
import KafkaProtocol
import Platform
import RaftRuntime
import Simulator
import TestSupport
import Testing

@testable import Broker
@testable import ControlPlane
@testable import NodeCore

/// Reads of the metadata as of now, on a node that is not as far.
struct MetadataReadTests {
    /// Responds that more is committed than will ever be.
    private struct LeaderAhead: NodeCalls {
        let livePeers: [NodeID: UInt64] = [:]

        func call(
            _ node: NodeID,
            _ operation: NodeOperation,
            _ payload: ByteRope,
            within nanoseconds: Nanoseconds
        ) async throws(PeerCallError) -> ByteSlice {
            MetadataAttempt.responded(.outcomes([]), position: Offset(1 << 40)).encoded()
        }
    }

    @Test func `a node that lags serves nothing stale, and each request waits for itself`() throws {
        let cluster = try NodeCluster(seed: 47)
        let controller = try cluster.metadata(of: [], by: cluster.machine(1)).controllerId
        let lagging = try unwrap(cluster.machines.first { $0.id != NodeID(controller) })
        let metadata = try unwrap(lagging.node).admin.metadata
        let waits = try cluster.perform(seconds: 90) { loop in
            await metadata.connect(LeaderAhead(), others: [], owner: nil)
            let reads = [0, 20].map { delay in
                Task(executorPreference: loop) {
                    await loop.sleep(nanoseconds: .seconds(Int64(delay)))
                    let began = loop.clock.monotonicNanoseconds
                    let image = try? await metadata.linearizableImage()
                    expectNil(image)
                    return (loop.clock.monotonicNanoseconds - began) / .seconds(1)
                }
            }
            var waits: [Int64] = []
            for read in reads { waits.append(await read.value) }
            return waits
        }
        expectEqual(waits, [30, 30])
    }
}
