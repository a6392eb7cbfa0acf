import Bytes
import KafkaProtocol
import Platform
import Simulator
import TestSupport
import Testing

@testable import LogStorage

/// What a start makes of direct writes, after power cuts, failures and damage.
struct WrittenAheadRecoveryTests {
    private typealias Step = (DirectlyWrittenLog) throws -> Void

    /// Both ways of writing, with rolls, truncations within and across files, and a restart.
    private var steps: [Step] {
        [
            { $0.propose(2_000, 20, 2_500) }, { try $0.writeDirectly() },
            { $0.commit(through: 1) }, { try $0.flush() },
            { $0.propose(3_000, 3_000, 3_000) }, { try $0.writeDirectly() },
            { $0.elect(keeping: 2) }, { $0.propose(1_500, 4_000) }, { try $0.writeDirectly() },
            { $0.propose(30) }, { $0.writeInline() }, { $0.commit() }, { try $0.flush() },
            { $0.propose(40) }, { $0.writeInline() },
            { $0.propose(6_000, 2_000) }, { try $0.writeDirectly() },
            { $0.elect(keeping: $0.durable - 1) }, { $0.propose(50) }, { $0.writeInline() },
            { $0.commit() }, { try $0.flush() },
            { $0.propose(60) }, { $0.writeInline() },
            { $0.propose(6_500) }, { try $0.writeDirectly() },
            { try $0.restart() }, { $0.commit() }, { try $0.flush() },
        ]
    }

    @Test func `the power may fail at any change`() throws {
        var (change, isDone) = (0, false)
        while !isDone {
            change += 1
            let replica = try DirectlyWrittenLog(seed: UInt64(change), segmentBytes: 7_000)
            var changes = 0
            // The count goes on through the restart among the steps.
            replica.disk.failure = { [unowned replica] operation, _ in
                guard operation != .read else { return nil }
                changes += 1
                if changes == change { replica.disk.changesUntilPowerCut = 1 }
                return nil
            }
            for step in steps where replica.disk.isOn {
                do { try step(replica) } catch { try #require(!replica.disk.isOn, "\(error)") }
            }
            isDone = changes < change
            replica.disk.failure = nil
            try replica.restart()
            replica.propose(2_000)
            expectTrue(try replica.writeDirectly() != nil, "after \(change) changes")
            try replica.checkAll()
        }
        #expect(change > 100)
    }

    @Test(arguments: 1...sized(14, full: 40) as ClosedRange<UInt64>)
    func `no order of writes, failures and power cuts loses a referenced batch`(
        seed: UInt64
    ) throws {
        var random = Simulation(seed: seed).makeGenerator()
        let replica = try DirectlyWrittenLog(seed: seed, segmentBytes: 8_000)
        let disk = replica.disk
        for _ in 0..<60 {
            var failsIn = random.chance(1, in: 6) ? 1 + random.below(12) : 0
            let reason: FileError.Reason = random.chance(1, in: 2) ? .noSpace : .inputOutput
            disk.failure = { operation, _ in
                // A file that cannot be removed is for the next start.
                guard operation != .read, operation != .remove else { return nil }
                failsIn -= 1
                return failsIn == 0 ? reason : nil
            }
            if random.chance(1, in: 10) { disk.changesUntilPowerCut = 1 + random.below(12) }
            take(stepOf: replica, &random)
            (disk.failure, disk.changesUntilPowerCut) = (nil, .max)
            if !disk.isOn || random.chance(1, in: 20) { try replica.restart() }
            if random.chance(1, in: 4) { try replica.checkReferences() }
        }
        try replica.restart()
        try replica.checkAll(allowsPadding: true)
    }

    private func take(stepOf replica: DirectlyWrittenLog, _ random: inout SeededGenerator) {
        let log = replica.log
        let uncommitted = replica.committed + random.below(replica.durable - replica.committed + 1)
        switch random.below(12) {
        case 0..<4:
            for _ in 0...random.below(3) { replica.propose(500 + random.below(3_000)) }
            _ = try? replica.writeDirectly()
        case 4, 5:
            replica.propose(random.below(2_000))
            replica.writeInline()
        case 6..<9:
            replica.commit(through: uncommitted)
            _ = try? replica.flush()
        case 9: replica.elect(keeping: uncommitted)
        case 10: _ = try? replica.rewrite(log.segments.last?.offsets ?? .zero..<Offset(1))
        default:
            log.deleteRecords(before: log.logEndOffset)
            _ = log.applyRetention(now: replica.now)
        }
    }

    @Test func `a flush writes what lies before a referenced file, and adopts that file`() throws {
        let replica = try DirectlyWrittenLog(segmentBytes: 3_000)
        replica.propose(500, 500)
        replica.writeInline()
        replica.propose(2_500)
        try replica.writeDirectly()
        try replica.restart()
        expectEqual(replica.logFiles, [replica.file(2)])
        replica.commit(through: 2)
        expectTrue(try replica.flush() > 0)
        replica.commit()
        try expectEqual(replica.flush(), 0)
        try replica.checkAll()
        try replica.checkIndexes()
    }

    @Test func `batches that a start recovers get their index entries`() throws {
        let replica = try DirectlyWrittenLog(segmentBytes: 7_000)
        replica.propose(2_000, 20, 2_000, 2_000, 2_000, 2_000)
        try replica.writeDirectly()
        try replica.restart()
        try replica.checkAll()
        try replica.checkIndexes()
    }

    @Test(arguments: [false, true], [false, true])
    func `a batch that was never referenced is cut, unless the checkpoint may be old`(
        isAfterReference: Bool,
        cutsRest: Bool
    ) throws {
        let replica = try DirectlyWrittenLog()
        replica.propose(2_000)
        try replica.writeDirectly()
        if !isAfterReference {
            replica.commit()
            try replica.flush()
        }
        replica.propose(100)
        _ = try unwrap(replica.beginDirectWrite()).perform()
        let before = replica.disk.contents(replica.file(0))
        try expectNil(replica.reopen(cutsRest: cutsRest).damage)
        replica.disk.powerOn()
        let after = replica.disk.contents(replica.file(0))
        expectEqual(after, (cutsRest ? replica.batches[0].bytes.array : before))
    }

    @Test func `a start leaves padding alone`() throws {
        let replica = try DirectlyWrittenLog()
        replica.propose(2_000)
        try replica.writeDirectly()
        let syncs = replica.disk.syncs
        try expectEqual(replica.reopen().intactCount, 1)
        expectEqual(replica.disk.syncs, syncs)
    }

    // MARK: Damage

    @Test(arguments: [1, 2], [0, 7, 8, 11, 12, 15, 16, 17, 23, 26, 60, 70])
    func `a flipped bit loses the references from its batch on, and no file is changed`(
        batch: Int,
        byte: Int
    ) throws {
        let replica = try DirectlyWrittenLog()
        replica.propose(2_000, 20, 2_000, 2_000)
        try replica.writeDirectly()
        let position = replica.batches[..<batch].reduce(byte) { $0 + $1.bytes.count }
        replica.disk.damage(replica.file(0)) { $0[position] ^= 0x40 }
        replica.disk.powerOn()
        let before = replica.disk.paths.sorted().map(replica.disk.contents)
        let found = try replica.reopen()
        expectTrue(found.intactCount == 1)
        expectTrue(found.damage != nil)
        expectTrue(!found.isReadError)
        expectEqual(replica.disk.paths.sorted().map(replica.disk.contents), before)
        replica.log.finishScan(found)
        #expect(replica.log.leftovers.isEmpty)
        replica.elect(keeping: 2)
        try replica.checkAll()
    }

    @Test func `a missing file is damage, and a read error may pass`() throws {
        let replica = try DirectlyWrittenLog(segmentBytes: 3_000)
        replica.propose(2_000, 2_000, 2_000)
        try replica.writeDirectly()
        replica.disk.failure = { operation, _ in operation == .read ? .inputOutput : nil }
        let location = try unwrap(replica.entries[0].location)
        let damage = #expect(throws: SegmentDamage.self) {
            try location.read(in: replica.log.home, epoch: LeaderEpoch(1))
        }
        expectEqual(damage?.isReadError, true)
        replica.disk.failure = { operation, path in
            operation == .read && path.hasSuffix(".log") ? .inputOutput : nil
        }
        expectTrue(try replica.reopen().isReadError)
        replica.disk.failure = nil
        try expectEqual(replica.reopen().intactCount, 3)
        replica.disk.lose(replica.file(1))
        let found = try replica.reopen()
        expectTrue(found.intactCount == 1)
        expectTrue(!found.isReadError)
        replica.log.finishScan(found)
        let unflushed = replica.log.leftovers.unflushed
        expectTrue(unflushed.contains(replica.file(2)))
        expectTrue(!unflushed.contains(replica.file(0)))
    }

