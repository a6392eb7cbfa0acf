import Bytes
import ClusterMetadata
import KafkaMessages
import KafkaProtocol
import LogStorage
import ObjectStorage
import Platform
import Simulator
import TestSupport
import Testing

struct `Recovery points in the bucket` {
    /// The steps of one writer of a point, which a test interleaves with those of others.
    private struct Round {
        let world: StoreWorld
        let bucket: Bucket
        let plan: PointPlan
        let collector: Collector

        init(
            _ world: StoreWorld,
            _ bucket: Bucket,
            kept: Int = 2,
            after token: String? = nil,
            origin: RecoveryPointID? = nil
        ) throws {
            (self.world, self.bucket) = (world, bucket)
            let plan = try world.run {
                try await PointPlan(in: bucket, keeping: kept, restoredFrom: origin)
            }
            self.plan = plan
            collector = try world.run {
                try await Collector(listing: bucket, after: token, for: plan)
            }
        }

        func writeParts(
            groups: [RecoveryPart.Group] = [group(0)],
            live: Set<ObjectName> = [],
            partBytes: Int = 1 << 20
        ) throws -> RecoveryPoint {
            var writer = PartWriter(to: bucket, on: world.platform.makeWorker(name: "points"))
            writer.partBytes = partBytes
            return try world.run { [writer, plan] in
                let metadata = try await writer.write(MetadataImage(), key: nil)
                var point = RecoveryPoint(
                    id: plan.id,
                    time: 5,
                    clusterID: "c",
                    nodeCount: 1,
                    metadata: metadata
                )
                point.predecessors = plan.predecessors
                point.parts = try await writer.write([], groups, live: live)
                return point
            }
        }

        func publish(_ point: RecoveryPoint) throws -> PublishedPoint {
            try world.run { [bucket] in try await PublishedPoint(writing: point, to: bucket) }
        }

        func collect(after point: PublishedPoint) throws -> Collector.Report {
            try world.run { [collector] in try await collector.collect(after: point) }
        }

        @discardableResult
        func finish(live: Set<ObjectName> = []) throws -> Collector.Report {
            try collect(after: publish(writeParts(live: live)))
        }
    }

    private static func group(_ number: Int) -> RecoveryPart.Group {
        let offset = RecoveryPart.SavedOffset(
            topic: "t",
            topicID: .zero,
            partition: 1,
            offset: Offset(Int64(number)),
            leaderEpoch: 2,
            metadata: "m"
        )
        return RecoveryPart.Group(id: "group \(number)", partition: 3, offsets: [offset])
    }

    private let world = StoreWorld()
    private let bucket: Bucket

    init() { bucket = world.bucket() }

    private func points() throws -> [String] {
        try world.run { [world] in try await RecoveryPoint.list(in: world.store).map(\.description)
        }
    }

    private func addObjects(_ count: Int) -> [ObjectName] {
        let names = (0..<count).compactMap { _ in bucket.makeName() }
        for name in names { world.store.objects[name.key] = ByteSlice("records") }
        return names
    }

    private func existing(_ names: [ObjectName]) -> [ObjectName] {
        names.filter { world.store.objects[$0.key] != nil }
    }

    private func isWhole(_ point: RecoveryPoint) -> Bool {
        existing(([point.metadata] + point.parts).map(\.name)).count == point.parts.count + 1
    }

    private func reason(_ body: () throws -> Any) -> ObjectStoreError.Reason? {
        #expect(throws: ObjectStoreError.self) { try body() }?.reason
    }

    @Test func `the newest are kept with their parts, and nothing else`() throws {
        for _ in 0..<11 { try Round(world, bucket).finish() }
        try expectEqual(points(), ["1-10", "1-11"])
        expectEqual(world.store.objects.keys.count { $0.hasPrefix("data/") }, 4)
    }

    @Test func `objects stay if they are live, new, foreign or of a later cluster`() throws {
        let old = addObjects(2)
        let later = ObjectName(incarnation: 2, writer: 1, sequence: 1).key
        let foreign = ["data/notes.txt", "data/1/A/01", "points/latest", "points/01-1", later]
        for key in foreign { world.store.objects[key] = ByteSlice("x") }
        let round = try Round(world, bucket)
        let new = addObjects(1)
        let report = try round.finish(live: [old[0]])
        expectEqual(existing(old + new), [old[0]] + new)
        expectEqual(report.deletedObjects, 1)
        expectEqual(report.deletedBytes, 7)
        expectTrue(foreign.allSatisfy { world.store.objects[$0] != nil })
    }

