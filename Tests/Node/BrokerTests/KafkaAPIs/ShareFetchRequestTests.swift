import Bytes
import ClusterMetadata
import KafkaMessages
import KafkaProtocol
import LogStorage
import Platform
import Security
import ServerDefaults
import Simulator
import TestSupport
import Testing

@testable import Broker
@testable import KafkaAPIs
@testable import NodeCore
@testable import Partitions
@testable import ShareDelivery

extension ShareFetchRequest {
    /// Opens a session for the first partition of each topic.
    init(opening group: String, member: String = "m", topics ids: [KafkaUUID]) {
        self.init()
        (groupId, memberId, maxRecords) = (group, member, 100)
        topics = ids.map { id in
            var topic = FetchTopic()
            (topic.topicId, topic.partitions) = (id, [FetchPartition()])
            return topic
        }
    }
}

extension ShareAcknowledgeRequest {
    init(_ fetch: ShareFetchRequest, epoch: Int32, _ offsets: ClosedRange<Int64>, _ types: [Int8]) {
        self.init()
        (groupId, memberId, shareSessionEpoch) = (fetch.groupId, fetch.memberId, epoch)
        var batch = AcknowledgementBatch()
        (batch.firstOffset, batch.lastOffset) = (offsets.lowerBound, offsets.upperBound)
        batch.acknowledgeTypes = types
        topics = [AcknowledgeTopic()]
        (topics[0].topicId, topics[0].partitions) = (fetch.topics[0].topicId, [.init()])
        topics[0].partitions[0].acknowledgementBatches = [batch]
    }
}

/// The group `g` on the topic `jobs`, which has three records, on simulated nodes.
struct ShareFetchRequestTests {
    private final class Member {
        let cluster: NodeCluster
        let client: TestClient
        var request: ShareFetchRequest

        init(
            _ cluster: NodeCluster,
            on machine: Machine,
            _ name: String = "m",
            topics: [String] = ["jobs"]
        ) throws {
            self.cluster = cluster
            let address = try unwrap(machine.node).address
            client = try cluster.perform { try await TestClient.open(address, on: $0) }
            request = ShareFetchRequest(
                opening: "g",
                member: name,
                topics: topics.compactMap { machine.topic($0)?.id }
            )
        }

        func ask<R: KafkaRequest>(_ request: R, version: Int16 = 2) throws -> R.Response {
            try cluster.perform { [client] _ in try await client.call(request, version: version) }
        }

        func fetch() throws -> ShareFetchResponse {
            defer { request.shareSessionEpoch += 1 }
            return try ask(request)
        }

        func acquire() throws -> [Int64] {
            try fetch().responses.flatMap(\.partitions).flatMap(\.acquiredRecords).flatMap {
                $0.firstOffset...$0.lastOffset
            }
        }

        func acknowledge(_ offsets: ClosedRange<Int64>, _ types: Int8...) throws -> Set<ErrorCode> {
            defer { request.shareSessionEpoch += 1 }
            return try ask(
                ShareAcknowledgeRequest(request, epoch: request.shareSessionEpoch, offsets, types)
            ).errors
        }

        func disconnect() throws { try cluster.perform { [client] _ in client.socket.close() } }
    }

    private func start(
        _ count: Int = 1,
        change: (inout Node.Settings) -> Void = { _ in }
    ) throws -> NodeCluster {
        let cluster = try NodeCluster(count, seed: 84, change: change)
        try cluster.eventually("level 3") {
            cluster.up.allSatisfy { $0.image.featureLevel >= .level3 }
        }
        try cluster.createTopic("jobs", on: [cluster.machines.map(\.id)])
        let leader = try leader(of: "jobs", in: cluster)
        let (shares, topic) = (
            try unwrap(leader.node).clients.apis.shares, try unwrap(leader.topic("jobs"))
        )
        let change = ShareStateChange(
            topicID: topic.id,
            partition: 0,
            stateEpoch: 1,
            action: .start(.latest)
        )
        let loop = shares.shards[0].loop
        let errors = try cluster.perform { _ in
            await Task(executorPreference: loop) {
                await shares.state.change(group: "g", [change], on: loop)
            }.value
        }
        try #require(errors == [.none])
        let member = try Member(cluster, on: leader)
        for value in ["a", "b", "c"] {
            let produce = ProduceRequest(ByteSlice(value), to: "jobs", 0)
            let response = try member.ask(produce, version: 9)
            try #require(response.errors == [])
        }
        return cluster
    }

