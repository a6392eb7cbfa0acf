import Bytes
import Platform
import Raft
import Simulator
import TestSupport
import Testing

@testable import RaftRuntime

/// Several nodes in one process and virtual time.
@Suite(.timeLimit(.minutes(10))) struct ClusterTests {
    @Test func `three replicas elect a leader and replicate`() throws {
        let cluster = try Cluster()
        try cluster.createGroup()
        let leader = try cluster.leader()
        for number in 0..<20 { try cluster.write(1, "key \(number)", "\(number)") }
        expectTrue(cluster.run(2_000) { cluster.isWhole() })
        for node in cluster.nodes { expectEqual(node.values().count, 20) }
        expectEqual(cluster.followers().count, 2)
        for node in cluster.followers() {
            expectEqual(node.replica()?.info.leader, leader.id)
        }
        #expect(cluster.ledger.disagreements.isEmpty)
    }

    @Test func `followers keep up at every moment, until one becomes unresponsive`() throws {
        var config = RaftConfig()
        config.quiesceTicks = 0
        let cluster = try Cluster(config: config)
        try cluster.createGroup()
        let leader = try cluster.leader()
        try cluster.write(1, "a", "1")
        expectTrue(cluster.run(2_000) { cluster.isWhole() })
        let keepingUp = { leader.replica()?.status.followersThatKeepUp.count }
        expectTrue(!cluster.run(5_000) { keepingUp() != 2 })
        let quiesced = cluster.followers()[0].id
        cluster.wire.passes = { _, from in from != quiesced }
        expectTrue(cluster.run(5_000) { keepingUp() == 1 })
        expectEqual(leader.replica()?.isReadyLeader, true)
    }

    /// The delay must outlast a commit, which takes longer where tasks interleave.
    @Test(arguments: [
        (0, Scheduling.continuing), (0, .interleaving), (2, .continuing), (10, .interleaving),
    ])
    func `a commit is sent at once, or with the next entries and soon when none follow`(
        delay: Int,
        scheduling: Scheduling
    ) throws {
        var config = RaftConfig()
        config.commitDelayMilliseconds = delay
        let cluster = try Cluster(scheduling: scheduling, config: config)
        try cluster.createGroup()
        let leader = try cluster.leader()
        cluster.run(100)
        cluster.wire.resetCounts()
        let count = 200
        var done = 0
        for number in 0..<count {
            leader.propose(1, "\(number)", "") { if case .success = $0 { done += 1 } }
            cluster.run(100) { done > number }
        }
        // An append and its response for each of two followers, and hardly anything else; or twice
        // as much.
        let expected = (delay == 0 ? 8 : 4) * count
        #expect((expected - 80...expected + 80).contains(cluster.wire.groupMessages))
        expectEqual(done, count)
        // A simulated thread may stall for 20 ms, so the median of many commits is what counts.
        var lags: [Int64] = []
        for number in count..<count + 21 {
            leader.propose(1, "\(number)", "") { if case .success = $0 { done += 1 } }
            cluster.run(100) { done > number }
            let committed = cluster.simulation.clock.now
            expectTrue(cluster.run(1_000) { cluster.isWhole() })
            lags.append(cluster.simulation.clock.now - committed)
        }
        #expect(lags.sorted()[10] < .milliseconds(Int64(delay) + 2))
        let followers = cluster.followers()
        expectEqual(followers.count, 2)
        for node in followers { expectEqual(node.values().count, count + lags.count) }
    }

    @Test func `a leader whose power fails is replaced within a second`() throws {
        for seed in 1...8 {
            let cluster = try Cluster(seed: UInt64(seed))
            try cluster.createGroup()
            let leader = try cluster.leader()
            try cluster.write(1, "before", "1")
            leader.cutPower()
            let start = cluster.simulation.clock.now
            _ = try cluster.leader()
            #expect(cluster.simulation.clock.now - start < .milliseconds(1_000), "seed \(seed)")
            try cluster.write(1, "after", "2")
            try leader.start()
            expectTrue(cluster.run(5_000) { cluster.isWhole() }, "seed \(seed)")
            expectEqual(leader.values(), ["before": "1", "after": "2"])
            #expect(cluster.ledger.disagreements.isEmpty)
        }
    }

    @Test func `nothing acknowledged is lost when all machines lose power at once`() throws {
        for seed in 1...8 {
            let cluster = try Cluster(seed: UInt64(seed))
            try cluster.createGroup()
            _ = try cluster.leader()
            var acknowledged: [String: String] = [:]
            for round in 0..<3 {
                for number in 0..<30 {
                    let (key, value) = ("\(round)-\(number)", "\(seed)")
                    cluster.readyLeader()?.propose(1, key, value) {
                        if case .success = $0 { acknowledged[key] = value }
                    }
                    cluster.run(1)
                }
                for node in cluster.nodes { node.cutPower() }
                for node in cluster.nodes { try node.start() }
                _ = try cluster.leader()
                expectTrue(cluster.run(5_000) { cluster.isWhole() })
                for (key, value) in acknowledged {
                    for node in cluster.nodes { expectEqual(node.values()[key], value) }
                }
            }
            expectTrue(!acknowledged.isEmpty)
            expectTrue(cluster.ledger.disagreements.isEmpty)
        }
    }

    @Test func `a follower that was away catches up from the log`() throws {
        let cluster = try Cluster()
        try cluster.createGroup()
        let leader = try cluster.leader()
        let away = try unwrap(cluster.followers().first)
        away.cutPower()
        for number in 0..<50 { try cluster.write(1, "\(number)", "v") }
        try away.start()
        expectTrue(cluster.run(5_000) { cluster.isWhole() })
        expectEqual(away.values().count, 50)
        expectEqual(cluster.wire.snapshotBytes, 0)
        #expect(cluster.readyLeader() === leader)
    }

    @Test func `leadership goes where it is sent`() throws {
        let cluster = try Cluster()
        try cluster.createGroup()
        let leader = try cluster.leader()
        let successor = try unwrap(cluster.followers().first)
        try leader.on { try $0?.transferLeadership(to: successor.id) }
        expectTrue(cluster.run(500) { successor.replica()?.isReadyLeader == true })
        try cluster.write(1, "a", "1")
        expectTrue(cluster.run(2_000) { cluster.isWhole() })
        #expect(throws: RaftError.rejected(.notAVoter(ReplicaID(9)))) {
            try successor.on { try $0?.transferLeadership(to: ReplicaID(9)) }
        }
    }

    @Test func `a leader that cannot sync ends, and another leads at once`() throws {
        let cluster = try Cluster()
        try cluster.createGroup(1)
        try cluster.createGroup(2)
        let leader = try cluster.leader()
        _ = try cluster.leader(2)
        try cluster.write(1, "a", "1")
        leader.disk.failure = { operation, _ in operation == .sync ? .inputOutput : nil }
        var response: Result<ByteSlice, RaftError>?
        leader.propose(1, "b", "2") { response = $0 }
        expectTrue(cluster.run(300) { response != nil })
        if case .success = response { Issue.record("acknowledged without a sync") }
        let start = cluster.simulation.clock.now
        expectTrue(cluster.run(1_000) { cluster.readyLeader().map { $0 !== leader } ?? false })
        // The successor was notified, and waits for no timeout.
        #expect(cluster.simulation.clock.now - start < .milliseconds(200))
        expectTrue(leader.failures.keys.sorted() == [1, 2])
        expectTrue(leader.hasStoppedHeartbeats)
        expectTrue(cluster.run(2_000) { cluster.readyLeader(2).map { $0 !== leader } ?? false })
        try cluster.write(1, "c", "3")
        leader.disk.failure = nil
        leader.cutPower()
        try leader.start()
        expectTrue(cluster.run(5_000) { cluster.isWhole() && cluster.isWhole(2) })
        #expect(cluster.ledger.disagreements.isEmpty)
    }

    // MARK: Reads

    @Test func `a read on any replica shows what was acknowledged before`() throws {
        let cluster = try Cluster()
        try cluster.createGroup()
        _ = try cluster.leader()
        for number in 0..<20 {
            try cluster.write(1, "a", "\(number)")
            for node in cluster.nodes {
                var seen: String?
                try node.on { replica in
                    replica?.readIndex { result in
                        if case .success = result { seen = node.values()["a"] ?? "" }
                    }
                }
                expectTrue(cluster.run(1_000) { seen != nil })
                expectEqual(seen, "\(number)")
            }
        }
    }

    @Test func `reads by lease need no majority, and end with the lease`() throws {
        var config = RaftConfig()
        config.usesLeases = true
        config.quiesceTicks = 0
        let cluster = try Cluster(config: config)
        try cluster.createGroup()
        let leader = try cluster.leader()
        cluster.run(500)
        cluster.wire.isolate(leader.id, from: cluster.members)
        var responses: [Result<LogIndex, RaftError>] = []
        try leader.on { $0?.readIndex { responses.append($0) } }
        expectEqual(responses.count, 1)
        expectTrue(cluster.run(3_000) { cluster.readyLeader().map { $0 !== leader } ?? false })
        try cluster.write(1, "a", "1")
        try leader.on { $0?.readIndex { responses.append($0) } }
        cluster.run(7_000)
        expectEqual(responses.count, 2)
        if case .success = responses.last { Issue.record("a stale read") }
    }

    @Test func `a leader that was cut off serves no reads`() throws {
        let cluster = try Cluster()
        try cluster.createGroup()
        let leader = try cluster.leader()
        cluster.wire.isolate(leader.id, from: cluster.members)
        var response: Result<LogIndex, RaftError>?
        try leader.on { $0?.readIndex { response = $0 } }
        expectTrue(cluster.run(3_000) { cluster.readyLeader().map { $0 !== leader } ?? false })
        expectNil(response)
        expectTrue(cluster.run(1_000) { leader.replica()?.info.isLeader == false })
        expectTrue(cluster.run(6_000) { response != nil })
        expectEqual(response, .failure(.timedOut))
    }

    // MARK: Snapshots

    @Test func `a follower behind the log's start gets a snapshot, in pieces`() throws {
        var config = RaftConfig()
        config.snapshotChunkBytes = 100
        let cluster = try Cluster(config: config)
        try cluster.createGroup()
        let leader = try cluster.leader()
        let away = try unwrap(cluster.followers().first)
        away.cutPower()
        for number in 0..<50 { try cluster.write(1, "\(number)", "value") }
        try leader.compact()
        try cluster.write(1, "later", "value")
        try away.start()
        expectTrue(cluster.run(10_000) { cluster.isWhole() })
        expectEqual(away.values().count, 51)
        #expect(cluster.wire.snapshotBytes > 500)
        #expect((away.replica()?.storage.base.index ?? .zero) > LogIndex(50))
        // And it is there after the next power cut.
        away.cutPower()
        try away.start()
        expectTrue(cluster.run(5_000) { cluster.isWhole() })
        expectTrue(away.values().count == 51)
        expectTrue(cluster.ledger.disagreements.isEmpty)
    }

    /// A cluster in which a snapshot is on its way to `away` that the other two could send.
    private static func sending() throws -> (
        Cluster, leader: SimulatedNode, away: SimulatedNode
    ) {
        var config = RaftConfig()
        config.snapshotChunkBytes = 1_000
        config.snapshotBytesPerSecond = 100_000
        let cluster = try Cluster(config: config)
        try cluster.createGroup()
        let leader = try cluster.leader()
        let away = try unwrap(cluster.followers().first)
        away.cutPower()
        for number in 0..<10 {
            try cluster.write(1, "\(number)", String(repeating: "v", count: 10_000))
        }
        let other = try unwrap(cluster.followers().first { $0 !== away })
        expectTrue(cluster.run(1_000) { other.values().count == 10 })
        for node in [leader, other] { try node.compact() }
        cluster.wire.resetCounts()
        try away.start()
        // A second's worth at the rate that is allowed.
        cluster.run(500)
        expectTrue(cluster.wire.snapshotBytes > 10_000)
        expectTrue(cluster.wire.snapshotBytes < 70_000)
        return (cluster, leader, away)
    }

    @Test func `a snapshot goes on where a break left it`() throws {
        let (cluster, _, away) = try Self.sending()
        cluster.wire.isolate(away.id, from: cluster.members)
        cluster.run(800)
        cluster.wire.heal()
        expectTrue(cluster.run(10_000) { cluster.isWhole() })
        #expect(cluster.wire.snapshotBytes < 130_000)
        expectEqual(away.values().count, 10)
    }

    @Test func `a follower that restarts during a snapshot is soon offered it again`() throws {
        let (cluster, _, away) = try Self.sending()
        away.cutPower()
        try away.start()
        // The content takes a second; a leader that gets no response tries for ten.
        expectTrue(cluster.run(3_000) { away.values().count == 10 })
        expectTrue(away.failures.isEmpty)
        expectTrue(cluster.ledger.disagreements.isEmpty)
    }

    @Test func `a snapshot is not put together from those of two leaders`() throws {
        let (cluster, leader, away) = try Self.sending()
        leader.cutPower()
        expectTrue(cluster.run(10_000) { away.values().count == 10 })
        try leader.start()
        expectTrue(cluster.run(10_000) { cluster.isWhole() })
        expectTrue(away.failures.isEmpty)
        expectTrue(cluster.ledger.disagreements.isEmpty)
    }

    @Test func `a new replica accepts a snapshot only once the WAL has a record of it`() throws {
        let cluster = try Cluster()
        try cluster.createGroup()
        let leader = try cluster.leader()
        let info = try unwrap(leader.replica()?.info)
        let new = try cluster.addNode()
        try new.join(1)
        // An earlier message of the leader would make the replica write its term.
        let metadata = SnapshotMetadata(
            index: info.commit,
            term: info.term,
            membership: info.membership
        )
        let offer = Message.Body.snapshot(Snapshot(metadata: metadata, contentID: 1))
        let hadRecord: Bool? = try new.on { replica in
            let hadRecord = replica?.storage.hasDurableState
            replica?.step(Message(from: leader.id, to: new.id, term: info.term, body: offer))
            return hadRecord
        }
        expectEqual(hadRecord, false)
        let machine = try unwrap(new.machines[1])
        cluster.run(1_000) { !machine.hadRecordAtSnapshots.isEmpty }
        expectEqual(machine.hadRecordAtSnapshots, [true])
    }

    // MARK: Membership

    @Test func `a learner catches up and becomes a voter by itself`() throws {
        let cluster = try Cluster()
        try cluster.createGroup()
        let leader = try cluster.leader()
        for number in 0..<20 { try cluster.write(1, "\(number)", "v") }
        let new = try cluster.addNode()
        try new.join(1)
        let change = ConfigurationChange([.init(.addLearner, new.id)])
        try leader.on { try $0?.proposeChange(change) }
        expectTrue(
            cluster.run(5_000) {
                cluster.nodes.allSatisfy { $0.replica()?.info.membership.voters.count == 4 }
            }
        )
        expectTrue(cluster.run(5_000) { cluster.isWhole() })
        expectEqual(new.values().count, 20)
    }

    /// A replica that forgets this and loses the snapshot breaks its earlier acknowledgements.
    @Test func `a replica remembers how far it once was until a snapshot is taken over`() throws {
        let cluster = try Cluster()
        try cluster.createGroup()
        let leader = try cluster.leader()
        for number in 0..<20 { try cluster.write(1, "\(number)", "v") }
        for node in cluster.nodes { try node.compact() }
        let new = try cluster.addNode()
        new.holdsSnapshots = true
        var hasArrived = false
        new.onSnapshotArrived = { _ in hasArrived = true }
        try new.join(1, after: LogPosition(term: Term(1), index: LogIndex(9)))
        let change = ConfigurationChange([.init(.addLearner, new.id)])
        try leader.on { try $0?.proposeChange(change) }
        expectTrue(cluster.run(5_000) { hasArrived })
        cluster.run(2_000)
        expectEqual(new.replica()?.storage.earlierEnd.index, LogIndex(9))
    }

    @Test func `a leader that is removed steps down, and the others go on`() throws {
        let cluster = try Cluster()
        try cluster.createGroup()
        let leader = try cluster.leader()
        let change = ConfigurationChange([.init(.removeReplica, leader.id)])
        try leader.on { try $0?.proposeChange(change) }
        expectTrue(cluster.run(3_000) { cluster.readyLeader().map { $0 !== leader } ?? false })
        expectEqual(leader.replica()?.info.isLeader, false)
        try cluster.write(1, "a", "1")
        let others = cluster.nodes.filter { $0 !== leader }
        expectTrue(cluster.run(2_000) { others.allSatisfy { $0.values() == ["a": "1"] } })
        for node in others { expectEqual(node.replica()?.info.membership.voters.count, 2) }
    }

    @Test func `of two that are left each has everything`() throws {
        let cluster = try Cluster()
        try cluster.createGroup()
        let leader = try cluster.leader()
        let followers = cluster.followers()
        let (gone, behind) = (followers[0], followers[1])
        cluster.wire.isolate(behind.id, from: cluster.members)
        try cluster.write(1, "a", "1")
        let two = Membership(voters: [leader.id, behind.id])
        let change = ConfigurationChange([.init(.removeReplica, gone.id)])
        try leader.on { try $0?.proposeChange(change) }
        expectTrue(!cluster.run(3_000) { leader.replica()?.info.membership == two })
        cluster.wire.heal()
        expectTrue(cluster.run(5_000) { leader.replica()?.info.membership == two })
        expectEqual(behind.values(), ["a": "1"])
    }

    @Test func `proposals made while members change get their own results`() throws {
        let cluster = try Cluster()
        try cluster.createGroup()
        let (leader, gone) = (try cluster.leader(), cluster.followers()[0])
        let responses = Box<[String]>([])
        let isChanged = Box(false)
        try leader.on { found in
            let replica = try unwrap(found)
            replica.script.onMembershipChanged = { membership in
                for number in 0..<4 where membership.isJoint {
                    let command = MemoryStateMachine.Command.set(key: "a", value: "\(number)")
                    replica.propose(RaftPayload(command.encoded)) { result in
                        let response = (try? result.get().array) ?? Array("none".utf8)
                        responses.value.append(String(decoding: response, as: UTF8.self))
                    }
                }
            }
            let change = ConfigurationChange([.init(.removeReplica, gone.id)])
            Task(executorPreference: replica.manager.loop) {
                try await replica.changeMembership(change)
                isChanged.value = true
            }
        }
        expectTrue(cluster.run(3_000) { responses.value.count == 4 && isChanged.value })
        expectEqual(responses.value, ["", "0", "1", "2"])
    }

    @Test func `one replica takes another's place in one joint change`() throws {
        let cluster = try Cluster()
        try cluster.createGroup()
        let leader = try cluster.leader()
        for number in 0..<20 { try cluster.write(1, "\(number)", "v") }
        try leader.compact()
        let new = try cluster.addNode()
        try new.join(1)
        let old = try unwrap(cluster.followers().first { $0 !== new })
        let change = ConfigurationChange(
            [.init(.addVoter, new.id), .init(.removeReplica, old.id)],
            transition: .jointImplicit
        )
        try leader.on { try $0?.proposeChange(change) }
        let members = cluster.members.filter { $0 != old.id }
        expectTrue(
            cluster.run(5_000) {
                members.allSatisfy {
                    cluster.node($0).replica()?.info.membership == Membership(voters: members)
                }
            }
        )
        try old.on { $0?.stop() }
        expectTrue(cluster.run(5_000) { cluster.isWhole() })
        expectTrue(new.values().count == 20)
        expectTrue(cluster.ledger.disagreements.isEmpty)
    }

    @Test func `memberships outlive a restart, and the log they came from`() throws {
        let cluster = try Cluster()
        try cluster.createGroup()
        let leader = try cluster.leader()
        let gone = try unwrap(cluster.followers().first)
        let change = ConfigurationChange([.init(.removeReplica, gone.id)])
        try leader.on { try $0?.proposeChange(change) }
        expectTrue(cluster.run(2_000) { leader.replica()?.info.membership.voters.count == 2 })
        try cluster.write(1, "a", "1")
        for node in cluster.nodes where node !== gone { try node.compact() }
        cluster.run(100)
        try gone.on { $0?.stop() }
        for node in cluster.nodes { node.cutPower() }
        for node in cluster.nodes where node !== gone { try node.start() }
        _ = try cluster.leader()
        for node in cluster.nodes where node !== gone {
            expectEqual(node.replica()?.info.membership.voters.count, 2)
        }
        try cluster.write(1, "b", "2")
    }
}