    // AutoMQ #2660 and #3392.
    @Test func `1,001 objects are collected, also if single keys fail to be deleted`() throws {
        let names = addObjects(1_001)
        let round = try Round(world, bucket)
        let published = try round.publish(round.writeParts())
        world.store.condition = .flaky(percent: 2)
        let report = try round.collect(after: published)
        expectTrue(!report.failures.isEmpty)
        expectTrue(report.failures.count == existing(names).count)
        expectEqual(report.deletedObjects, 1_001 - report.failures.count)
        world.store.condition = .healthy
        try expectEqual(Round(world, bucket).finish().deletedObjects, report.failures.count)
        #expect(existing(names).isEmpty)
    }

    @Test func `a bucket beyond one round's listing is collected in turns`() throws {
        let names = addObjects(Collector.maxPages + 50)
        world.store.pageKeys = 1
        let first = try Round(world, bucket)
        try expectEqual(first.finish().deletedObjects, Collector.maxPages)
        let second = try Round(world, bucket, after: first.collector.nextToken)
        expectTrue(try second.finish().missing.isEmpty)
        expectTrue(existing(names).isEmpty)
        expectTrue(second.collector.nextToken == nil)
    }

    @Test func `a late root loses to the point that collected its parts`() throws {
        let deposed = try Round(world, bucket)
        let late = try deposed.writeParts()
        try Round(world, bucket).finish()
        expectTrue(!isWhole(late))
        expectEqual(reason { try deposed.publish(late) }, .alreadyExists)
    }

    @Test func `a late root that wins is whole, and the loser collects nothing`() throws {
        let deposed = try Round(world, bucket)
        let late = try deposed.writeParts()
        let successor = try Round(world, bucket)
        _ = try deposed.publish(late)
        expectEqual(reason { try successor.finish() }, .alreadyExists)
        try Round(world, bucket).finish()
        expectTrue(isWhole(late))
    }

    @Test func `a root under the number of an expired point is neither reported nor kept`() throws {
        let deposed = try Round(world, bucket)
        let late = try deposed.writeParts()
        for _ in 0..<3 { try Round(world, bucket).finish() }
        expectEqual(reason { try deposed.publish(late) }, .alreadyExists)
        expectTrue(try Round(world, bucket, kept: 10).finish().missing.isEmpty)
        try expectEqual(points(), ["1-2", "1-3", "1-4"])
    }

    @Test func `a slow collector spares the points that follow its own`() throws {
        let slow = try Round(world, bucket)
        let published = try slow.publish(slow.writeParts())
        let next = try Round(world, bucket)
        let point = try next.writeParts()
        _ = try next.publish(point)
        try expectEqual(slow.collect(after: published).deletedObjects, 0)
        expectTrue(try isWhole(point) && points() == ["1-1", "1-2"])
    }

    @Test(arguments: [true, false])
    func `nothing is deleted while a kept point is damaged`(isRoot: Bool) throws {
        try Round(world, bucket).finish()
        let round = try Round(world, bucket)
        let point = try round.writeParts()
        _ = try round.publish(point)
        let key = isRoot ? point.id.key : point.parts[0].name.key
        world.store.objects[key] = ByteSlice([UInt8](repeating: 1, count: 200))
        let garbage = addObjects(1)
        let error = #expect(throws: ObjectStoreError.self) { try Round(world, bucket).finish() }
        expectEqual(error?.location.hasSuffix(key), true)
        expectTrue(try existing(garbage) == garbage && points() == ["1-1", "1-2", "1-3"])
        try Round(world, bucket).finish()
        expectTrue(try existing(garbage).isEmpty && points() == ["1-3", "1-4"])
    }

    @Test
    func `a cluster that lost the prefix deletes nothing, and its successor keeps its points`()
        throws
    {
        try Round(world, bucket).finish()
        let garbage = addObjects(1)
        let old = try Round(world, bucket, kept: 1)
        let published = try old.publish(old.writeParts())
        let successor = try Round(world, world.bucket(incarnation: 2))
        try world.run { [new = successor.bucket] in try await new.ownership.takeOver() }
        expectEqual(reason { try old.collect(after: published) }, .notOwner)
        expectEqual(existing(garbage), garbage)
        try successor.finish()
        expectTrue(try points() == ["1-2", "2-1"] && isWhole(published.point))
    }

