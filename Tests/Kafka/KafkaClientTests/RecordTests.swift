import Bytes
import Compression
import KafkaClient
import KafkaMessages
import KafkaProtocol
import Platform
import TestSupport
import Testing

struct RecordTests {
    let brokers = MockBrokers()

    /// The values of Kafka's `UtilsTest`.
    @Test(arguments: [
        ("21", Int32(-973_932_308)), ("foobar", -790_332_482), ("abc", 479_470_107),
        ("a-little-bit-long-string", -985_981_536), ("a-little-bit-longer-string", -1_486_304_829),
    ])
    func `keys hash as in Kafka`(key: String, hash: Int32) {
        expectEqual(Partitioner.murmur2(ByteSlice(key)), hash)
    }

    // MARK: Producing

    private func produced(_ code: ErrorCode, at offset: Int64 = 0) -> MockBrokers.Reply {
        var response = ProduceResponse()
        response.responses = [.init()]
        response.responses[0].partitionResponses = [.init()]
        response.responses[0].partitionResponses[0].errorCode = code.rawValue
        response.responses[0].partitionResponses[0].baseOffset = offset
        return .message(response)
    }

    private func batch(in call: MockBrokers.Call) throws -> RecordBatch {
        let data = try call.request(ProduceRequest.self).topicData[0].partitionData[0]
        return try RecordBatch.validated(unwrap(data.records?.joined()))
    }

    private func produce(_ rounds: [Int]) throws -> Int {
        try brokers.run { cluster in
            let producer = try await TopicProducer(topic: "t", codec: .none, in: cluster)
            for count in rounds {
                let message = TopicProducer.Message(key: nil, value: ByteSlice("v"))
                try await producer.send(Array(repeating: message, count: count))
            }
            return producer.acknowledged
        }
    }

    @Test func `a batch whose response was lost goes unchanged to the next leader`() throws {
        brokers.script = { call in
            guard call.api == .produce else { return nil }
            brokers.leader = 1
            return call.node == 0 ? .raw([]) : produced(.none)
        }
        try expectEqual(produce([3, 2]), 5)
        let batches = try brokers.calls(of: .produce).map(batch)
        expectEqual(batches.map(\.baseSequence), [0, 0, 3])
        expectTrue(batches[0] == batches[1] && batches[0].producerID == 7)
    }

    @Test func `a send that fails names the batches that it has written`() throws {
        var next: Int64 = 40
        brokers.script = { call in
            guard call.api == .produce else { return nil }
            let count = try batch(in: call).recordCount
            guard count <= 2 else { return produced(.messageTooLarge) }
            guard next < 45 else { return produced(.invalidRecord) }
            defer { next += Int64(count) }
            return produced(.none, at: next)
        }
        let (code, written) = try brokers.run { cluster in
            let producer = try await TopicProducer(topic: "t", codec: .none, in: cluster)
            let message = TopicProducer.Message(key: nil, value: ByteSlice("v"))
            try await producer.send([message])
            var code: ErrorCode?
            do throws(ClientError) {
                try await producer.send(Array(repeating: message, count: 5))
            } catch {
                code = error.code
            }
            return (code, producer.written)
        }
        expectEqual(code, .invalidRecord)
        expectEqual(written.map(\.baseOffset), [41, 43])
        expectEqual(written.map(\.count), [2, 2])
    }

    @Test(arguments: [
        (Nanoseconds(0), ErrorCode.requestTimedOut, 0),
        (RetryWindow.backoff / 2, .notEnoughReplicas, 1),
    ])
    func `a send begins no request after its deadline, and reports the last error`(
        timeLimit: Nanoseconds,
        expected: ErrorCode,
        requests: Int
    ) throws {
        brokers.script = { $0.api == .produce ? produced(.notEnoughReplicas) : nil }
        let code = try brokers.run { cluster -> ErrorCode? in
            let producer = try await TopicProducer(topic: "t", codec: .none, in: cluster)
            let message = TopicProducer.Message(key: nil, value: ByteSlice("v"))
            do throws(ClientError) {
                try await producer.send([message], until: cluster.loop.clock.monotonic + timeLimit)
                return nil
            } catch {
                return error.code
            }
        }
        expectEqual(code, expected)
        expectEqual(brokers.calls(of: .produce).count, requests)
    }

