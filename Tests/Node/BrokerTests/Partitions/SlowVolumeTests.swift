import Bytes
import ClusterMetadata
import KafkaMessages
import KafkaProtocol
import LogStorage
import Platform
import RaftRuntime
import ServerDefaults
import Simulator
import Synchronization
import TestSupport
import Testing
import WriteAheadLog

@testable import Broker
@testable import NodeCore
@testable import Partitions

/// Nodes on the model of a cloud volume, under the keyed load of Kafka's Java producer.
struct SlowVolumeTests {
    private final class ResponseCounter: Sendable {
        let count = Atomic(0)
    }

    private static let partitions = 100

    /// Every size and the bandwidth are the defaults divided by `scale`.
    private func makeCluster(nodes: Int, scale: Int) throws -> DirectWriteCluster {
        var limits = DirectWriteLimits()
        limits.rounds.backlogBytes /= scale
        limits.rounds.leastPartitionBytes /= scale
        limits.rounds.largePartitionBytes /= scale
        limits.rounds.bytes /= scale
        limits.leastEntryBytes /= scale
        let cluster = try DirectWriteCluster(nodes, partitions: Self.partitions, limits: limits) {
            $0.broker.options.memoryBytes = (1 << 30) / scale
            $0.wal = WALConfiguration(
                directory: "/data/wal",
                fileBytes: (64 << 20) / scale,
                totalBytes: (1 << 30) / scale
            )
            $0.wal.firstFileBytes /= scale
            $0.wal.growthBytes /= scale
        }
        for machine in cluster.nodes.machines {
            machine.disk.limits = DiskLimits(
                bytesPerSecond: 125_000_000 / scale,
                operationsPerSecond: 3_000
            )
        }
        return cluster
    }

    /// Sends requests with a batch for up to 64 of a leader's partitions in turn; returns the batches' bytes.
    private func produce(
        to cluster: DirectWriteCluster,
        requests: Int,
        inFlight: Int,
        batchBytes: Int,
        halfway: @escaping @Sendable () -> Void = {}
    ) throws -> Int {
        let leaders = try (0..<Int32(Self.partitions)).map {
            try unwrap(cluster.leader(of: $0)).address
        }
        let value = cluster.makeValue(bytes: batchBytes)
        let single = ProduceRequest(value, to: DirectWriteCluster.topic, 0)
        let lanes = cluster.nodes.machines.flatMap { machine in
            (0..<inFlight).map { (address: machine.address, number: $0) }
        }
        let half = requests * cluster.nodes.machines.count / 2
        return try cluster.nodes.perform { loop in
            let responses = ResponseCounter()
            let producers = lanes.map { lane in
                Task(executorPreference: loop) { () throws -> Int in
                    let own = leaders.indices.filter { leaders[$0] == lane.address }
                    let count = min(own.count, 64)
                    let client = try await TestClient.open(lane.address, on: loop)
                    defer { client.socket.close() }
                    for number in 0..<requests / inFlight {
                        var request = single
                        let first = (number * inFlight + lane.number) * count
                        request.topicData[0].partitionData = (first..<first + count).map {
                            var data = single.topicData[0].partitionData[0]
                            data.index = Int32(own[$0 % own.count])
                            return data
                        }
                        let response = try await client.call(request, version: 9)
                        let results = response.responses[0].partitionResponses
                        try #require(results.allSatisfy { $0.errorCode == 0 })
                        if responses.count.add(1, ordering: .relaxed).newValue == half { halfway() }
                    }
                    return requests / inFlight * count * batchBytes
                }
            }
            var bytes = 0
            for producer in producers { bytes += try await producer.value }
            return bytes
        }
    }

    @Test(arguments: [1, 3])
    func `at the volume's limit each node writes a byte at most 1.4 times`(nodes: Int) throws {
        let scale = sized(4, full: 1)
        let cluster = try makeCluster(nodes: nodes, scale: scale)
        // In the first half the volume becomes the limit, and the WAL fills its files with zeros.
        let machines = cluster.nodes.machines
        nonisolated(unsafe) var before: [Int] = []
        let bytes = try produce(to: cluster, requests: 240, inFlight: 5, batchBytes: 16_000 / scale)
        {
            before = machines.map(\.disk.writtenBytes)
        }
        try #require(before.count == nodes)
        cluster.run(seconds: 1)
        for (machine, before) in zip(cluster.nodes.machines, before) {
            try cluster.nodes.flush(machine)
            let ratio = Double(machine.disk.writtenBytes - before) / Double(bytes / 2)
            #expect((0.9...1.4).contains(ratio), "node \(machine.id)")
        }
    }

