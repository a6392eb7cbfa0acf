import ClusterMetadata
import Coordinators
import KafkaMessages
import KafkaProtocol
import Platform
import TestSupport
import Testing

/// A stream thread as Java's client behaves: it takes its time over an assignment, and reports its
/// tasks only when they have changed or a heartbeat has failed.
private final class ModelThread {
    let id: String
    let process: String
    let instance: String?
    private(set) var owned = NamedTasks()
    private var epoch: Int32 = 0
    private var target = NamedTasks()
    private var taking: (tasks: NamedTasks, until: Uptime)?
    private var lastReported: NamedTasks?
    private var inFlight: ReplyToken?
    private var nextHeartbeat: Uptime = 0

    init(id: String, process: String, instance: String?) {
        (self.id, self.process, self.instance) = (id, process, instance)
    }

    func step(_ coordinator: Coordinator, _ random: inout SeededGenerator, hasFaults: Bool) throws {
        let now = coordinator.now
        if let taking, taking.until <= now {
            (owned, self.taking, nextHeartbeat) = (taking.tasks, nil, now)
        }
        if taking == nil && target != owned {
            taking = (target, now + (hasFaults ? Milliseconds(random.below(8_000)) : 0))
        }
        if let token = inFlight, !coordinator.isWaiting(token) {
            inFlight = nil
            let result = try coordinator.streamsResult(token)
            if hasFaults && random.below(8) == 0 {
                lastReported = nil
            } else {
                receive(result, now)
            }
        }
        guard inFlight == nil, nextHeartbeat <= now else { return }
        var request = StreamsRequest(joining: id, process: process, StreamsRequest.wordCount)
        if epoch > 0 {
            request = StreamsRequest(id, epoch: epoch, owning: owned == lastReported ? nil : owned)
            lastReported = owned
        }
        inFlight = coordinator.send(streams: request.instance(instance))
    }

    private func receive(_ result: StreamsResult, _ now: Uptime) {
        switch result.code {
        case ErrorCode.none?:
            (epoch, target) = (result.epoch, result.tasks ?? target)
            nextHeartbeat = now + Milliseconds(result.response.heartbeatIntervalMs)
        case .fencedMemberEpoch?:
            (epoch, owned, target, taking, lastReported) = (0, .init(), .init(), nil, nil)
        case .notCoordinator?, .coordinatorNotAvailable?, .coordinatorLoadInProgress?:
            lastReported = nil
        // Its predecessor's leave was lost.
        case .unreleasedInstanceId? where instance != nil: nextHeartbeat = now + 1_000
        default: Issue.record("\(id) got \(result.response)")
        }
    }
}

/// Threads that come and go while responses are lost, writes fail and the coordinator moves.
struct StreamsChurnTests {
    private static let tick: Milliseconds = 500

    @Test(arguments: 0..<sized(4, full: 12) as Range<UInt64>)
    func `no active task is on two members, and no task is twice in a process`(seed: UInt64) throws
    {
        var random = SeededGenerator(seed: seed)
        let coordinator = Coordinator.forStreams(
            topics: ["t": 3, "words": 3, "counts": 3],
            settings: ["num.standby.replicas": "\(seed % 3)", "assignment.interval.ms": "1000"]
        )
        var threads: [ModelThread] = []
        func run(_ milliseconds: Milliseconds, hasFaults: Bool) throws {
            for _ in 0..<milliseconds.divided(by: Self.tick) {
                coordinator.pass(Self.tick)
                coordinator.take(coordinator.shard.expire(now: coordinator.now))
                for thread in threads {
                    try thread.step(coordinator, &random, hasFaults: hasFaults)
                }
                switch hasFaults ? random.below(20) : 2 {
                case 0: coordinator.fail(.requestTimedOut)
                case 1: coordinator.commit(reporting: .requestTimedOut)
                default: for _ in 0..<3 { coordinator.commit() }
                }
                try Self.requireExclusive(threads.map { ($0.process, $0.owned) })
            }
        }
        coordinator.commitsAtOnce = false
        for step in 0..<40 {
            switch threads.count < 2 ? 0 : random.below(10) {
            case 0...2:
                let (process, isStatic) = ("p\(random.below(3))", random.below(2) == 0)
                let instance = isStatic ? "i\(step)" : nil
                threads.append(ModelThread(id: "m\(step)", process: process, instance: instance))
            case 3: threads.remove(at: random.below(threads.count))
            case 4, 5:
                let closed = threads.remove(at: random.below(threads.count))
                _ = coordinator.send(streams: .init(closed.id, epoch: -1))
            case 8, 9:
                guard let place = threads.firstIndex(where: { $0.instance != nil }) else { break }
                let old = threads.remove(at: place)
                let leave = StreamsRequest(old.id, epoch: -2).instance(old.instance)
                _ = coordinator.send(streams: leave)
                let process = random.below(2) == 0 ? old.process : "p\(random.below(3))"
                threads.append(
                    ModelThread(id: "m\(step)", process: process, instance: old.instance)
                )
            case 6:
                let count = Int32(coordinator.image.topic("t")?.partitions.count ?? 0) + 1
                for topic in ["t", "words", "counts"] { coordinator.grow(topic, to: count) }
            default:
                coordinator.loseLead()
                if random.below(2) == 0 { coordinator.commit() }
                coordinator.restart()
                coordinator.lead()
            }
            try run(Milliseconds(random.below(8_000)), hasFaults: true)
            try Self.expectConsistentLog(coordinator, keeping: random.below(100))
        }
        // Far less than the rebalance timeout: nobody may have to be removed for the group to settle.
        try run(90_000, hasFaults: false)
        let group = try coordinator.streamsGroup()
        expectEqual(group.groupState, "Stable")
        expectEqual(group.members.count, threads.count)
        for thread in threads {
            try expectEqual(coordinator.thread(thread.id).targetAssignment.named, thread.owned)
        }
        let partitions = coordinator.image.topic("t")?.partitions.count ?? 0
        expectEqual(threads.flatMap(\.owned.active).count, 2 * partitions)
    }

    private static func requireExclusive(_ owners: [(process: String, tasks: NamedTasks)]) throws {
        let active = owners.flatMap(\.tasks.active)
        let copies = owners.flatMap { process, tasks in
            (Array(tasks.active) + tasks.standby).map { "\($0) in \(process)" }
        }
        try #require(Set(active).count == active.count && Set(copies).count == copies.count)
    }

    /// A truncated log begins anywhere, and ends with the snapshot.
    private static func expectConsistentLog(_ coordinator: Coordinator, keeping count: Int) throws {
        let snapshot = coordinator.shard.records(of: "g")
        let loaded = coordinator.makeShard()
        for record in coordinator.log.suffix(count) + snapshot {
            loaded.replay(record, from: RecordOrigin(offset: 0), isLoading: true)
        }
        let live = coordinator.shard.describeStreamsGroup("g")
        expectEqual(snapshot.count, coordinator.shard.recordCount)
        expectEqual(loaded.unknownRecords, 0)
        expectEqual(loaded.records(of: "g"), snapshot)
        expectEqual(loaded.describeStreamsGroup("g"), live)
        try requireExclusive((live?.members ?? []).map { ($0.processId, $0.assignment.named) })
    }
}