    @Test func `waiting jobs that cannot be read are an error, not an empty list`() throws {
        let cluster = try start()
        let machine = cluster.machine(1)
        var backoff = IncrementalAlterConfigsRequest()
        backoff.resources = [.init()]
        (backoff.resources[0].resourceType, backoff.resources[0].resourceName) = (32, "g")
        backoff.resources[0].configs = [.init()]
        backoff.resources[0].configs[0].name = "share.retry.backoff.ms"
        backoff.resources[0].configs[0].value = "300000"
        let member = try Member(cluster, on: machine)
        try expectEqual(member.ask(backoff, version: 1).errors, [])
        try expectEqual(member.acquire(), [0, 1, 2])
        try expectEqual(member.acknowledge(0...2, 2), [])
        // After a restart the records are only in a segment.
        try cluster.flush(machine)
        machine.kill()
        machine.start()
        try machine.waitReady()
        try expectEqual(Member(cluster, on: leader(of: "jobs", in: cluster)).acquire(), [])
        let call = try unwrap(machine.node).clients.apis.shares.waitingJobs
        let groupID = try unwrap(machine.partition("jobs")).groupID
        let request = WaitingJobsCall.Request(group: "g", groupID: groupID, limit: 10)
        try expectEqual(cluster.perform { _ in await call.respond(to: request) }.jobs.count, 3)
        machine.disk.failure = { operation, path in
            operation == .read && path.hasPrefix("/data/topics/jobs-0/") ? .inputOutput : nil
        }
        let failed = try cluster.perform { _ in await call.respond(to: request) }
        expectEqual(failed.error, .kafkaStorageError)
    }

    @Test(arguments: [false, true])
    func `hidden jobs that are not settled return with an undo, and else expire`(
        undoes: Bool
    ) throws {
        let cluster = try start()
        let member = try Member(cluster, on: cluster.machine(1))
        try expectEqual(member.acquire(), [0, 1, 2])
        try expectEqual(member.acknowledge(0...0, 2), [])
        try cluster.truncate("jobs", before: 3)
        try expectEqual(member.acknowledge(1...2, 1, 2), [])
        try expectEqual(member.acquire(), [])
        if undoes {
            try cluster.undoHiding(try unwrap(cluster.hidingActs().first))
        } else {
            try cluster.finalizeHiding()
        }
        _ = cluster.simulation.run(for: .seconds(5))
        member.request.maxWaitMs = 500
        member.request.minBytes = 1
        try expectEqual(member.acquire(), (undoes ? [0, 2] : []))
        let shards = try unwrap(cluster.machine(1).node).admin.shards
        let expired = try cluster.perform { _ in
            var all: [Int64] = []
            for shard in shards {
                all += await shard.readEach { $0.log.shares.groups["g"]?.totals.expired }.values
                    .compactMap { $0 }
            }
            return all
        }
        expectEqual(expired, [undoes ? 0 : 2])
    }

    private func leader(
        of topic: String,
        in cluster: NodeCluster,
        besides old: Machine? = nil
    ) throws -> Machine {
        var found: Machine?
        try cluster.eventually("\(topic) has a leader") {
            found = cluster.up.first { machine in
                guard machine !== old, let group = machine.partition(topic)?.groupID else {
                    return false
                }
                return machine.node?.partitions.localNode.leaders.epoch(of: group) != nil
            }
            return found != nil
        }
        return try unwrap(found)
    }

    private func configure(
        _ cluster: NodeCluster,
        type: Int8,
        _ name: String,
        _ values: [String: String]
    ) throws {
        var request = IncrementalAlterConfigsRequest()
        request.resources = [.init()]
        (request.resources[0].resourceType, request.resources[0].resourceName) = (type, name)
        request.resources[0].configs = values.sorted { $0.key < $1.key }.map { key, value in
            var config = IncrementalAlterConfigsRequest.AlterableConfig()
            (config.name, config.value) = (key, value)
            return config
        }
        try #require(cluster.ask(request, version: 1).errors == [])
    }