    @Test func `a reference does not fit another batch at its place`() throws {
        let replica = try DirectlyWrittenLog()
        replica.propose(2_000)
        try replica.writeDirectly()
        let old = try unwrap(replica.entries[0].location)
        replica.elect(keeping: 0)
        replica.propose(2_000)
        try replica.writeDirectly()
        for epoch in [LeaderEpoch(1), LeaderEpoch(2)] {
            #expect(throws: SegmentDamage.self) { try old.read(in: replica.log.home, epoch: epoch) }
        }
    }

    @Test func `no changed location passes, and none traps`() throws {
        let replica = try DirectlyWrittenLog()
        replica.propose(2_000, 2_000)
        try replica.writeDirectly()
        let good = try unwrap(replica.entries[1].location).encoded().array
        var changed = good.indices.map { Array(good[..<$0]) } + [good + [0]]
        for place in good.indices {
            for mask in [0x01, 0x7f, 0xff] as [UInt8] {
                changed.append(good)
                changed[changed.count - 1][place] ^= mask
            }
        }
        for bytes in changed {
            guard let location = try? BatchLocation(decoding: ByteSlice(bytes)) else { continue }
            let references = [(location, LeaderEpoch(1))]
            let found = try replica.log.beginScan(of: references, cutsRest: true, now: 1).perform()
            expectTrue(found.intactCount == 0)
            expectTrue(found.damage != nil)
            #expect(throws: SegmentDamage.self) {
                try location.read(in: replica.log.home, epoch: LeaderEpoch(1))
            }
        }
    }
}
