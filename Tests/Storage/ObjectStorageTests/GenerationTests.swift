import Bytes
import ClusterMetadata
import LogStorage
import ObjectStorage
import Platform
import Simulator
import TestSupport
import Testing

/// A cluster's metadata, which can be copied and can stop committing.
final class MemoryGenerationLog: GenerationLog, @unchecked Sendable {
    var applied: BucketGenerations? = BucketGenerations()
    var commitsLeft = Int.max

    func copy() -> MemoryGenerationLog {
        let copy = MemoryGenerationLog()
        copy.applied = applied
        return copy
    }

    func catchUp() async throws(ObjectStoreError) {}

    func replace(
        _ old: BucketGenerations,
        with new: BucketGenerations
    ) async throws(ObjectStoreError) {
        guard commitsLeft > 0 else { throw ObjectStoreError(.unavailable, at: "", "no leader") }
        commitsLeft -= 1
        if applied == old { applied = new }
    }
}

struct `Generations of the bucket` {
    private let world = StoreWorld()
    private let log = MemoryGenerationLog()
    private let original: Bucket

    init() throws {
        original = world.bucket()
        original.ownership.connect(log, hasRestarted: false)
        try #require(raise(original) == nil)
    }

    private func restart(from log: MemoryGenerationLog) -> Bucket {
        let bucket = world.bucket(claim: original.claim?.written)
        bucket.ownership.connect(log, hasRestarted: true)
        return bucket
    }

    private func failure(
        _ body: @escaping @Sendable () async throws -> Void
    ) -> ObjectStoreError.Reason? {
        do { try world.run(body) } catch { return (error as? ObjectStoreError)?.reason ?? .damaged }
        return nil
    }

    private func raise(_ bucket: Bucket) -> ObjectStoreError.Reason? {
        failure { try await bucket.ownership.raise() }
    }

    private func upload(_ bucket: Bucket) -> ObjectStoreError.Reason? {
        failure { try await bucket.write(ObjectBody(ByteSlice("records")), to: "object") }
    }

    @Test func `an old copy changes nothing until it takes over, which fences the original`() {
        let copy = restart(from: log.copy())
        expectNil(raise(original))
        let before = world.store.objects
        expectEqual(raise(copy), .notOwner)
        expectEqual(upload(copy), .notOwner)
        expectTrue(world.store.objects == before)
        expectTrue(!copy.ownership.isConfirmed)
        expectNil(failure { try await copy.ownership.takeOver() })
        expectEqual(upload(original), .notOwner)
        expectNil(upload(copy))
        expectNil(copy.failure)
    }

    @Test func `a fresh copy loses to the original that runs, however often it restarts`() {
        let copied = log.copy()
        let copies = (0..<3).map { _ in restart(from: copied) }
        for copy in copies {
            expectNil(raise(copy))
            expectEqual(copy.ownership.deletionScope, .nothing)
        }
        expectNil(upload(original))
        expectNil(raise(restart(from: log)))
        for copy in copies { expectTrue(upload(copy) == .notOwner && raise(copy) == .notOwner) }
        expectNil(raise(original))
    }

    @Test func `a process that slept through a copy's probation does not take the prefix back`()
        throws
    {
        let copy = restart(from: log.copy())
        expectNil(raise(copy))
        try world.pass(seconds: 31)
        expectNil(raise(copy))
        expectEqual(copy.ownership.deletionScope, .accountedFor)
        expectEqual(upload(original), .notOwner)
        expectNil(upload(copy))
    }

    @Test(arguments: [true, false])
    func `a crash within a raise leaves the prefix the cluster's own`(isWritten: Bool) {
        log.commitsLeft = 1
        if !isWritten { world.store.condition = .full }
        expectTrue(raise(original) != nil)
        expectTrue(log.applied?.intended != nil)
        (log.commitsLeft, world.store.condition) = (.max, .healthy)
        let restarted = restart(from: log)
        expectNil(upload(restarted))
        expectNil(raise(restarted))
        expectEqual(log.applied?.written?.number, 3)
        expectNil(log.applied?.intended)
    }