    @Test func `a session has its epochs, and ends with the connection that opened it`() throws {
        let cluster = try start()
        let (member, other) = (
            try Member(cluster, on: cluster.machine(1)), try Member(cluster, on: cluster.machine(1))
        )
        try expectEqual(
            member.ask(ShareAcknowledgeRequest(member.request, epoch: 0, 0...0, [1])).errors,
            [.invalidShareSessionEpoch]
        )
        try expectEqual(
            member.ask(ShareAcknowledgeRequest(member.request, epoch: 1, 0...0, [1])).errors,
            [.shareSessionNotFound]
        )
        try expectEqual(member.acquire(), [0, 1, 2])
        try expectEqual(
            member.ask(ShareAcknowledgeRequest(member.request, epoch: 7, 0...0, [1])).errors,
            [.invalidShareSessionEpoch]
        )
        // The member's next session keeps its locks, also when the old connection ends.
        try expectEqual(other.acquire(), [])
        try member.disconnect()
        try expectEqual(other.acknowledge(0...0, 1), [])
        try other.disconnect()
        let next = try Member(cluster, on: cluster.machine(1), "next")
        next.request.maxWaitMs = 1_000
        try expectEqual(next.acquire(), [1, 2])
    }

    @Test func `a member uses and closes its session on any connection`() throws {
        let cluster = try start()
        let member = try Member(cluster, on: cluster.machine(1))
        try expectEqual(member.acquire(), [0, 1, 2])
        // Connections take turns among the loops.
        for epoch: Int32 in 1...2 {
            let (other, offset) = (try Member(cluster, on: cluster.machine(1)), Int64(epoch - 1))
            other.request.shareSessionEpoch = epoch
            try expectEqual(other.acknowledge(offset...offset, 1), [])
            try other.disconnect()
        }
        let closer = try Member(cluster, on: cluster.machine(1))
        closer.request.shareSessionEpoch = -1
        try expectEqual(closer.fetch().errors, [])
        member.request.shareSessionEpoch = 3
        try expectEqual(member.fetch().errors, [.shareSessionNotFound])
        let next = try Member(cluster, on: cluster.machine(1), "next")
        next.request.maxWaitMs = 1_000
        try expectEqual(next.acquire(), [2])
    }

    @Test(arguments: [Int32(2), -1])
    func `a waiting fetch ends with its member's next fetch or its session`(epoch: Int32) throws {
        let cluster = try start()
        let (member, other) = (
            try Member(cluster, on: cluster.machine(1)), try Member(cluster, on: cluster.machine(1))
        )
        try expectEqual(member.acquire(), [0, 1, 2])
        member.request.maxWaitMs = 30_000
        other.request.shareSessionEpoch = epoch
        let (waiting, next) = (member.request, other.request)
        let time = try cluster.perform { [first = member.client, second = other.client] loop in
            let began = loop.clock.monotonicNanoseconds
            let fetch = Task(executorPreference: loop) { try await first.call(waiting, version: 2) }
            await loop.sleep(nanoseconds: .milliseconds(100))
            let responses = [try await second.call(next, version: 2), try await fetch.value]
            expectEqual(responses.map(\.errorCode), [0, 0])
            return loop.clock.monotonicNanoseconds - began
        }
        #expect(time < .milliseconds(500))
    }

    @Test func `another principal can neither use nor replace a session`() throws {
        let cluster = try SaslCluster()
        try cluster.nodes.eventually("level 3") {
            cluster.nodes.up.allSatisfy { $0.image.featureLevel >= .level3 }
        }
        let (address, now) = (cluster.nodes.machine(1).address, cluster.nodes.clients.clock)
        let expiry = now.wallMilliseconds + 3_600_000
        let errors = try cluster.nodes.perform { loop in
            var errors: [Set<ErrorCode>] = []
            var clients: [TestClient] = []
            let steps: [(String, Int32)] = [("ann", 0), ("bob", 1), ("bob", -1), ("bob", 0)]
            for (user, epoch) in steps + [("bob", -1), ("ann", 1)] {
                let client = try await TestClient.open(address, on: loop)
                clients.append(client)
                _ = try await client.logIn(.oauthBearer, user, "\(user).\(expiry)")
                var request = ShareFetchRequest(opening: "g", topics: [])
                request.shareSessionEpoch = epoch
                errors.append(try await client.call(request, version: 2).errors)
            }
            for client in clients { client.socket.close() }
            return errors
        }
        expectEqual(errors, [[], [.shareSessionNotFound], [.shareSessionNotFound], [], [], []])
    }

