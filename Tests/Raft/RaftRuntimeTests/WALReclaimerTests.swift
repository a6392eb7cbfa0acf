import Bytes
import Platform
import Raft
import TestSupport
import Testing
import WriteAheadLog

@testable import RaftRuntime

/// The WAL has eight files of 64 KiB.
struct WALReclaimerTests {
    private final class Owner: WALReclaimerDelegate, @unchecked Sendable {
        // Unchecked: a test runs on one thread.
        var targets: [UInt64] = []

        func pinnedGroupsKeepFiles(below file: UInt64) { targets.append(file) }
    }

    private let replicas: Replicas
    private var machine: ManualMachine { replicas.machine }
    private var wal: GroupCommitWAL { replicas.wal }

    init() throws { replicas = try Replicas() }

    private func makeReclaimer() -> WALReclaimer {
        WALReclaimer(wal: wal, managers: [replicas.manager], logger: Logger("test"))
    }

    /// Appends an entry of three blocks; returns its file.
    @discardableResult
    private func write(to replica: PartitionReplica) throws -> UInt64 {
        let value = String(repeating: "v", count: 10_000)
        let index = try replica.propose(
            RaftPayload(MemoryStateMachine.Command.set(key: "k", value: value).encoded)
        )
        machine.settle()
        return try unwrap(replica.walStorage?.window[index].position).file
    }

    private func flush(_ replica: PartitionReplica) {
        replica.truncatePrefix(through: replica.info.applied)
    }

    /// One group per file, from 1 to `count`, with its first entry there.
    ///
    /// The later the file, the lower the group's number. The WAL ends in the file after them.
    private func groupsInSuccessiveFiles(_ count: Int) throws -> [PartitionReplica] {
        let groups = try (0..<count).map { try replicas.start(UInt64(count - $0)) }
        groups.forEach(flush)
        for (place, replica) in groups.enumerated() {
            while try write(to: replica) <= UInt64(place + 1) {}
        }
        let files = groups.compactMap { $0.walStorage?.oldestEntryFile }
        let successive = [UInt64](1...UInt64(count))
        expectEqual(files, successive)
        return groups
    }

    @Test func `all groups are asked in one turn, those in the oldest files first`() throws {
        let groups = try groupsInSuccessiveFiles(4)
        var asked: [UInt64] = []
        for replica in groups {
            replica.script.onReleaseWanted = { [group = replica.group] in asked.append(group) }
        }
        let reclaimer = makeReclaimer()
        reclaimer.reclaim(below: 4)
        machine.loop.turn()
        // Of group 1 only the state record is in those files.
        expectEqual(asked, [4, 3, 2])
        flush(groups[1])
        machine.loop.fireTimers()
        expectEqual(asked.count, 5)
        expectEqual(Set(asked.suffix(2)), [4, 2])
    }

    @Test func `each file is released as soon as its last group has left it`() throws {
        let groups = try groupsInSuccessiveFiles(4)
        let reclaimer = makeReclaimer()
        reclaimer.reclaim(below: 4)
        var oldest: [UInt64] = []
        for place in [0, 2, 1, 3] {
            flush(groups[place])
            machine.settle()
            oldest.append(wal.oldestFile)
        }
        expectEqual(oldest, [2, 2, 4, 4])
        expectEqual(reclaimer.status.expectedWait, 0)
    }

    @Test func `a higher target does not wait for an earlier one`() throws {
        let groups = try groupsInSuccessiveFiles(3)
        var isAsked = false
        groups[2].script.onReleaseWanted = { isAsked = true }
        let reclaimer = makeReclaimer()
        reclaimer.reclaim(below: 2)
        machine.settle()
        expectTrue(!isAsked)
        reclaimer.reclaim(below: 4)
        machine.settle()
        expectTrue(isAsked)
        expectTrue(wal.oldestFile == 1)
    }

    @Test func `a group's files are kept by its pin, and by its replica once that runs`() throws {
        _ = try groupsInSuccessiveFiles(3)
        try replicas.restart()
        let (reclaimer, owner) = (makeReclaimer(), Owner())
        for group: UInt64 in 1...3 { reclaimer.pin(group, from: 1) }
        reclaimer.start(delegate: owner)
        machine.settle()
        expectEqual(owner.targets, [3])
        reclaimer.unpin(1)
        reclaimer.unpin(2)
        let late = try replicas.start(3, leads: false)
        reclaimer.unpin(3)
        expectEqual(wal.oldestFile, 1)
        late.campaign()
        machine.settle()
        expectEqual(wal.oldestFile, 1)
        late.script.onReleaseWanted = { [unowned late] in flush(late) }
        machine.loop.fireTimers()
        machine.settle()
        expectEqual(wal.oldestFile, 3)
    }

