import Platform
import Raft
import Simulator
import TestSupport
import Testing

@testable import RaftRuntime

/// Node 3 returns behind a link of 400 kB/s; node 1 leads all groups.
struct CatchUpTests {
    private static let rate = 400_000
    private static let backlog = 1_200_000
    private static let idleGroup: UInt64 = 99

    private func lagging(in groups: ClosedRange<UInt64>, entryBytes: Int = 10_000) throws -> Cluster
    {
        let cluster = try Cluster()
        for group in Array(groups) + [Self.idleGroup] {
            try cluster.createGroup(group)
            try cluster.nodes[0].on(group) { $0?.campaign() }
            try #require(try cluster.leader(group).id == ReplicaID(1))
        }
        cluster.wire.isolate(ReplicaID(3), from: cluster.members)
        let value = String(repeating: "x", count: entryBytes)
        for number in 0..<Self.backlog / entryBytes {
            try cluster.write(UInt64(1 + number % groups.count), "\(number)", value)
        }
        cluster.run(2_000)
        cluster.wire.bandwidths[ReplicaID(3)] = Self.rate
        return cluster
    }

    private func isLevel(_ cluster: Cluster, in groups: ClosedRange<UInt64>) -> Bool {
        groups.allSatisfy {
            cluster.nodes[2].replica($0)?.info.applied == cluster.nodes[0].replica($0)?.lastIndex
        }
    }

    @Test(arguments: [1, 12] as [UInt64])
    func `catching up fills the link, sends nothing twice and delays no other group`(
        groups: UInt64
    ) throws {
        let cluster = try lagging(in: 1...groups)
        cluster.wire.heal()
        cluster.run(600)
        // From now on every commit needs the slow link.
        cluster.nodes[1].cutPower()
        let clock = cluster.simulation.clock
        let end = clock.now + .seconds(2)
        while clock.now < end {
            let began = clock.now
            try cluster.write(Self.idleGroup, "key", "value")
            #expect(clock.now - began < .milliseconds(250))
        }
        expectTrue(!isLevel(cluster, in: 1...groups))
        for group in 1...groups {
            let (leader, late) = (cluster.nodes[0].replica(group), cluster.nodes[2].replica(group))
            expectEqual(late?.hasCaughtUp, (late?.info.commit == leader?.info.commit))
        }
        expectTrue(cluster.run(1_200) { isLevel(cluster, in: 1...groups) })
        expectEqual(cluster.nodes[2].replica(groups)?.hasCaughtUp, true)
        #expect(cluster.wire.limitedBytes < Self.backlog + 10_000)
    }

    @Test(arguments: [false, true])
    func `a message that takes longer than an election timeout is sent once`(
        asSnapshot: Bool
    ) throws {
        let cluster = try lagging(in: 1...1, entryBytes: 200_000)
        if asSnapshot { try cluster.nodes[0].compact() }
        cluster.wire.heal()
        expectTrue(cluster.run(5_000) { isLevel(cluster, in: 1...1) })
        expectEqual((cluster.wire.snapshotBytes > 0), asSnapshot)
        #expect(cluster.wire.limitedBytes < Self.backlog + 10_000)
    }

    @Test func `a replica that stops responding does not keep the window`() throws {
        let cluster = try lagging(in: 1...2, entryBytes: 100_000)
        cluster.wire.heal()
        cluster.run(500)
        try cluster.nodes[2].on(1) { $0?.stop() }
        expectTrue(cluster.run(6_000) { isLevel(cluster, in: 2...2) })
    }

    @Test(arguments: [1, 80, 300] as [Int64])
    func `the window fills a fast link, also after its latency has risen`(milliseconds: Int64) {
        var window = CatchUpWindow()
        window.acknowledged(100, of: 100, after: .milliseconds(1))
        // 100 MB/s.
        let (base, nanosecondsPerByte) = (Int64.milliseconds(milliseconds), Int64(10))
        for _ in 0..<60 {
            let latency = max(base, Int64(window.bytes) * nanosecondsPerByte)
            window.acknowledged(window.bytes, of: window.bytes, after: latency)
        }
        let queue = Int64(window.bytes) * nanosecondsPerByte - base
        expectTrue(queue >= 0)
        expectTrue(queue <= .milliseconds(150))
    }

    /// A round trip takes 20 ms, and the follower writes one chunk after the other.
    @Test(arguments: [(1, SnapshotWindow.maxChunks), (1_000, 1)] as [(Int64, Int)])
    func `a follower's disk decides how many chunks are in flight`(
        writeMilliseconds: Int64,
        expected: Int
    ) {
        var window = SnapshotWindow(from: 0)
        var responses: [(end: UInt64, time: Int64)] = []
        var (now, most) = (Int64(0), 0)
        for _ in 0..<100 {
            while window.takesChunk(isPipelined: true) {
                window.sent(1 << 20, isLast: false, now: now)
                let begin = max(now + .milliseconds(20), responses.last?.time ?? 0)
                responses.append((window.next, begin + .milliseconds(writeMilliseconds)))
            }
            most = max(most, responses.count)
            let response = responses.removeFirst()
            now = response.time
            window.acknowledged(response.end, now: now)
        }
        expectEqual(most, expected)
    }

    @Test func `a replica without a log follows a group that began in a high term`() throws {
        let cluster = try Cluster()
        let (membership, first) = (Membership(voters: cluster.members), Term(5_000_000))
        for node in cluster.nodes.prefix(2) {
            try node.create(
                1,
                membership,
                from: .bootstrapped(group: 1, membership: membership, votedUpTo: first, as: node.id)
            )
        }
        try cluster.nodes[2].join(1)
        try cluster.nodes[2].on { $0?.expectTerms(above: first) }
        try cluster.write(1, "key", "value")
        expectTrue(cluster.run(5_000) { cluster.isWhole() })
    }
}