    @Test func `below the limit every batch goes through the WAL, also after rounds`() throws {
        let cluster = try makeCluster(nodes: 1, scale: 8)
        func rounds(inFlight: Int, batchBytes: Int) throws -> Int {
            let before = cluster.count(\.rounds, on: cluster[1])
            _ = try produce(to: cluster, requests: 100, inFlight: inFlight, batchBytes: batchBytes)
            cluster.run(seconds: 2)
            return cluster.count(\.rounds, on: cluster[1]) - before
        }
        try expectEqual(rounds(inFlight: 1, batchBytes: 200), 0)
        expectTrue(try rounds(inFlight: 5, batchBytes: 2_000) > 0)
        try expectEqual(rounds(inFlight: 1, batchBytes: 200), 0)
    }

    @Test func `flushes that nothing waits for go in small rounds`() throws {
        let cluster = try makeCluster(nodes: 1, scale: 8)
        let (machine, clock) = (cluster[1], cluster.nodes.simulation.clock)
        _ = try produce(to: cluster, requests: 4, inFlight: 1, batchBytes: 2_000)
        try cluster.nodes.flush(machine)
        _ = try produce(to: cluster, requests: 4, inFlight: 1, batchBytes: 2_000)
        var volumeSyncs = 0
        machine.disk.failure = { operation, path in
            if operation == .sync, path == "/data/topics" { volumeSyncs += 1 }
            return nil
        }
        let shards = try unwrap(machine.node).admin.shards
        try cluster.nodes.perform { _ in
            for shard in shards { _ = await shard.readEach { $0.events.flusher.requestFlush($0) } }
        }
        let end = clock.monotonicNanoseconds + .seconds(1)
        while clock.monotonicNanoseconds < end { try cluster.produce(bytes: 200) }
        // Each of the two loops has 50 partitions, and so two small rounds with two syncs each.
        expectEqual(volumeSyncs, 8)
    }
}

struct WriteRoundPolicyTests {
    private typealias Candidate = WriteRoundPolicy.Candidate

    private static func backlog(milliseconds: Int64 = 40, at now: Int64) -> WALBacklog {
        WALBacklog(
            bytes: 5 << 20,
            nanoseconds: .milliseconds(milliseconds),
            bytesPerSecond: 100_000_000,
            measuredAt: now
        )
    }

    private static func begun() -> WriteRoundSwitch {
        let rounds = WriteRoundSwitch(DirectWriteLimits().rounds)
        expectTrue(rounds.update(backlog(at: 0), now: 0))
        return rounds
    }

    @Test func `one stall of the disk is no lasting backlog`() {
        var meter = BacklogMeter()
        meter.record(bytes: 1, submittedAt: 0, now: 0)
        for (period, wait) in [1, 200, 1, 40, 50].enumerated() {
            let end = Int64(period + 1) * BacklogMeter.period
            meter.record(bytes: 1 << 20, submittedAt: end - .milliseconds(Int64(wait)), now: end)
            let isLong = meter.lasting?.nanoseconds ?? 0 > .milliseconds(15)
            expectEqual(isLong, (period == 4))
        }
    }

    @Test func `rounds begin only behind a long and recent backlog`() {
        let rounds = WriteRoundSwitch(DirectWriteLimits().rounds)
        expectTrue(!rounds.update(Self.backlog(milliseconds: 5, at: 0), now: 0))
        expectTrue(!rounds.update(Self.backlog(at: 0), now: MonotonicTime(.seconds(1))))
        expectTrue(!rounds.mayBeOn(backlogNanoseconds: .milliseconds(5)))
        expectTrue(Self.begun().mayBeOn(backlogNanoseconds: 0))
    }

