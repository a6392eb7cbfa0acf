import Platform
import Raft

/// A named series of calls that a new storage is put through.
struct LogStorageScenario {
    let name: String
    var base = SnapshotMetadata(
        index: LogIndex(1),
        term: Term(1),
        membership: Membership(voters: ids(1, 2, 3))
    )
    let play: (LogStorageDriver) throws -> Void

    private static func ids(_ numbers: UInt64...) -> [ReplicaID] { numbers.map { ReplicaID($0) } }

    /// A membership with every field set.
    private static var joint: Membership {
        Membership(
            voters: ids(1, 2, 4),
            outgoingVoters: ids(1, 2, 3),
            learners: ids(.max),
            learnersNext: ids(3),
            autoLeave: true
        )
    }

    private static func change(_ kind: ConfigurationChange.Step.Kind, _ id: Int) -> RaftPayload {
        ConfigurationChange([.init(kind, ReplicaID(UInt64(id)))]).encoded()
    }

    static var fixed: [LogStorageScenario] {
        let empty = SnapshotMetadata(index: .zero, term: .zero, membership: Membership())
        return [
            LogStorageScenario(name: "append", play: append),
            LogStorageScenario(name: "hard state", play: hardState),
            LogStorageScenario(name: "conflicting entries", play: conflicts),
            LogStorageScenario(name: "truncateSuffix", play: truncateSuffix),
            LogStorageScenario(name: "truncatePrefix", play: truncatePrefix),
            LogStorageScenario(name: "snapshot", play: snapshot),
            LogStorageScenario(name: "joining", base: empty, play: snapshot),
            LogStorageScenario(name: "changes during a sync", play: changesDuringSync),
            LogStorageScenario(name: "crash before a sync", play: crashBeforeSync),
        ]
    }

    private static func syncAndCrash(_ log: LogStorageDriver) throws {
        try log.sync()
        try log.crash()
    }

    private static func append(_ log: LogStorageDriver) throws {
        try log.append(0)
        try log.append(1, bytes: 0)
        try log.append(12)
        try log.append(1, bytes: 70_000)
        try syncAndCrash(log)
        try log.append(2)
        try syncAndCrash(log)
    }

    private static func hardState(_ log: LogStorageDriver) throws {
        try syncAndCrash(log)
        try log.beginTerm()
        try log.sync()
        try log.vote(for: ReplicaID(.max))
        try syncAndCrash(log)
        try log.append(3)
        try log.commit(through: log.model.lastIndex - 1)
        try syncAndCrash(log)
    }

    private static func conflicts(_ log: LogStorageDriver) throws {
        try log.append(8)
        try log.sync()
        try log.overwrite(from: LogIndex(5), count: 2)
        try syncAndCrash(log)
        try log.overwrite(from: LogIndex(6), count: 4)
        try log.overwrite(from: log.model.firstIndex, count: 1)
        try syncAndCrash(log)
    }

    private static func truncateSuffix(_ log: LogStorageDriver) throws {
        try log.append(6)
        try log.sync()
        try log.truncateSuffix(from: log.model.lastIndex + 1)
        try log.truncateSuffix(from: LogIndex(5))
        try syncAndCrash(log)
        try log.truncateSuffix(from: log.model.firstIndex)
        try log.append(1)
        try syncAndCrash(log)
    }

    private static func truncatePrefix(_ log: LogStorageDriver) throws {
        try log.beginTerm()
        try log.append(2)
        try log.appendConfiguration(change(.addLearner, 4))
        try log.appendConfiguration(RaftPayload(copying: [0xff]))
        try log.beginTerm()
        try log.appendConfiguration(change(.addVoter, 4))
        try log.append(2)
        try log.commit(through: log.model.lastIndex)
        try log.sync()
        for index in [3, 5, 2, log.model.lastIndex.rawValue] {
            try log.truncatePrefix(through: LogIndex(index))
            try syncAndCrash(log)
        }
        try log.append(1)
        try syncAndCrash(log)
    }

    private static func snapshot(_ log: LogStorageDriver) throws {
        try syncAndCrash(log)
        try log.append(8)
        try log.sync()
        // The entries after the snapshot's index are dropped as well.
        try log.installSnapshot(at: LogIndex(4), membership: joint)
        try syncAndCrash(log)
        try log.installSnapshot(at: LogIndex(1 << 40), membership: Membership(voters: ids(7)))
        try log.append(2)
        try syncAndCrash(log)
    }

    private static func changesDuringSync(_ log: LogStorageDriver) throws {
        try log.append(2)
        try log.sync {
            try log.append(2)
            try log.vote(for: ReplicaID(2))
        }
        try syncAndCrash(log)
        try log.append(3)
        try log.sync { try log.overwrite(from: log.model.lastIndex - 1, count: 1) }
        try syncAndCrash(log)
    }

    private static func crashBeforeSync(_ log: LogStorageDriver) throws {
        try log.append(4)
        try log.sync()
        try log.overwrite(from: LogIndex(4), count: 3)
        try log.commit(through: log.model.lastIndex)
        try log.crash()
        try log.installSnapshot(at: LogIndex(20), membership: joint)
        try log.append(1)
        try log.crash()
    }

    // MARK: Random calls

    static func random(seed: UInt64) -> LogStorageScenario {
        LogStorageScenario(name: "seed \(seed)") { log in
            var generator = SeededGenerator(seed: seed)
            for _ in 0..<80 {
                switch generator.below(10) {
                case 0: try log.crash()
                case 1: try log.sync()
                case 2: try log.sync { try changeAtRandom(log, &generator) }
                default: try changeAtRandom(log, &generator)
                }
            }
            try syncAndCrash(log)
        }
    }

    private static func changeAtRandom(
        _ log: LogStorageDriver,
        _ generator: inout SeededGenerator
    ) throws {
        let model = log.model
        let uncommitted =
            model.commit + 1 + generator.below(model.commit.distance(to: model.lastIndex) + 1)
        switch generator.below(16) {
        case 0, 1:
            try log.beginTerm()
            try log.vote(for: ReplicaID(UInt64(1 + generator.below(3))))
        case 2, 3, 4: try log.commit(through: uncommitted - 1)
        case 5, 6: try log.overwrite(from: uncommitted, count: 1 + generator.below(3))
        case 7: try log.truncateSuffix(from: uncommitted)
        case 8, 9: try log.truncatePrefix(through: log.durableCommit)
        case 10: try log.installSnapshot(at: uncommitted + generator.below(4), membership: joint)
        case 11:
            let step = change(
                generator.chance(1, in: 2) ? .addVoter : .addLearner,
                4 + generator.below(3)
            )
            let leave = ConfigurationChange.leaveJoint.encoded()
            try log.appendConfiguration(generator.chance(1, in: 3) ? leave : step)
        default: try log.append(1 + generator.below(4), bytes: generator.below(150))
        }
    }
}