    @Test func `a batch that is too large is split`() throws {
        var sequences: [Int32] = []
        brokers.script = { call in
            guard call.api == .produce else { return nil }
            guard try batch(in: call).recordCount <= 2 else { return produced(.messageTooLarge) }
            sequences.append(try batch(in: call).baseSequence)
            return produced(.none)
        }
        try expectEqual(produce([5]), 5)
        expectEqual(sequences, [0, 2, 4])
    }

    /// Sends two records in batches of `batchRecords`; the broker gives `replies`, and then success.
    private func sendLeavingOutOversized(
        batchRecords: Int,
        replies: [ErrorCode]
    ) throws -> (code: ErrorCode?, offsets: [Int64?]) {
        var replies = replies[...]
        brokers.script = { $0.api == .produce ? produced(replies.popFirst() ?? .none) : nil }
        return try brokers.run { cluster in
            let producer = try await TopicProducer(topic: "t", codec: .none, in: cluster)
            if batchRecords == 1 { producer.batchBytes = 1 }
            var message = TopicProducer.Message(key: nil, value: ByteSlice("v"))
            message.partition = 0
            var code: ErrorCode?
            do throws(ClientError) {
                try await producer.send([message, message], oversized: .isLeftOut)
            } catch {
                code = error.code
            }
            return (code, producer.written.map(\.baseOffset))
        }
    }

    @Test func `a record that is too large is left out`() throws {
        let sent = try sendLeavingOutOversized(batchRecords: 1, replies: [.messageTooLarge])
        expectEqual(sent.code, nil)
        expectEqual(sent.offsets, [nil, 0])
    }

    /// The topic's limit was lowered after the first attempt.
    ///
    /// If that attempt was written, the leader would acknowledge the next record as its duplicate.
    @Test(arguments: [1, 2])
    func `the sequence of a record that may have been written is not given to another`(
        batchRecords: Int
    ) throws {
        let sent = try sendLeavingOutOversized(
            batchRecords: batchRecords,
            replies: [.requestTimedOut] + Array(repeating: .messageTooLarge, count: batchRecords)
        )
        expectEqual(sent.code, .requestTimedOut)
        expectEqual(sent.offsets, [])
    }

    @Test(arguments: [
        ([ErrorCode.messageTooLarge], ErrorCode?.none),
        ([.messageTooLarge, .outOfOrderSequenceNumber], .requestTimedOut),
        ([.outOfOrderSequenceNumber], .outOfOrderSequenceNumber),
    ])
    func `a batch that was split after it was written fails with the error of that attempt`(
        replies: [ErrorCode],
        expected: ErrorCode?
    ) throws {
        let sent = try sendLeavingOutOversized(
            batchRecords: 2,
            replies: [.requestTimedOut] + replies
        )
        expectEqual(sent.code, expected)
    }

