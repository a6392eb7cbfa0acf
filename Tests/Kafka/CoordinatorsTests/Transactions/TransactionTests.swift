import Bytes
import KafkaProtocol
import Platform
import ServerDefaults
import TestSupport
import Testing

@testable import Coordinators

private let a = TransactionHarness.a
private let b = TransactionHarness.b
private let success = ErrorCode.none

private func initialize(_ current: ProducerIdentity? = nil) -> TransactionRequest {
    .initialize(timeoutMilliseconds: TransactionHarness.timeout, current: current)
}

struct TransactionEndTests {
    let harness = TransactionHarness()

    @Test(arguments: TransactionProtocol.both, [TransactionMarker.Outcome.commit, .abort])
    func `prepare is committed before the reply and the markers`(
        spoken: TransactionProtocol,
        outcome: TransactionMarker.Outcome
    ) throws {
        let producer = try harness.begin(spoken)
        let token = harness.submit(.end(outcome, producer, spoken))
        expectTrue(harness.replies[token] == nil)
        expectTrue(harness.actions.isEmpty)
        harness.finishWrite()
        let next = spoken == .original ? nil : producer.bumped
        expectEqual(harness.replies[token], TransactionReply(success, producer: next))
        expectTrue(harness.metadata?.state.isPrepared == true)
        expectTrue(harness.writes.isEmpty)
        harness.settle()
        expectEqual(harness.markers, harness.expectedMarkers(outcome, spoken.marking(producer)))
        expectEqual(
            harness.metadata?.state,
            (outcome == .commit ? .completeCommit : .completeAbort)
        )
        expectEqual(harness.observer.events, [.completed(outcome)])
        expectEqual(harness.observer.openTransactions, 0)
    }

    @Test(arguments: TransactionProtocol.both)
    func `a retry succeeds only with the same outcome, also at another leader`(
        spoken: TransactionProtocol
    ) throws {
        let producer = try harness.begin(spoken)
        let first = try harness.call(.end(.commit, producer, spoken))
        harness.failOver()
        let records = harness.log.count
        let retry = try harness.call(.end(.commit, producer, spoken))
        expectEqual(retry.code, success)
        expectEqual(retry.producer, first.producer)
        expectNil(first.unconfirmedEpoch)
        expectEqual(retry.unconfirmedEpoch, harness.epoch)
        try expectEqual(harness.call(.end(.abort, producer, spoken)).code, .invalidTxnState)
        expectEqual(harness.log.count, records)
    }

    @Test func `without a transaction only KIP-890 may abort`() throws {
        let producer = try harness.initialize()
        try expectEqual(harness.call(.end(.commit, producer, .original)).code, .invalidTxnState)
        try expectEqual(harness.call(.end(.abort, producer, .original)).code, .invalidTxnState)
        let commit = try harness.call(.end(.commit, producer, .epochPerTransaction))
        expectEqual(commit.code, .invalidTxnState)
        let abort = try harness.call(.end(.abort, producer, .epochPerTransaction))
        expectTrue(abort.producer == producer.bumped)
        expectTrue(harness.markers.isEmpty)
        expectEqual(harness.metadata?.state, .completeAbort)
    }

    // KAFKA-17754
    @Test(arguments: TransactionProtocol.both)
    func `a delayed EndTxn ends the next transaction only in the original protocol`(
        spoken: TransactionProtocol
    ) throws {
        let producer = try harness.begin(spoken)
        try harness.call(.end(.commit, producer, spoken))
        try harness.call(.add([a], spoken.marking(producer), spoken))
        let late = try harness.call(.end(.commit, producer, spoken))
        expectEqual(late.code, (spoken == .original ? success : .producerFenced))
        expectEqual(harness.metadata?.state, (spoken == .original ? .completeCommit : .ongoing))
    }

