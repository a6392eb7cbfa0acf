import Bytes
import ClusterMetadata
import KafkaMessages
import ObjectStorage
import Platform
import Simulator
import TestSupport
import Testing

/// One simulated machine and a store.
final class StoreWorld: @unchecked Sendable {
    let simulation: Simulation
    let platform: SimulatedPlatform
    let store: SimulatedObjectStore

    init(seed: UInt64 = 1) {
        simulation = Simulation(seed: seed)
        platform = SimulatedPlatform(simulation, host: "node")
        store = SimulatedObjectStore(simulation)
    }

    /// The bucket as a new cluster sees it, or a node of the cluster that has `claim`.
    func bucket(incarnation: UInt32 = 1, claim: BucketClaim? = nil) -> Bucket {
        var generator = platform.makeGenerator()
        let token = KafkaUUID(from: &generator)
        let bucket = Bucket(
            store,
            loop: platform.loops[0],
            generator: generator,
            metrics: MetricsRegistry()
        )
        bucket.adopt(claim ?? BucketClaim(incarnation: incarnation, token: token))
        return bucket
    }

    func pass(seconds: Int64) throws {
        try run { [platform] in await platform.loops[0].sleep(nanoseconds: .seconds(seconds)) }
    }

    /// Runs a task on the machine's loop to its end.
    func run<T: Sendable>(_ body: @escaping @Sendable () async throws -> T) throws -> T {
        try unwrap(platform.run(for: .seconds(7 * 86_400), body)).get()
    }
}