    @Test(arguments: [ErrorCode.notEnoughReplicas, .messageTooLarge])
    func `an error that lasts ends the producer`(code: ErrorCode) {
        brokers.settings.retryTimeout = .seconds(1)
        brokers.script = { $0.api == .produce ? produced(code) : nil }
        expectEqual(#expect(throws: ClientError.self) { try produce([4]) }?.code, code)
    }

    // MARK: Fetching

    private func data(_ producer: Int64, count: Int = 1) -> RecordBatch {
        var builder = RecordBatchBuilder(baseTimestamp: 0)
        (builder.producerID, builder.kind) = (producer, producer < 0 ? .plain : .transactional)
        for _ in 0..<count { builder.append(key: nil, value: ByteSlice("v")) }
        return builder.finish()
    }

    private func marker(_ producer: Int64, _ outcome: TransactionMarker.Outcome) -> RecordBatch {
        let identity = ProducerIdentity(id: producer, epoch: 0)
        return TransactionMarker(producer: identity, outcome: outcome, coordinatorEpoch: 0)
            .batch(timestamp: 0)
    }

    private func log(_ batches: [RecordBatch]) -> [UInt8] {
        var next = Offset.zero
        return batches.flatMap {
            $0.assign(baseOffset: next, leaderEpoch: LeaderEpoch(0))
            next = $0.nextOffset
            return $0.bytes.array
        }
    }

    private func offsets(
        _ log: [UInt8],
        in range: Range<Int64> = 0..<99,
        aborted: [(producer: Int64, first: Int64)] = []
    ) throws -> [Int64] {
        var data = FetchResponse.PartitionData()
        data.records = ByteRope(ByteSlice(log))
        data.abortedTransactions = aborted.map {
            var entry = FetchResponse.AbortedTransaction()
            (entry.producerId, entry.firstOffset) = $0
            return entry
        }
        var fetched = FetchedRecords(data, of: TopicPartition(topic: "t", partition: 0), in: range)
        var offsets: [Int64] = []
        while let records = try fetched.next() { offsets += records.map(\.offset.rawValue) }
        return offsets
    }

    @Test func `markers and aborted transactions are hidden`() throws {
        let bytes = log([
            data(1), marker(1, .commit), data(1), data(2), data(-1), marker(1, .abort), data(1),
            marker(2, .abort), marker(1, .commit),
        ])
        try expectEqual(offsets(bytes, aborted: [(2, 3), (1, 2)]), [0, 4, 6])
        try expectEqual(offsets(bytes), [0, 2, 3, 4, 6])
    }

    @Test func `a range may begin and end inside batches, and a cut batch waits`() throws {
        let bytes = log([data(-1, count: 3), data(-1, count: 3)])
        try expectEqual(offsets(bytes, in: 2..<4), [2, 3])
        try expectEqual(offsets(bytes.dropLast()), [0, 1, 2])
    }

    @Test func `a damaged record is an error`() {
        var bytes = log([data(-1)])
        bytes[bytes.count - 2] ^= 1
        expectContains("\(#expect(throws: ClientError.self) { try offsets(bytes) } as Any)", "CRC")
    }

    @Test func `a reader follows the leader and reports what retention has deleted`() throws {
        let records = ByteRope(ByteSlice(log([data(-1, count: 5)])))
        brokers.script = { call in
            if call.api == .listOffsets {
                var response = ListOffsetsResponse()
                response.topics = [.init()]
                (response.topics[0].name, response.topics[0].partitions) = ("t", [.init()])
                response.topics[0].partitions[0].offset = 2
                return .message(response)
            }
            guard call.api == .fetch else { return nil }
            brokers.leader = 2
            var data = FetchResponse.PartitionData()
            if call.node != 2 {
                data.errorCode = ErrorCode.notLeaderOrFollower.rawValue
            } else if try call.request(FetchRequest.self).topics[0].partitions[0].fetchOffset < 2 {
                data.errorCode = ErrorCode.offsetOutOfRange.rawValue
            } else {
                data.records = records
            }
            var response = FetchResponse()
            response.responses = [.init()]
            (response.responses[0].topic, response.responses[0].partitions) = ("t", [data])
            return .message(response)
        }
        let events = try brokers.run { cluster in
            _ = try await cluster.metadata(of: ["t"])
            var events: [String] = []
            let reader = TopicReader(
                ranges: [TopicPartition(topic: "t", partition: 0): 0..<4],
                readCommitted: true,
                in: cluster
            )
            try await reader.read {
                switch $0 {
                case .skipped(let range, _): events.append("\(range)")
                case .records(let records, _): events += records.map(\.offset.description)
                }
                return true
            }
            return events
        }
        expectEqual(events, ["0..<2", "2", "3"])
    }
}
