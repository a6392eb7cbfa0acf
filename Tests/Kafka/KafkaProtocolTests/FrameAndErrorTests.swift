import Bytes
import Platform
import TestSupport
import Testing

@testable import KafkaProtocol

struct FrameLengthTests {
    private func check(_ bytes: [UInt8], limit: Int = 1_000_000) throws(FrameLengthError) -> Int {
        try FrameLength.check(ByteSlice(bytes), limit: limit)
    }

    @Test func `lengths from the shortest request to the limit pass`() throws {
        try expectEqual(check([0, 0, 0, 8]), 8)
        try expectEqual(check([0, 0, 1, 0], limit: 256), 256)
        try expectEqual(check([0x7f, 0xff, 0xff, 0xff], limit: .max), Int(Int32.max))
        try expectEqual(check([0, 0, 0, 20, 0xff, 0xff]), 20, "what follows is not looked at")
    }

    @Test func `a length beyond the limit is refused`() {
        #expect(throws: FrameLengthError.tooLong(257, limit: 256)) {
            try check([0, 0, 1, 1], limit: 256)
        }
        #expect(throws: FrameLengthError.tooLong(.max, limit: 256)) {
            try check([0x7f, 0xff, 0xff, 0xff], limit: 256)
        }
    }

    @Test func `negative, zero and tiny lengths are refused`() {
        #expect(throws: FrameLengthError.tooShort(0)) { try check([0, 0, 0, 0]) }
        #expect(throws: FrameLengthError.tooShort(7)) { try check([0, 0, 0, 7]) }
        #expect(throws: FrameLengthError.tooShort(-1)) { try check([0xff, 0xff, 0xff, 0xff]) }
        #expect(throws: FrameLengthError.tooShort(.min)) { try check([0x80, 0, 0, 0]) }
    }

    @Test(arguments: ["GET / HTTP/1.1", "POST /a", "HEAD /", "PUT /x"])
    func `a browser is recognized`(line: String) {
        #expect(throws: FrameLengthError.http) { try check(Array(line.utf8)) }
    }

    @Test(arguments: 0...4 as ClosedRange<UInt8>)
    func `a TLS handshake is recognized`(minor: UInt8) {
        #expect(throws: FrameLengthError.tls) { try check([0x16, 0x03, minor, 0x02]) }
    }

    @Test func `every error has a description`() {
        let errors: [FrameLengthError] = [
            .http, .tls, .tooShort(3), .tooLong(9, limit: 8), .cutShort,
        ]
        expectEqual(Set(errors.map(\.description)).count, errors.count)
    }
}

struct ErrorCodeTests {
    @Test func `codes are those of the protocol guide, without a gap`() {
        expectEqual(ErrorCode.allCases.map(\.rawValue), Array(-1...133))
        expectEqual(ErrorCode.none.rawValue, 0)
        expectEqual(ErrorCode.unknownServerError.rawValue, -1)
        expectEqual(ErrorCode.notLeaderOrFollower.rawValue, 6)
        expectEqual(ErrorCode.outOfOrderSequenceNumber.rawValue, 45)
        expectEqual(ErrorCode.fencedLeaderEpoch.rawValue, 74)
        expectEqual(ErrorCode.producerFenced.rawValue, 90)
        expectEqual(ErrorCode.unknownTopicId.rawValue, 100)
    }

    @Test func `a number that is no code is none of them, least of all success`() {
        for number in Int16.min...Int16.max where !(-1...133).contains(number) {
            if ErrorCode(rawValue: number) != nil { Issue.record("\(number) is a code") }
        }
    }

    @Test func `names are as Kafka's tools print them`() {
        expectEqual(ErrorCode.none.name, "NONE")
        expectEqual(ErrorCode.notLeaderOrFollower.name, "NOT_LEADER_OR_FOLLOWER")
        expectEqual(ErrorCode.unknownTopicOrPartition.name, "UNKNOWN_TOPIC_OR_PARTITION")
        expectEqual(ErrorCode.invalidTopicException.name, "INVALID_TOPIC_EXCEPTION")
        expectEqual(Set(ErrorCode.allCases.map(\.name)).count, ErrorCode.allCases.count)
    }

    @Test func `success and mistakes of the client are not to be tried again`() {
        for code in [
            ErrorCode.none, .offsetOutOfRange, .messageTooLarge, .outOfOrderSequenceNumber,
            .duplicateSequenceNumber, .invalidProducerEpoch, .unsupportedVersion,
            .unknownServerError, .invalidRecord, .unsupportedForMessageFormat,
        ] { expectTrue(!code.isRetriable, "\(code.name)") }
        for code in [
            ErrorCode.notLeaderOrFollower, .leaderNotAvailable, .coordinatorLoadInProgress,
            .notCoordinator, .requestTimedOut, .unknownTopicOrPartition, .kafkaStorageError,
        ] { expectTrue(code.isRetriable, "\(code.name)") }
    }

    @Test func `no error in a batch is reported as success`() {
        let errors: [InvalidBatch] = [
            .truncated(1), .length(1), .magic(0), .checksum(found: 0, stated: 1),
            .counts(records: 1, lastOffsetDelta: 1), .codec(5), .control, .transactional,
            .severalBatches, .producer(epoch: 0, sequence: 0),
        ]
        for failure in errors {
            #expect(failure.errorCode != .none, "\(failure)")
            #expect(!failure.description.isEmpty)
        }
    }
}

struct NumberTests {
    @Test func `offsets and epochs are ordered as their numbers`() {
        expectTrue(Offset(1) < Offset(2))
        expectTrue(Offset(-1) < .zero)
        expectEqual(Offset(5) + 3, Offset(8))
        expectEqual(Offset(5) - 3, Offset(2))
        #expect(LeaderEpoch.none < LeaderEpoch(0))
        expectEqual("\(Offset(7)) \(LeaderEpoch(3))", "7 3")
    }

    @Test func `partitions are ordered by topic, then by number`() {
        let places = [("b", 0), ("a", 10), ("a", 2)].map {
            TopicPartition(topic: $0.0, partition: $0.1)
        }
        expectEqual(places.sorted().map(\.description), ["a-2", "a-10", "b-0"])
    }
}
