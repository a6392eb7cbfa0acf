import Bytes
import ClusterMetadata
import KafkaMessages
import KafkaProtocol
import Platform
import TestSupport
import Testing

struct CommandTests {
    private static let id = KafkaUUID(high: 1, low: 2)

    static let requests: [MetadataCommand.Request] = [
        .createTopics(
            [
                .init(
                    id: id,
                    name: "t",
                    partitions: 3,
                    replicationFactor: 2,
                    configs: [.init("retention.ms", "5"), .init("segment.ms", nil)]
                ),
                .init(id: .zero, name: "", assignments: [[1, 2], []]),
            ],
            validateOnly: true
        ),
        .deleteTopics([id, .zero]),
        .createPartitions(
            [.init(topic: "t", count: 4), .init(topic: "u", count: -1, assignments: [[1], [2]])],
            validateOnly: false
        ),
        .alterTopicConfigs(
            topic: "t",
            [
                .init("a", .set("1")), .init("b", .delete), .init("c", .append("x")),
                .init("d", .subtract("")),
            ],
            validateOnly: false
        ),
        .alterBrokerConfigs([.init("a", .set("1"))], validateOnly: true),
        .alterEntityConfigs(.broker(0), [.init("a", .delete)], validateOnly: true),
        .alterEntityConfigs(.group("g"), [.init("a", .set("1"))], validateOnly: false),
        .registerBroker(Cluster.broker(2, rack: "r"), clusterID: "c"),
        .stopBroker(id: 1, epoch: 2),
        .replaceBroker(id: 1, directoryID: id),
        .survivors([
            .elect(groupID: 4, node: 1, epoch: 1_002, revision: 3, isUnclean: true),
            .discarded(groupID: 4, node: 2, epoch: 1_002),
        ]),
        .unregisterBroker(id: 1),
        .allocateProducerIDs(broker: 1, epoch: .max),
        .reportLeaderships(
            broker: 1,
            epoch: 2,
            [.init(groupID: 3, .init(leader: 1, epoch: 4, inSync: [1, 2]))]
        ),
        .reportMembers([
            .init(
                groupID: 1,
                epoch: 2,
                revision: 3,
                members: .init(voters: [1], outgoing: [2], learners: [3]),
                commit: 40
            )
        ]),
        .reassign([
            .init(topic: "t", partition: 0, replicas: [1, 2]),
            .init(topic: "t", partition: 1, replicas: nil),
        ]),
    ]

    static let responses: [MetadataResult] = [
        .outcomes([.done, .init(.invalidPartitions, "é"), .init(.unknownServerError)]),
        .outcomes([]),
        .topics([
            .init(.done, id: id, partitions: 3, replicationFactor: 2),
            .init(.init(.topicAlreadyExists, "t")),
        ]),
        .brokerEpoch(7),
        .producerIDs(first: 1_000, count: 1_000),
        .refused(.init(.notController, "no")),
    ]