    @Test func `a duplicate EndTxn is not held behind the next transaction's start`() throws {
        let producer = try harness.begin(.original)
        harness.submit(.end(.commit, producer, .original))
        harness.finishWrite()
        harness.submit(.add([a], producer, .original))
        try expectEqual(
            harness.call(.end(.commit, producer, .original)).code,
            .concurrentTransactions
        )
        expectEqual(harness.metadata?.state, .ongoing)
    }

    // KAFKA-18575, KAFKA-18464
    @Test(arguments: TransactionProtocol.both)
    func `a stalled completion makes the next transaction retry, and fences nobody`(
        spoken: TransactionProtocol
    ) throws {
        let producer = try harness.begin(spoken)
        harness.markerErrors[b] = .notLeaderOrFollower
        try harness.call(.end(.commit, producer, spoken))
        let next = spoken.marking(producer)
        let tokens = [
            harness.submit(.add([a], next, spoken)), harness.submit(.end(.abort, next, spoken)),
            harness.submit(initialize(next)),
        ]
        harness.pass(harness.settings.options.maxHold)
        expectTrue(tokens.allSatisfy { harness.replies[$0]?.code == .concurrentTransactions })
        expectEqual(
            harness.shard.verify([a], id: "t", producer: next),
            [a: .concurrentTransactions]
        )
        expectEqual(harness.shard.describe("t")?.partitions, [b])
        harness.markerErrors = [:]
        harness.settle()
        try expectEqual(harness.call(.add([a], next, spoken)).code, success)
    }

    @Test func `completion and the held additions of the next transaction share one write`() throws
    {
        let producer = try harness.begin(.epochPerTransaction)
        harness.submit(.end(.commit, producer, .epochPerTransaction))
        harness.finishWrite()
        let tokens = [b, a, b].map {
            harness.submit(.add([$0], producer.bumped, .epochPerTransaction))
        }
        harness.performAction()
        expectEqual(harness.writes.map(\.records.count), [2])
        expectTrue(tokens.allSatisfy { harness.replies[$0] == nil })
        harness.finishWrite()
        expectTrue(tokens.allSatisfy { harness.replies[$0] == TransactionReply(success) })
        expectTrue(harness.metadata?.partitions == [a, b])
        expectTrue(harness.writes.isEmpty)
    }

    // KAFKA-19999
    @Test(arguments: [ErrorCode.requestTimedOut, .transactionCoordinatorFenced, .kafkaStorageError])
    func `only the markers without an outcome are sent again`(code: ErrorCode) throws {
        let producer = try harness.begin(.epochPerTransaction)
        harness.markerErrors[a] = code
        try harness.call(.end(.commit, producer, .epochPerTransaction))
        for _ in 0..<100 {
            harness.pass(200)
            expectEqual(harness.actions.count, 1)
            harness.settle()
        }
        expectEqual(harness.metadata?.state, .prepareCommit)
        expectEqual(harness.observer.events.last, .markerFailed(a, code, attempts: 101))
        harness.markerErrors = [:]
        harness.pass(200)
        harness.settle()
        expectEqual(harness.markers, harness.expectedMarkers(.commit, producer.bumped, in: [b, a]))
        expectEqual(harness.metadata?.state, .completeCommit)
    }

    // KAFKA-16352
    @Test(arguments: [false, true], 0..<3)
    func `a new leader completes what is prepared`(toSameNode: Bool, steps: Int) throws {
        let producer = try harness.begin(.original)
        let token = harness.submit(.end(.commit, producer, .original))
        if steps > 0 { harness.finishWrite() }
        if steps > 1 { harness.performAction() }
        harness.failOver(committing: steps == 0 ? 1 : 0, toSameNode: toSameNode)
        expectEqual(harness.replies[token]?.code, (steps == 0 ? .notCoordinator : success))
        harness.settle()
        expectEqual(Array(harness.markers.suffix(2)), harness.expectedMarkers(.commit, producer))
        expectEqual(harness.observer.events, [.resumed, .completed(.commit)])
        expectEqual(harness.metadata?.state, .completeCommit)
        expectEqual(harness.observer.openTransactions, 0)
    }

