import Bytes
import Raft
import RaftRuntime
import RaftTesting
import Synchronization
import TestSupport
import Testing

struct StorageSuiteTests {
    private static let memory = RaftLogStorageFixture(make: {
        MemoryLogStorage(membership: Membership())
    })

    @Test func `the storage in memory passes, and is not crashed`() throws {
        let report = try RaftLogStorageSuite(Self.memory).run()
        expectTrue(report.scenarios == 14)
        expectTrue(report.changes > 400)
        expectTrue(report.crashes == 0)
    }

    @Test func `a durable storage passes`() throws {
        expectTrue(try RaftLogStorageSuite(JournalStorage.fixture()).run().crashes > 40)
    }

    @Test func `a storage that loads its entries after a restart passes`() throws {
        let fixture = RaftLogStorageFixture(
            make: { JournalStorage() },
            reopenAfterCrash: { crashed in
                crashed.journal.state.withLock { $0.unavailableReads = 2 }
                return JournalStorage(crashed.journal)
            }
        )
        expectTrue(try RaftLogStorageSuite(fixture).run().crashes > 40)
    }

    @Test func `a storage in memory that claims to be durable is rejected`() {
        let fixture = RaftLogStorageFixture(
            make: { MemoryLogStorage(membership: Membership()) },
            reopenAfterCrash: { _ in MemoryLogStorage(membership: Membership()) }
        )
        let violation = #expect(throws: RaftLogStorageSuite.Violation.self) {
            try RaftLogStorageSuite(fixture).run()
        }
        expectEqual(violation?.call, "a crash")
    }

    private static func symptom(of flaw: JournalStorage.Flaw) -> String {
        switch flaw {
        case .keepsConflictingEntries: "conflicting entries: after append of 2 entries"
        case .ignoresMaxBytes: "maxBytes: 0) returned 13 entries"
        case .readsPastTheRange: "entries(in: 13..<14, maxBytes: 200) returned 2 entries"
        case .reportsWrongKinds: "kind(at: 4) is"
        case .forgetsMembershipAtBase: "after truncatePrefix(through: 5): base is"
        case .keepsEntriesAfterSnapshot: "snapshot: after reset to index 4: lastIndex is 9"
        case .syncsNothing, .syncsOneBehind, .corruptsPayloads: "append: after a crash"
        case .completesTwice: "sync completed 2 times"
        case .neverCompletes: "sync did not complete"
        case .forgetsVote: "hard state: after a crash"
        case .forgetsSnapshot: "snapshot: after a crash"
        case .writesHardStateAhead: "crash before a sync: after a crash"
        }
    }

    @Test(arguments: JournalStorage.Flaw.allCases)
    func `a wrong storage is rejected for its flaw`(_ flaw: JournalStorage.Flaw) throws {
        var suite = RaftLogStorageSuite(JournalStorage.fixture(flaw))
        // This storage completes its syncs before they return, or never.
        suite.timeout = .zero
        let violation = try #require(throws: RaftLogStorageSuite.Violation.self) { try suite.run() }
        #expect(violation.description.contains(Self.symptom(of: flaw)), "\(violation)")
    }

    // MARK: In a simulated cluster

    private static func trial(
        on storage: RaftLogStorageFixture
    ) -> StateMachineTrial<MemoryStateMachine> {
        var trial = StateMachineTrial(stateMachine: { MemoryStateMachine() }) { number in
            .set("key \(number % 10)", "\(number)")
        }
        trial.storage = storage
        trial.commands = 120
        trial.commandsPerFault = 4
        return trial
    }

    @Test(arguments: [1, 3])
    func `a cluster on durable storages survives power cuts`(replicas: Int) throws {
        var trial = Self.trial(on: JournalStorage.fixture())
        trial.replicas = replicas
        let reports = try (1...4).map { try trial.run(seed: $0) }
        expectTrue(reports.allSatisfy { $0.acknowledged == 120 && $0.entries > 120 })
        expectTrue(reports.contains { $0.powerCuts > 0 && $0.compactions > 0 })
        try expectEqual(trial.run(seed: 1), reports[0])
    }

    @Test func `a cluster runs on storages in memory`() throws {
        try expectEqual(Self.trial(on: Self.memory).run(seed: 1).acknowledged, 120)
    }

    @Test func `a cluster on storages that sync nothing does not pass`() {
        let trial = Self.trial(on: JournalStorage.fixture(.syncsNothing))
        // Not every seed cuts the power; the first that does must fail.
        let violation = #expect(throws: TrialViolation.self) {
            for seed: UInt64 in 1...8 where try trial.run(seed: seed).powerCuts > 0 { break }
        }
        expectEqual(violation?.description.contains("its storage is empty"), true)
    }
}