    @Test func `a restored cluster and its predecessor delete nothing that the other needs`() throws
    {
        let shared = addObjects(2)
        try Round(world, bucket).finish(live: Set(shared))
        let restored = world.bucket(incarnation: 2)
        for _ in 0..<3 { try Round(world, restored, kept: 1).finish(live: [shared[0]]) }
        expectTrue(try points() == ["1-1", "2-3"] && existing(shared) == shared)
        try expectEqual(pointToRestore(), "2-3")
        // The predecessor has no generation, so it may be of the release that these would stop.
        expectTrue(
            world.store.objects["points/2-3"] == nil && world.store.objects["owners/2"] == nil
        )

        try Round(world, bucket, kept: 1).finish()
        expectTrue(try points() == ["1-2", "2-3"] && existing(shared) == [shared[0]])
        try expectEqual(pointToRestore(), "1-2")

        let third = world.bucket(incarnation: 3)
        try world.run { try await third.ownership.takeOver() }
        #expect(world.store.objects["owners/2"] != nil)
        expectEqual(reason { try Round(world, restored) }, .notOwner)
        try Round(world, third, kept: 1).finish()
        expectTrue(try points() == ["3-1"] && existing(shared).isEmpty)
    }

    @Test(arguments: [true, false])
    func `a takeover before the first point keeps the real points, not a rehearsal's`(
        ownerWentOn: Bool
    ) throws {
        try Round(world, bucket).finish()
        let rehearsal = world.bucket(incarnation: 2)
        for _ in 0..<3 { try Round(world, rehearsal).finish() }
        if ownerWentOn { try Round(world, bucket).finish() }
        let real = RecoveryPointID(incarnation: 1, number: ownerWentOn ? 2 : 1)
        let restored = world.bucket(incarnation: 3)
        try world.run { try await restored.ownership.takeOver() }
        if ownerWentOn { try expectEqual(pointToRestore(), "1-2") }
        try Round(world, restored, origin: real).finish()
        try expectEqual(points(), [real.description, "3-1"])
    }

    private func pointToRestore() throws -> String? {
        try world.run { [store = world.store] in
            let points = try await RecoveryPoint.list(in: store)
            return try await OwnerListing(of: store).newest(of: points, in: store)?.description
        }
    }

    @Test func `a restarted node deletes nothing, then what its points explain, then the rest`()
        throws
    {
        let known = addObjects(1)
        try Round(world, bucket).finish(live: Set(known))
        let unknown = addObjects(1)
        let restarted = world.bucket(claim: bucket.claim)
        restarted.ownership.connect(MemoryGenerationLog(), hasRestarted: true)
        try Round(world, restarted, kept: 1).finish()
        expectTrue(try points() == ["1-1", "1-2"] && existing(known) == known)
        try world.pass(seconds: 30)
        try Round(world, restarted, kept: 1).finish()
        expectTrue(try points() == ["1-3"] && existing(known + unknown) == unknown)
        try world.pass(seconds: 86_400)
        try Round(world, restarted, kept: 1).finish()
        #expect(existing(unknown).isEmpty)
        expectEqual(world.store.objects.keys.count { $0.hasPrefix("owners/1.") }, 2)
    }

    @Test func `many groups are divided into bounded parts`() throws {
        let groups = (0..<100).map(Self.group)
        let point = try Round(world, bucket).writeParts(groups: groups, partBytes: 1_000)
        expectTrue(point.parts.count > 1)
        expectTrue(point.parts.allSatisfy { $0.byteCount <= 1_000 })
        let read = try point.parts.flatMap { part in
            try world.run { [world] in try await part.read(from: world.store).groups }
        }
        expectEqual(read, groups)
    }

    @Test func `every changed or missing byte of a root is an error`() throws {
        let point = try Round(world, bucket).writeParts()
        let bytes = point.encoded().bytes
        try expectEqual(RecoveryPoint(decoding: bytes), point)
        for place in 0..<bytes.count {
            var changed = bytes.withUnsafeBytes { Array($0) }
            changed[place] ^= 0x10
            #expect(throws: MalformedBytes.self) { try RecoveryPoint(decoding: ByteSlice(changed)) }
            #expect(throws: MalformedBytes.self) {
                try RecoveryPoint(decoding: bytes.prefix(place))
            }
        }
    }
}