    // KAFKA-5202
    @Test(arguments: [ErrorCode.unknownTopicOrPartition, .invalidProducerEpoch])
    func `a partition that needs no marker does not keep a transaction open`(code: ErrorCode) throws
    {
        let producer = try harness.begin(.original)
        harness.markerErrors[a] = code
        try harness.call(.end(.commit, producer, .original))
        expectEqual(harness.metadata?.state, .completeCommit)
    }

    @Test func `a failed write is retried by the client, or for Complete by the coordinator`()
        throws
    {
        let producer = try harness.begin(.original)
        let failed = harness.submit(.end(.commit, producer, .original))
        harness.finishWrite(.notEnoughReplicas)
        expectEqual(harness.replies[failed]?.code, .coordinatorNotAvailable)
        expectTrue(harness.metadata?.state == .ongoing)
        expectTrue(harness.actions.isEmpty)
        let late = harness.submit(.end(.commit, producer, .original))
        harness.finishWrite(.requestTimedOut, commits: true)
        expectEqual(harness.replies[late]?.code, success)
        harness.performAction()
        harness.finishWrite(.notEnoughReplicas)
        #expect(harness.writes.isEmpty)
        harness.pass(50)
        harness.settle()
        expectEqual(harness.metadata?.state, .completeCommit)
        expectEqual(harness.markers.count, 2)
    }

    @Test func `verification knows only committed partitions of the current epoch`() throws {
        let producer = try harness.initialize()
        let shard = harness.shard
        try harness.call(.add([a], producer, .original))
        harness.submit(.add([b], producer, .original))
        expectEqual(
            shard.verify([a, b], id: "t", producer: producer),
            [
                a: success, b: .transactionAbortable,
            ]
        )
        expectEqual(shard.verify([a], id: "t", producer: producer.bumped), [a: .producerFenced])
        expectEqual(shard.verify([a], id: "u", producer: producer), [a: .invalidProducerIdMapping])
        harness.settle()
        try harness.call(.end(.abort, producer, .original))
        expectEqual(shard.verify([a], id: "t", producer: producer), [a: .transactionAbortable])
    }
}

struct TransactionFencingTests {
    let harness = TransactionHarness()

    @Test(arguments: TransactionProtocol.both)
    func `a new instance aborts the open transaction and fences the old one`(
        spoken: TransactionProtocol
    ) throws {
        let zombie = try harness.begin(spoken)
        let producer = try harness.initialize()
        expectEqual(producer, zombie.bumped.bumped)
        expectEqual(harness.markers, harness.expectedMarkers(.abort, zombie.bumped))
        try harness.call(.add([a], producer, spoken))
        for request in [
            initialize(zombie), .add([a], zombie, spoken), .end(.commit, zombie, spoken),
            .end(.abort, zombie, spoken),
        ] {
            try expectEqual(harness.call(request).code, .producerFenced)
        }
        expectEqual(harness.metadata?.state, .ongoing)
        expectEqual(harness.metadata?.producer, producer)
    }

    @Test func `a zombie cannot take the epoch that fenced it`() throws {
        let zombie = try harness.begin(.epochPerTransaction)
        let token = harness.submit(initialize())
        harness.pass(harness.settings.options.maxHold)
        expectEqual(harness.replies[token]?.code, .concurrentTransactions)
        harness.settle()
        try expectEqual(harness.call(initialize(zombie)).code, .producerFenced)
        try expectEqual(
            harness.call(.end(.abort, zombie, .epochPerTransaction)).code,
            .producerFenced
        )
    }

    @Test func `a producer bumps its own epoch once, however often it retries`() throws {
        let producer = try harness.begin(.original)
        try expectEqual(harness.initialize(current: producer), producer.bumped)
        harness.failOver()
        try expectEqual(harness.initialize(current: producer), producer.bumped)
        let other = ProducerIdentity(id: 7, epoch: producer.epoch + 1)
        try expectEqual(harness.call(initialize(other)).code, .producerFenced)
        try expectEqual(harness.call(.add([a], other, .original)).code, .invalidProducerIdMapping)
    }

