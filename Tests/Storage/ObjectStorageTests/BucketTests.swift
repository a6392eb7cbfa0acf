import Bytes
import ClusterMetadata
import LogStorage
import ObjectStorage
import Platform
import Simulator
import TestSupport
import Testing

struct BucketTests {
    private let body = ObjectBody(ByteSlice("records"))

    private func refusal(_ world: StoreWorld, _ bucket: Bucket) -> ObjectStoreError.Reason? {
        let errors = [
            #expect(throws: ObjectStoreError.self) {
                try world.run { try await bucket.write(body, to: "refused") }
            },
            #expect(throws: ObjectStoreError.self) {
                try world.run { try await bucket.delete(["kept"]) }
            },
        ]
        expectTrue(world.store.objects["refused"] == nil && world.store.objects["kept"] != nil)
        expectTrue(errors[0] == errors[1] && bucket.failure == errors[0])
        return errors[0]?.reason
    }

    @Test func aSecondClusterNeitherWritesNorDeletes() throws {
        let world = StoreWorld()
        let first = world.bucket()
        try world.run { try await first.write(body, to: "kept") }
        expectEqual(refusal(world, world.bucket()), .notOwner)
        let peer = world.bucket(claim: first.claim)
        try world.run { try await peer.write(body, to: "more") }
        #expect(peer.makeName() != first.makeName())
    }

    @Test func aRestoredClusterFencesTheEarlierOneOnlyByTakingOver() throws {
        let world = StoreWorld()
        let (old, restored) = (world.bucket(), world.bucket(incarnation: 2))
        try world.run { try await old.write(body, to: "kept") }
        try world.run { try await restored.write(body, to: "new") }
        try world.run { try await old.write(body, to: "more") }
        try world.run { try await restored.ownership.takeOver() }
        expectEqual(refusal(world, old), .notOwner)
        let (peer, new) = (world.bucket(claim: old.claim?.written), world.bucket())
        expectEqual(refusal(world, peer), .notOwner)
        expectEqual(refusal(world, new), .notOwner)
        expectEqual(peer.failure?.detail.hasSuffix("stop this cluster"), true)
        expectEqual(new.failure?.detail.hasSuffix("`chronik-server restore`"), true)
    }

    @Test(arguments: 1...40 as ClosedRange<UInt64>)
    func oneOfRacingClustersWinsWhateverResponsesAreLost(seed: UInt64) throws {
        let world = StoreWorld(seed: seed)
        world.store.condition = .flaky(percent: 40)
        let buckets = (0..<3).map { _ in world.bucket() }
        let owners = try world.run {
            let races = buckets.map { bucket in
                Task.immediate(executorPreference: world.platform.loops[0]) {
                    while true {
                        do throws(ObjectStoreError) {
                            try await bucket.ownership.confirm()
                            return true
                        } catch {
                            if error.reason == .notOwner { return false }
                        }
                    }
                }
            }
            var owners = 0
            for race in races where await race.value { owners += 1 }
            return owners
        }
        expectEqual(owners, 1)
    }

    @Test func aFailureLastsUntilThatKindOfRequestSucceeds() throws {
        let world = StoreWorld()
        let bucket = world.bucket()
        try world.run { try await bucket.write(body, to: "kept") }
        world.store.condition = .full
        _ = try? world.run { try await bucket.write(body, to: "more") }
        _ = try world.run { try await bucket.reader.get("kept", .whole(limit: 100)) }
        expectEqual(bucket.failure?.reason, .noSpace)
        world.store.condition = .healthy
        try world.run { try await bucket.write(body, to: "more") }
        expectNil(bucket.failure)
    }
}