    @Test(arguments: requests)
    func `a command is read as it was written, or refused`(
        _ request: MetadataCommand.Request
    ) throws {
        for isRetry in [false, true] {
            let command = MetadataCommand(request, isRetry: isRetry)
            try expectEqual(MetadataCommand(decoding: command.encoded()), command)
        }
        let bytes = MetadataCommand(request).encoded()
        for count in 0..<bytes.count {
            #expect(throws: MalformedBytes.self) {
                try MetadataCommand(decoding: bytes.prefix(count))
            }
        }
        #expect(throws: MalformedBytes.trailingBytes(1)) {
            try MetadataCommand(decoding: ByteSlice(bytes.array + [0]))
        }
    }

    @Test(arguments: responses)
    func `a result is read as it was written, or refused`(_ result: MetadataResult) throws {
        let bytes = result.encoded()
        try expectEqual(MetadataResult(decoding: bytes), result)
        for count in 0..<bytes.count {
            #expect(throws: MalformedBytes.self) {
                try MetadataResult(decoding: bytes.prefix(count))
            }
        }
    }

    @Test func `other versions and kinds are refused`() {
        for head: [UInt8] in [[1, 0, 1], [0, 0, 0], [0, 0, 14], [0, 2, 1]] {
            let bytes = ByteSlice(head + [UInt8](repeating: 0, count: 60))
            #expect(throws: MalformedBytes.self) { try MetadataCommand(decoding: bytes) }
        }
        for head: [UInt8] in [[1, 1], [0, 0], [0, 6]] {
            let bytes = ByteSlice(head + [UInt8](repeating: 0, count: 60))
            #expect(throws: MalformedBytes.self) { try MetadataResult(decoding: bytes) }
        }
    }

    @Test func `a message too long for a result is cut`() throws {
        let long = MetadataResult.refused(
            .init(.invalidConfig, String(repeating: "é", count: 70_000))
        )
        let read = try MetadataResult(decoding: long.encoded())
        expectEqual(read.text.count, 1_001)
        expectEqual(read.code, .invalidConfig)
    }

    /// Whatever the bytes, a command is refused or carried out; what it decides can be written,
    /// read and replayed.
    @Test func `damaged commands never trap`() throws {
        var generator = SeededGenerator(seed: 11)
        var cluster = Cluster(maxPartitions: 500)
        var carriedOut = 0
        let rounds = sized(12_000, full: 60_000)
        for round in 0..<rounds {
            var bytes: [UInt8]
            if round % 2 == 0 {
                bytes =
                    MetadataCommand(Self.requests[round / 2 % Self.requests.count]).encoded()
                    .array
            } else {
                var workload = Workload(seed: UInt64(round))
                bytes = MetadataCommand(workload.next(for: cluster.image)).encoded().array
            }
            for _ in 0..<generator.below(4) {
                bytes[generator.below(bytes.count)] =
                    [0, 1, 0x7f, 0xff, UInt8(generator.below(256))][generator.below(5)]
            }
            if generator.below(8) == 0 { bytes.removeLast(generator.below(bytes.count)) }
            guard let command = try? MetadataCommand(decoding: ByteSlice(bytes)) else { continue }
            carriedOut += 1
            let decision = cluster.controller.handle(command)
            for record in decision.records {
                try expectEqual(MetadataRecord(decoding: record.encoded()), record)
            }
            _ = decision.result.encoded()
        }
        #expect(carriedOut > rounds / 3)
    }

    @Test func `damaged results never trap`() {
        var generator = SeededGenerator(seed: 12)
        for round in 0..<20_000 {
            var bytes = Self.responses[round % Self.responses.count].encoded().array
            for _ in 0...generator.below(3) {
                bytes[generator.below(bytes.count)] = UInt8(generator.below(256))
            }
            if let result = try? MetadataResult(decoding: ByteSlice(bytes)) {
                _ = result.encoded()
            }
        }
    }

    // MARK: Sent again

    @Test func `a topic asked for twice by one request is made once, with one result`() {
        var cluster = Cluster()
        let request = MetadataCommand.Request.createTopics(
            [.init(id: Self.id, name: "t", partitions: 2)],
            validateOnly: false
        )
        let first = cluster.run(request)
        let records = cluster.log.count
        expectEqual(cluster.run(request, isRetry: true), first)
        expectEqual(cluster.log.count, records)
        expectEqual(cluster.create("t", number: 9)?.code, .topicAlreadyExists)
    }

    @Test func `a request that comes after its topic was deleted does not bring it back`() {
        var cluster = Cluster()
        expectEqual(cluster.create("t", number: 1)?.code, ErrorCode.none)
        expectEqual(cluster.run(.deleteTopics([Cluster.id(1)])).code, ErrorCode.none)
        expectEqual(cluster.create("t", number: 1)?.code, .unknownTopicId)
        expectEqual(cluster.image.topicCount, 0)
    }

    @Test func `a deletion sent again is done, one of a topic that never was is not`() {
        var cluster = Cluster()
        cluster.create("t", number: 1)
        let request = MetadataCommand.Request.deleteTopics([Cluster.id(1)])
        expectEqual(cluster.run(request).code, ErrorCode.none)
        expectEqual(cluster.run(request, isRetry: true).code, ErrorCode.none)
        expectEqual(cluster.run(request).code, .unknownTopicId)
        let never = cluster.run(.deleteTopics([Cluster.id(2)]), isRetry: true)
        expectEqual(never.code, .unknownTopicId)
    }

    @Test func `partitions asked for twice by one request are added once`() {
        var cluster = Cluster()
        cluster.create("t")
        let request = MetadataCommand.Request.createPartitions(
            [.init(topic: "t", count: 5)],
            validateOnly: false
        )
        expectEqual(cluster.run(request).code, ErrorCode.none)
        expectEqual(cluster.run(request, isRetry: true).code, ErrorCode.none)
        expectEqual(cluster.run(request).code, .invalidPartitions)
        expectEqual(cluster.image.partitionCount, 5)
    }

    @Test func `each topic of a command succeeds or fails by itself`() {
        var cluster = Cluster()
        cluster.create("old", number: 9)
        let result = cluster.run(
            .createTopics(
                [
                    .init(id: Cluster.id(1), name: "a"), .init(id: Cluster.id(2), name: "old"),
                    .init(id: Cluster.id(3), name: "b", replicationFactor: 9),
                    .init(id: Cluster.id(4), name: "c"), .init(id: Cluster.id(5), name: "a"),
                ],
                validateOnly: false
            )
        )
        guard case .topics(let outcomes) = result else {
            Issue.record("\(result)")
            return
        }
        let codes = outcomes.map(\.outcome.code)
        expectEqual(
            codes,
            [
                ErrorCode.none, .topicAlreadyExists, .invalidReplicationFactor, ErrorCode.none,
                .topicAlreadyExists,
            ]
        )
        expectEqual(cluster.image.sortedTopics.map(\.name), ["a", "c", "old"])
    }
}