    @Test func `a stopped reclaimer releases no file of the replicas that stop after it`() throws {
        let replica = try groupsInSuccessiveFiles(1)[0]
        let reclaimer = makeReclaimer()
        reclaimer.reclaim(below: 2)
        machine.settle()
        reclaimer.stop()
        replica.stop()
        machine.settle()
        withExtendedLifetime(reclaimer) { expectEqual(wal.oldestFile, 1) }
    }

    @Test func `a removed replica keeps its files until its tombstone is durable`() throws {
        let replica = try groupsInSuccessiveFiles(1)[0]
        let reclaimer = makeReclaimer()
        reclaimer.reclaim(below: 2)
        machine.loop.turn()
        replica.remove()
        machine.loop.turn()
        expectEqual(wal.oldestFile, 1)
        machine.settle()
        expectEqual(wal.oldestFile, 2)
    }

    /// A file grows while the next one is not ready, and for a commit that is larger than a file.
    @Test(arguments: [(entries: 12, isOldestGrown: true), (entries: 1, isOldestGrown: false)])
    func `entries that cannot be flushed are moved after a file outgrew twice the limit`(
        entries: Int,
        isOldestGrown: Bool
    ) throws {
        let (blocked, busy) = try (replicas.start(1), replicas.start(2))
        blocked.flushPressure = .flushFailing
        busy.script.onReleaseWanted = { [unowned busy] in flush(busy) }
        func commit(_ bytes: Int, to replica: PartitionReplica) throws {
            let value = String(repeating: "v", count: bytes)
            let command = MemoryStateMachine.Command.set(key: "k", value: value)
            try replica.propose(RaftPayload(command.encoded))
            repeat { machine.loop.turn() } while machine.writing.run()
        }
        for _ in 0..<entries { try commit(10_000, to: blocked) }
        // Past half of a file, the next one is prepared.
        if !isOldestGrown { for _ in 0..<2 { try write(to: busy) } }
        try commit(1_100_000, to: busy)
        machine.settle()
        while isOldestGrown, try write(to: busy) == 1 {}
        expectEqual(wal.pressure, .walOverLimit)

        let (reclaimer, owner) = (makeReclaimer(), Owner())
        reclaimer.start(delegate: owner)
        machine.settle()
        withExtendedLifetime(reclaimer) { expectEqual(wal.pressure, .normal) }
    }

    @Test func `under steady load a group is flushed about once per third of the WAL`() throws {
        let groups = try (1...5).map { try replicas.start($0) }
        var flushes: [UInt64: Int] = [:]
        for replica in groups {
            replica.script.onReleaseWanted = { [unowned replica] in
                flushes[replica.group, default: 0] += 1
                flush(replica)
            }
        }
        let (reclaimer, owner) = (makeReclaimer(), Owner())
        reclaimer.start(delegate: owner)
        var (count, file) = (0, UInt64(0))
        while file <= 16 {
            let replica = groups[count % groups.count]
            try replica.propose(
                RaftPayload(
                    MemoryStateMachine.Command.set(
                        key: "k",
                        value: String(repeating: "v", count: 7_000)
                    )
                    .encoded
                )
            )
            machine.settle()
            file = wal.oldestFile + UInt64(wal.liveBytes / (64 << 10)) - 1
            count += 1
            expectEqual(wal.pressure, .normal)
        }
        withExtendedLifetime(reclaimer) {}
        expectTrue(flushes.count == 5 && flushes.values.allSatisfy { (4...8).contains($0) })
    }
}

struct ReclaimTimingTests {
    @Test func `the expected wait grows with the wait, and remembers recent ones`() {
        var timing = ReclaimTiming()
        expectEqual(timing.expectedWait(at: 50), 0)
        timing.requested(at: 100)
        expectEqual(timing.expectedWait(at: 500), 400)
        expectEqual(timing.expectedWait(at: .seconds(60)), ReclaimTiming.maxExpectedWait)
        timing.released(at: 900, wantsMore: true)
        expectEqual(timing.expectedWait(at: 901), 800)
        timing.released(at: 902, wantsMore: true)
        expectEqual(timing.expectedWait(at: 903), 600)
        timing.released(at: 904, wantsMore: false)
        expectEqual(timing.expectedWait(at: 5_000), 0)
    }

    @Test func `a group that leaves a file ends a stall although no file is released`() {
        var timing = ReclaimTiming()
        timing.requested(at: 100)
        expectEqual(timing.stall(at: 700), 600)
        timing.advanced(at: 700)
        expectEqual(timing.stall(at: 750), 50)
        timing.released(at: 800, wantsMore: false)
        expectEqual(timing.stall(at: 9_000), 0)
    }
}