    @Test(arguments: TransactionProtocol.both)
    func `the timeout counts from the first partition`(spoken: TransactionProtocol) throws {
        let producer = try harness.begin(spoken)
        harness.pass(9_999)
        try harness.call(.add([TopicPartition(topic: "c", partition: 0)], producer, spoken))
        expectEqual(harness.metadata?.state, .ongoing)
        harness.pass(1)
        harness.settle()
        expectEqual(harness.observer.events, [.timedOut, .completed(.abort)])
        expectEqual(
            harness.markers.map(\.marker.producer),
            Array(repeating: producer.bumped, count: 3)
        )
        let commit = try harness.call(.end(.commit, producer, spoken))
        expectEqual(commit.code, .producerFenced)
        try expectEqual(harness.initialize(current: producer), producer.bumped)
    }

    @Test(arguments: [(Int64(0), Int64(6_000)), (-3_600_000, 10_000), (3_600_000, 0)])
    func `a new leader keeps the timeout, whatever its clock says`(skew: Int64, left: Int64) throws
    {
        _ = try harness.begin(.original)
        harness.pass(4_000)
        harness.wall.milliseconds += Milliseconds(skew)
        harness.failOver()
        if left > 0 {
            harness.pass(Milliseconds(left - 1))
            #expect(harness.writes.isEmpty)
            harness.pass(1)
        }
        harness.settle()
        expectEqual(harness.metadata?.state, .completeAbort)
    }

    // KAFKA-19367
    @Test func `a commit in the last epoch rotates the producer id`() throws {
        let producer = try harness.begin(.epochPerTransaction, epoch: 32_766)
        let token = harness.submit(.end(.commit, producer, .epochPerTransaction))
        harness.performAction()
        harness.finishWrite()
        let next = try unwrap(harness.replies[token]?.producer)
        expectTrue(next.id != producer.id)
        expectTrue(next.epoch == 0)
        harness.failOver()
        let retry = try harness.call(.end(.commit, producer, .epochPerTransaction))
        expectEqual(retry.producer, next)
        expectEqual(harness.markers, harness.expectedMarkers(.commit, producer.bumped))
        try expectEqual(harness.call(.add([a], next, .epochPerTransaction)).code, success)
    }

    // KAFKA-20090
    @Test(arguments: TransactionProtocol.both)
    func `a timeout in the last epoch rotates the producer id`(spoken: TransactionProtocol) throws {
        let producer = try harness.begin(spoken, epoch: 32_766)
        harness.hasProducerIDs = false
        harness.pass(10_000)
        harness.settle()
        expectEqual(harness.metadata?.state, .ongoing)
        harness.hasProducerIDs = true
        harness.pass(50)
        harness.settle()
        expectEqual(harness.markers, harness.expectedMarkers(.abort, producer.bumped))
        let next = try harness.initialize(current: producer)
        expectTrue(next.id != producer.id)
        expectTrue(next.epoch == 0)
        try expectEqual(harness.initialize(current: producer), next)
    }

    // KAFKA-18660
    @Test(arguments: [Int16(32_765), 32_766], [false, true])
    func `no producer is given the highest epoch`(epoch: Int16, isOngoing: Bool) throws {
        let old =
            try isOngoing ? harness.begin(.original, epoch: epoch) : harness.initialize(at: epoch)
        let next = try harness.initialize()
        let isRotated = epoch == 32_766 || isOngoing
        expectTrue(isRotated ? next.id != old.id && next.epoch <= 1 : next == old.bumped)
        expectEqual(harness.observer.events.contains(.producerIDRotated), isRotated)
        try expectEqual(harness.call(initialize(old)).code, .producerFenced)
    }
}