    @Test(arguments: [false, true])
    func `a fetch for no bytes or no records acquires nothing`(limitsBytes: Bool) throws {
        let cluster = try start()
        let member = try Member(cluster, on: cluster.machine(1))
        let limits = (member.request.maxBytes, member.request.maxRecords)
        if limitsBytes { member.request.maxBytes = 0 } else { member.request.maxRecords = 0 }
        try expectEqual(member.acquire(), [])
        (member.request.maxBytes, member.request.maxRecords) = limits
        try expectEqual(member.acquire(), [0, 1, 2])
    }

    @Test func `bad acknowledgements get Kafka's errors and change nothing`() throws {
        let cluster = try start()
        let member = try Member(cluster, on: cluster.machine(1))
        try expectEqual(member.acquire(), [0, 1, 2])
        try expectEqual(member.acknowledge(0...2, 1, 1), [.invalidRequest])
        try expectEqual(member.acknowledge(0...2, 5), [.invalidRequest])
        try expectEqual(member.acknowledge(0...2, 4), [.invalidRequest])
        try expectEqual(member.acknowledge(-1...2, 1), [.invalidRequest])
        try expectEqual(member.acknowledge(0...Int64.max, 1), [.invalidRequest])
        try expectEqual(member.acknowledge(0...3, 1), [.invalidRecordState])
        try expectEqual(member.acknowledge(0...2, 1, 2, 1), [])
        try expectEqual(member.acquire(), [1])
    }

    private static func isWokenWhileRetiring(
        in groupID: UInt64,
        on shard: isolated ShareShard
    ) async throws -> Bool {
        let led = try shard.partition(ofGroup: groupID)
        let partition = try led.activate("g")
        partition.propose([ShareUpdate(0..<1, .accepted)]) { _ in }
        partition.retire()
        let signal = Signal()
        var round = ShareFetchRound(
            member: ShareMember(group: "g", id: 1),
            limits: DeliveryLimits(records: 1, bytes: 1, isStrict: true),
            arrival: 0,
            signal: signal
        )
        for _ in 0..<2 { _ = try led.activate("g").acquire(&round) }
        let isWoken = signal.hasFired
        await signal.wait()
        return isWoken
    }

    @Test func `a fetch sleeps until the proposals of a retiring queue are committed`() throws {
        let cluster = try start()
        let groupID = try unwrap(cluster.machine(1).partition("jobs")).groupID
        let shards = try unwrap(cluster.machine(1).node).clients.apis.shares.shards
        let shard = shards[Placement.loop(of: groupID, of: shards.count)]
        let isWoken = try cluster.perform { _ in
            try await Self.isWokenWhileRetiring(in: groupID, on: shard)
        }
        expectTrue(!isWoken)
    }

    @Test func `sessions are limited`() throws {
        let cluster = try start { $0.broker.options.maxShareSessions = 1 }
        let (first, second) = (
            try Member(cluster, on: cluster.machine(1)),
            try Member(cluster, on: cluster.machine(1), "n")
        )
        try expectEqual(first.fetch().errors, [])
        try expectEqual(second.ask(second.request).errors, [.shareSessionLimitReached])
        first.request.shareSessionEpoch = -1
        try expectEqual(first.fetch().errors, [])
        try expectEqual(second.fetch().errors, [])
    }