    @Test func `while produces are paced, a slow backlog of few bytes begins rounds`() {
        let rounds = WriteRoundSwitch(DirectWriteLimits().rounds)
        let few = WALBacklog(bytes: 1, nanoseconds: .seconds(1), bytesPerSecond: 1, measuredAt: 0)
        expectTrue(!rounds.update(few, now: 0))
        expectTrue(rounds.update(few, pressure: .walNearLimit, now: 0))
    }

    @Test(arguments: [
        ([25, 25, 25], true), ([15, 25, 15], true), ([25, 15, 15], false), ([15, 15], false),
    ])
    func `rounds last until two periods in a row carry less than the WAL could`(
        megabytes: [Int],
        lasts: Bool
    ) {
        let rounds = Self.begun()
        for (index, count) in megabytes.enumerated() {
            let end = MonotonicTime(Int64.milliseconds(500) * Int64(index + 1))
            rounds.beginRound()
            expectTrue(rounds.update(nil, now: end))
            rounds.endRound(
                bytes: count * 1_000_000,
                queuedBytes: 5 << 20,
                .init(writing: .milliseconds(500))
            )
            expectEqual(rounds.update(nil, now: end), lasts || index < megabytes.count - 1)
        }
    }

    /// The seconds for which rounds last at a steady rate, up to 100.
    private static func seconds(of rounds: WriteRoundSwitch, from: Int64, busy: Int64) -> Int64? {
        expectTrue(rounds.update(backlog(at: .seconds(from)), now: MonotonicTime(.seconds(from))))
        return (1...100).first { second in
            rounds.beginRound()
            let times = WriteRoundSwitch.Times(
                writing: .milliseconds(10 * busy),
                idle: .milliseconds(10 * (100 - busy))
            )
            rounds.endRound(bytes: 100_000_000, queuedBytes: 5 << 20, times)
            return !rounds.update(nil, now: MonotonicTime(.seconds(from + second)))
        }
    }

    @Test func `rounds that leave the disk idle end, and later if they were needed again`() {
        let rounds = WriteRoundSwitch(DirectWriteLimits().rounds)
        let starts: [Int64] = [0, 5, 15, 50, 120, 300]
        let lengths: [Int64?] = starts.map { Self.seconds(of: rounds, from: $0, busy: 30) }
        expectEqual(lengths, [2, 8, 32, 64, 64, 2])
        expectNil(Self.seconds(of: rounds, from: 400, busy: 50))
    }

    @Test func `attempts that are no faster than the WAL become rarer, up to a limit`() {
        let rounds = Self.begun()
        var (attempts, wasOn) = ([Int64](), true)
        for now in stride(from: 0, to: Int64.seconds(32), by: Int(Int64.milliseconds(500))) {
            let isOn = rounds.update(Self.backlog(at: now), now: MonotonicTime(now))
            if isOn, !wasOn { attempts.append(now / .seconds(1)) }
            wasOn = isOn
        }
        expectEqual(attempts, [2, 5, 10, 19, 28])
    }

    @Test(arguments: [(32, 0, 50), (32, 90, 90), (32, 900, 250), (48, 90, 15), (52, 90, 0)])
    func `a round waits for the bytes in flight, and longer while its writes are small`(
        kibibytes: Int,
        backlog: Int64,
        milliseconds: Int64
    ) {
        var policy = WriteRoundPolicy(DirectWriteLimits().rounds)
        policy.expectedBytes = 5 << 20
        let one = Candidate(waitingBytes: kibibytes << 10, olderBytes: 0)
        let wait = (0...300 as ClosedRange<Int64>).first {
            policy.choose(
                among: Array(repeating: one, count: 100),
                .forBytes(nanoseconds: .milliseconds($0), walBacklog: .milliseconds(backlog))
            ) != nil
        }
        expectEqual(wait, milliseconds)
    }

    @Test func `a round is bounded, and takes older bytes a few partitions at a time`() {
        let small = Candidate(waitingBytes: 16 << 10, olderBytes: 0)
        let behind = Candidate(waitingBytes: 50 << 10, olderBytes: 5 << 20)
        let others = Array(repeating: Candidate(waitingBytes: 60 << 10, olderBytes: 0), count: 110)
        expectEqual(
            WriteRoundPolicy(DirectWriteLimits().rounds).choose(
                among: [small, behind, behind, behind] + others,
                .leftOut
            ),
            [.wal, .round, .round, .wal] + Array(repeating: .round, count: 101)
                + Array(repeating: .laterRound, count: 9)
        )
    }