struct TransactionLimitTests {
    @Test func `bad requests write nothing`() throws {
        let harness = TransactionHarness()
        for timeout: Int32 in [.min, 0, 900_001] {
            let reply = try harness.call(.initialize(timeoutMilliseconds: timeout, current: nil))
            expectEqual(reply.code, .invalidTransactionTimeout)
        }
        for id in ["", String(repeating: "é", count: 16_384)] {
            try expectEqual(harness.call(initialize(), for: id).code, .invalidRequest)
        }
        let unknown = ProducerIdentity(id: 1, epoch: 0)
        try expectEqual(
            harness.call(.end(.abort, unknown, .original)).code,
            .invalidProducerIdMapping
        )
        harness.hasProducerIDs = false
        try expectEqual(harness.call(initialize()).code, .coordinatorLoadInProgress)
        #expect(harness.log.isEmpty)
    }

    @Test func `limits count the writes in flight`() throws {
        let harness = TransactionHarness {
            (
                $0.options.maxIDs, $0.options.maxOpenTransactions,
                $0.options.maxPartitionsPerTransaction
            ) = (2, 1, 1)
        }
        let tokens = ["t", "u", "v"].map { harness.submit(initialize(), for: $0) }
        for _ in tokens { harness.performAction() }
        harness.settle()
        expectEqual(tokens.map { harness.replies[$0]?.code }, [success, success, .policyViolation])
        let first = try unwrap(harness.replies[tokens[0]]?.producer)
        let second = try unwrap(harness.replies[tokens[1]]?.producer)
        harness.submit(.add([a, a], first, .original))
        try expectEqual(
            harness.call(.add([a], second, .original), for: "u").code,
            .concurrentTransactions
        )
        try expectEqual(harness.call(.add([b], first, .original)).code, .policyViolation)
        try harness.call(.end(.commit, first, .original))
        try expectEqual(harness.call(.add([a], second, .original), for: "u").code, success)
    }

    @Test func `an unused id expires, and one with an open transaction does not`() throws {
        let harness = TransactionHarness { $0.options.idExpiration = 5_000 }
        let idle = try harness.initialize("idle")
        _ = try harness.begin(.original)
        harness.pass(4_999)
        harness.removeExpired()
        #expect(harness.writes.isEmpty)
        harness.pass(1)
        harness.removeExpired()
        let late = try harness.call(.add([a], idle, .original), for: "idle")
        expectEqual(late.code, .invalidProducerIdMapping)
        expectEqual(harness.replayed(harness.log).snapshotKeys, ["t"])
        expectTrue(try harness.initialize("idle", current: idle).id != idle.id)
    }

    @Test func `records have Kafka's layout`() {
        var metadata = TransactionMetadata(
            producer: ProducerIdentity(id: 5, epoch: 6),
            timeoutMilliseconds: 7,
            updateTimestamp: 9
        )
        (metadata.state, metadata.partitions, metadata.startTimestamp) = (.prepareCommit, [b], 8)
        metadata.transactionProtocol = .epochPerTransaction
        let record = TransactionRecords.record("t", metadata)
        let fields: [[UInt8]] = [
            [0, 1], [0, 0, 0, 0, 0, 0, 0, 5], [0, 6], [0, 0, 0, 7], [2],
            [2, 2, 0x62, 2, 0, 0, 0, 3, 0], [0, 0, 0, 0, 0, 0, 0, 9], [0, 0, 0, 0, 0, 0, 0, 8],
            [1, 2, 2, 0, 2],
        ]
        expectEqual(record.key, ByteSlice([0, 0, 0, 1, 0x74] as [UInt8]))
        expectEqual(record.value, ByteSlice(Array(fields.joined())))
    }

    @Test func `a record that cannot be read is counted and changes nothing`() throws {
        let harness = TransactionHarness()
        _ = try harness.begin(.epochPerTransaction)
        let before = harness.metadata
        let record = try unwrap(harness.log.last)
        let value = try unwrap(record.value)
        for length in 0..<value.count {
            harness.append(CoordinatorRecord(key: record.key, value: value.prefix(length)))
        }
        harness.append(CoordinatorRecord(key: ByteSlice([0, 9] as [UInt8]), value: nil))
        expectEqual(harness.shard.unknownRecords, value.count + 1)
        expectEqual(harness.metadata, before)
    }
}
