import Bytes
import Platform
import Raft
import TestSupport
import Testing
import WriteAheadLog

@testable import RaftRuntime

struct ReclaimProgressTests {
    @Test func `any group's flush is progress, and a flush that drops nothing is none`() throws {
        let replicas = try Replicas()
        let (machine, groups) = (replicas.machine, try (1...3).map { try replicas.start($0) })
        let value = String(repeating: "v", count: 30_000)
        let payload = RaftPayload(MemoryStateMachine.Command.set(key: "k", value: value).encoded)
        for replica in groups + groups {
            try replica.propose(payload)
            machine.settle()
        }
        let reclaimer = WALReclaimer(
            wal: replicas.wal,
            managers: [replicas.manager],
            logger: Logger("test")
        )
        reclaimer.reclaim(below: 2)
        machine.settle()
        var stalls: [Int64] = []
        for _ in 0..<2 {
            machine.clock.now += .seconds(7)
            groups[2].truncatePrefix(through: groups[2].info.applied)
            machine.settle()
            stalls.append(reclaimer.status.stalledFor)
        }
        expectEqual(stalls, [0, .seconds(7)])
        expectEqual(replicas.wal.oldestFile, 1)
    }
}