    /// The partitions that a round takes while another is under way, of 50 and 20 with those sizes.
    @Test(arguments: [(80, 80, 26), (80, 16, 26), (48, 48, 0), (48, 160, 43), (16, 80, 0)])
    func `only large writes overlap, the oldest first`(first: Int, last: Int, taken: Int) {
        let sizes = Array(repeating: first, count: 50) + Array(repeating: last, count: 20)
        let candidates = sizes.map { Candidate(waitingBytes: $0 << 10, olderBytes: 0) }
        let policy = WriteRoundPolicy(DirectWriteLimits().rounds)
        let choices = policy.choose(among: candidates, .behindRounds) ?? []
        expectEqual(choices.prefix { $0 == .round }.count, taken)
        expectTrue(!choices.dropFirst(taken).contains(.round))
    }

    /// A saturated disk on which the WAL carries 500 MB/s until its flushes begin, after two seconds.
    @Test(arguments: [(350, 230), (250, 330), (55, 450), (300, 340), (330, 700)])
    func `a node spends nine tenths of its time in the faster way`(wal: Int, rounds rate: Int) {
        let rounds = WriteRoundSwitch(DirectWriteLimits().rounds)
        let (step, steps) = (Int64.milliseconds(250), 2_400)
        var (inRounds, inWAL, isOn) = (0, 0, false)
        for now in (1...Int64(steps)).map({ $0 * step }) {
            inWAL = isOn ? 0 : inWAL + 1
            let backlog = WALBacklog(
                bytes: 5 << 20,
                nanoseconds: .milliseconds(20),
                bytesPerSecond: (inWAL <= 8 ? 500 : wal) * 1_000_000,
                measuredAt: now
            )
            if isOn {
                inRounds += 1
                rounds.beginRound()
                rounds.endRound(
                    bytes: rate * 250_000,
                    queuedBytes: 5 << 20,
                    .init(writing: Nanoseconds(step))
                )
            }
            isOn = rounds.update(isOn ? nil : backlog, now: MonotonicTime(now))
        }
        #expect((rate > wal ? inRounds : steps - inRounds) >= steps / 10 * 9)
    }

    @Test(arguments: [
        (megabytesPerSecond: 300, lasts: true), (megabytesPerSecond: 720, lasts: false),
    ])
    func `busy rounds give way once the disk has become fast`(megabytesPerSecond: Int, lasts: Bool)
    {
        let rounds = Self.begun()
        let areOn = (1...10).allSatisfy { second in
            rounds.beginRound()
            rounds.endRound(
                bytes: megabytesPerSecond * 1_000_000,
                queuedBytes: 5 << 20,
                .init(writing: .seconds(1))
            )
            return rounds.update(nil, now: MonotonicTime(.seconds(Int64(second))))
        }
        expectEqual(areOn, lasts)
    }
}

struct CleanStartTests {
    @Test(arguments: [1, 3])
    func `a clean start opens no segment of an unused partition, and syncs no directory of one`(
        nodes: Int
    ) throws {
        let cluster = try DirectWriteCluster(nodes, partitions: 20)
        let machine = cluster[1]
        try cluster.produceToAll(batches: 1, bytes: 300)
        try cluster.produceToAll(batches: 1, bytes: DirectWriteCluster.large)
        cluster.run(seconds: 1)
        _ = try machine.stop()
        var touched: Set<String> = []
        machine.disk.failure = { operation, path in
            let isSmallFile = path.hasSuffix("/checkpoint") || path.hasSuffix("/partition.metadata")
            if path.hasPrefix("/data/topics/t-"), !isSmallFile { touched.insert(path) }
            return nil
        }
        try cluster.restart(machine)
        try cluster.waitForLeaders()
        cluster.run(seconds: 5)
        expectEqual(touched, [])
        try cluster.expectAllStored()
        expectTrue(touched.contains { $0.hasSuffix(".log") })
    }
}