    @Test(arguments: [false, true])
    func `acknowledgements survive a restart, from the WAL or the checkpoint`(flushes: Bool) throws
    {
        let cluster = try start()
        let machine = cluster.machine(1)
        let member = try Member(cluster, on: machine)
        _ = try member.acquire()
        try expectEqual(member.acknowledge(0...1, 2, 1), [])
        if flushes { try cluster.flush(machine) }
        machine.kill()
        machine.start()
        try machine.waitReady()
        let next = try Member(cluster, on: try leader(of: "jobs", in: cluster))
        let acquired = try next.fetch().responses[0].partitions[0].acquiredRecords
        expectEqual(
            acquired.map { [$0.firstOffset, Int64($0.deliveryCount)] },
            [[0, 2], [2, 1]]
        )
    }

    @Test func `scenario 57: a topic that is deleted under a fetch gets its own error`() throws {
        let cluster = try start()
        try cluster.createTopic("gone", on: [[1]])
        let member = try Member(cluster, on: cluster.machine(1), topics: ["jobs", "gone"])
        member.request.maxRecords = 1
        try expectEqual(member.acquire(), [0])
        try cluster.deleteTopic("gone")
        let response = try member.fetch()
        let partitions = response.responses.map { $0.partitions[0] }
        expectEqual(response.errorCode, 0)
        expectEqual(partitions.map(\.acquiredRecords.count), [1, 0])
        expectEqual(partitions.map(\.errorCode), [0, ErrorCode.unknownTopicId.rawValue])
    }

    @Test func `a kept topic writes no dead letter, and comes back with its delivery state`() throws
    {
        let cluster = try start()
        let (machine, keys) = (cluster.machine(1), "errors.deadletterqueue.")
        try configure(cluster, type: 32, "g", [keys + "topic.name": "dlq.jobs"])
        let member = try Member(cluster, on: machine)
        try expectEqual(member.acquire(), [0, 1, 2])
        try expectEqual(member.acknowledge(0...1, 1, 3), [])
        let act = try cluster.deleteAndKeep("jobs")
        try cluster.createTopic("dlq.jobs", on: [[1]])
        try configure(cluster, type: 2, "dlq.jobs", [keys + "group.enable": "true"])
        func letters() throws -> Int64 {
            _ = cluster.simulation.run(for: .seconds(5))
            let request = FetchRequest("dlq.jobs", 0, from: 0)
            return try cluster.ask(request, version: 12).responses[0].partitions[0].highWatermark
        }
        try expectEqual(letters(), 0)
        try cluster.bringBack(act, as: "jobs")
        try expectEqual(letters(), 1)
        try expectEqual(Member(cluster, on: machine, "next").acquire(), [2])
    }

    @Test func `scenario 53: after a failover while archiving, the letter is written`() throws {
        let cluster = try start(3)
        let keys = "errors.deadletterqueue."
        try configure(
            cluster,
            type: 32,
            "g",
            [keys + "topic.name": "dlq.jobs", keys + "copy.record.enable": "true"]
        )
        let old = try leader(of: "jobs", in: cluster)
        let member = try Member(cluster, on: old)
        member.request.maxWaitMs = 1_000
        try expectEqual(member.acquire(), [0, 1, 2])
        try expectEqual(member.acknowledge(0...2, 1, 3, 1), [])
        old.kill()
        let new = try leader(of: "jobs", in: cluster)
        let conditions = try unwrap(new.node).partitions.localNode.conditions
        try cluster.eventually("the health names the target") {
            conditions.all.contains {
                $0.kind == "dead_letters" && $0.message.contains("dlq.jobs does not exist")
            }
        }
        old.start()
        try old.waitReady()
        try cluster.createTopic("dlq.jobs", on: [[old.id]])
        try configure(cluster, type: 2, "dlq.jobs", [keys + "group.enable": "true"])
        let reader = try Member(cluster, on: old)
        var letters: [Record] = []
        try cluster.eventually("the letter") {
            let response = try? cluster.perform { [client = reader.client] _ in
                try await client.call(FetchRequest("dlq.jobs", 0, from: 0), version: 12)
            }
            let bytes = response?.responses.first?.partitions[0].records?.joined() ?? ByteSlice()
            letters = (try? RecordBatch.framed(bytes).records()) ?? []
            return !letters.isEmpty
        }
        expectEqual(letters.map(\.value), [ByteSlice("b")])
        try cluster.eventually("the health recovers") { conditions.all.isEmpty }
    }
}