    @Test func `nodes that raise at once never take each other for copies`() throws {
        world.store.condition = .flaky(percent: 30)
        let nodes = (0..<5).map { _ in restart(from: log) }
        try world.run { [world] in
            let races = nodes.map { node in
                Task.immediate(executorPreference: world.platform.loops[0]) {
                    for _ in 0..<20 {
                        _ = try? await node.ownership.raise()
                        #expect(node.failure?.reason != .notOwner)
                    }
                }
            }
            for race in races { await race.value }
        }
        expectTrue(nodes.allSatisfy { $0.ownership.hasRaised })
    }

    @Test func `an empty prefix, another cluster's and an old copy of the own get no object`()
        throws
    {
        let old = world.store.objects
        expectNil(raise(original))
        let current = world.store.objects
        for objects in [[:], ["owners/1": ByteSlice("another\n")], old] {
            world.store.objects = objects
            expectTrue(upload(original) == .notOwner)
            expectTrue(!original.ownership.isConfirmed)
            if objects != old {
                expectEqual(failure { try await original.ownership.takeOver() }, .notOwner)
            }
            expectEqual(world.store.objects, objects)
        }
        world.store.objects = current
        expectTrue(upload(original) == nil)
        expectTrue(original.ownership.isConfirmed)
    }

    @Test(arguments: [true, false])
    func `an upload fails if it went to an empty mount point`(isMountedAgain: Bool) {
        let volume = world.store.objects
        world.store.onChange = { [store = world.store] key, _ in
            store.objects = isMountedAgain ? volume : store.objects.filter { $0.key == key }
        }
        expectEqual(upload(original), (isMountedAgain ? .unavailable : .notOwner))
        #expect(original.failure != nil)
    }

    @Test func `another cluster's prefix is not taken for the own by a stray generation`() {
        world.store.objects["owners/1"] = ByteSlice("another\n")
        expectTrue(upload(original) == .notOwner)
        expectTrue(!original.ownership.isConfirmed)
        expectEqual(raise(original), .notOwner)
    }

    @Test func `a copy of the prefix from before its generations gets no object`() {
        world.store.objects = world.store.objects.filter { $0.key == "owners/1" }
        world.store.objects[RecoveryPointID(incarnation: 1, number: 1).key] = ByteSlice("root")
        expectEqual(upload(restart(from: log)), .notOwner)
        expectEqual(world.store.objects.count, 2)
        expectNil(failure { try await original.ownership.takeOver() })
        expectNil(upload(original))
    }

    @Test func `a rehearsal never takes over from a cluster that went on after it`() throws {
        let restored = world.bucket(incarnation: 2)
        let isUnresponsive = try world.run { [world] in
            let standing = try await restored.ownership.confirm()
            for incarnation in [1, 2] as [UInt32] {
                let point = RecoveryPointID(incarnation: incarnation, number: 1)
                world.store.objects[point.key] = ByteSlice("root")
            }
            var watch = PredecessorWatch()
            _ = try await watch.isUnresponsive(in: restored, standing)
            await world.platform.loops[0].sleep(nanoseconds: .seconds(48 * 3_600))
            return try await watch.isUnresponsive(in: restored, standing)
        }
        expectTrue(!isUnresponsive)
    }

    @Test func `a predecessor counts as inactive a day after its last generation`() throws {
        let restored = world.bucket(incarnation: 2)
        let found = try world.run { [world, original] in
            var (watch, found) = (PredecessorWatch(), [Bool]())
            for step in 0..<5 {
                if step == 2 { try await original.ownership.raise() }
                found.append(
                    try await watch.isUnresponsive(in: restored, restored.ownership.confirm())
                )
                await world.platform.loops[0].sleep(nanoseconds: .seconds(13 * 3_600))
            }
            return found
        }
        expectEqual(found, [false, false, false, false, true])
    }
}
