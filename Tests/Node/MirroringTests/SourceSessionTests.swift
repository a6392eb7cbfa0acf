import KafkaClient
import KafkaMessages
import KafkaProtocol
import KafkaWire
import Mirroring
import Platform
import TestSupport
import Testing

struct SourceSessionTests {
    private static let topicID = KafkaUUID(high: 1, low: 1)

    private func at(_ index: Int32, _ offset: Offset, id: KafkaUUID = topicID) -> SourcePosition {
        SourcePosition(
            partition: TopicPartition(topic: "t", partition: index),
            topicID: id,
            offset: offset,
            lastEpoch: 2,
            leaderEpoch: 3
        )
    }

    private func response(session: Int32, _ partitions: [Int32] = []) -> FetchResponse {
        var topic = FetchResponse.FetchableTopicResponse()
        topic.topicId = Self.topicID
        topic.partitions = partitions.map {
            var data = FetchResponse.PartitionData()
            data.partitionIndex = $0
            return data
        }
        var response = FetchResponse()
        (response.sessionId, response.responses) = (session, [topic])
        return response
    }

    private func named(in request: FetchRequest) -> [Int32] {
        request.topics.flatMap(\.partitions).map(\.partition)
    }

    @Test func `a request in a session names only what has changed`() {
        var session = SourceSession(newestVersion: 13)
        _ = session.request([at(0, 0), at(1, 0), at(2, 0)], maxBytes: 100)
        _ = session.take(response(session: 77))
        let request = session.request(
            [at(0, 0), at(1, 5)],
            removing: [at(2, 0).partition],
            maxBytes: 100
        )
        expectEqual(request.sessionId, 77)
        expectEqual(request.sessionEpoch, 1)
        expectEqual(named(in: request), [1])
        expectEqual(request.forgottenTopicsData.map(\.partitions), [[2]])
    }

    @Test func `a new session or size limit names the partitions that have not changed`() {
        var session = SourceSession(newestVersion: 13)
        _ = session.request([at(0, 0), at(1, 0)], maxBytes: 100)
        _ = session.take(response(session: 77))
        #expect(named(in: session.request([], maxBytes: 100)).isEmpty)
        _ = session.take(response(session: 77))
        expectEqual(named(in: session.request([], maxBytes: 200)), [0, 1])
        _ = session.take(response(session: 0))
        expectEqual(named(in: session.request([], maxBytes: 200)).sorted(), [0, 1])
    }

    @Test func `without a session the partitions take turns at the front`() {
        var session = SourceSession(newestVersion: 13)
        for order in [[0, 1], [1, 0], [0, 1]] as [[Int32]] {
            expectEqual(named(in: session.request([at(0, 0), at(1, 0)], maxBytes: 100)), order)
            _ = session.take(response(session: 0))
        }
    }

    @Test(arguments: [true, false])
    func `a session that is lost or refreshed begins again`(isLost: Bool) {
        var session = SourceSession(newestVersion: 13)
        _ = session.request([at(0, 0)], maxBytes: 100)
        var reply = response(session: 77)
        if isLost {
            reply.errorCode = ErrorCode.fetchSessionIdNotFound.rawValue
        } else {
            session.refresh(at(0, 0).partition)
        }
        let responses = session.take(reply)
        expectEqual((responses == nil), isLost)
        let request = session.request([at(0, 0)], maxBytes: 100)
        expectEqual(request.sessionEpoch, 0)
        expectEqual(named(in: request), [0])
    }

    @Test func `a partition that was not asked for, or comes twice, is ignored`() {
        var session = SourceSession(newestVersion: 13)
        _ = session.request([at(0, 4)], maxBytes: 100)
        let responses = session.take(response(session: 0, [0, 9, 0]))
        expectEqual(responses?.map(\.position), [at(0, 4)])
    }

    @Test func `only a partition that an incremental response leaves out counts as unchanged`() {
        var session = SourceSession(newestVersion: 13)
        func unchanged(after reply: FetchResponse) -> [Int32] {
            _ = session.request([at(0, 0), at(1, 0)], maxBytes: 100)
            _ = session.take(reply)
            return [0, 1, 2].filter { session.isUnchanged(at($0, 0)) }
        }
        var (failed, throttled) = (response(session: 77, [0]), response(session: 77))
        failed.responses[0].partitions[0].errorCode = ErrorCode.offsetOutOfRange.rawValue
        throttled.throttleTimeMs = 5
        // The first response is a full one, and the last ends the session.
        let responses = [response(session: 77), failed, response(session: 77), throttled]
        let found = (responses + [response(session: 0)]).map(unchanged)
        expectEqual(found, [[], [1], [0, 1], [], []])
    }

    @Test(arguments: SourceSession.versions)
    func `a request without topic IDs can be sent to any source`(newest: Int16) throws {
        var session = SourceSession(newestVersion: newest)
        let request = session.request([at(0, 0, id: .zero)], maxBytes: 100)
        expectEqual(session.version, min(newest, 12))
        _ = try request.frame(version: session.version, correlationID: 1, clientID: "test")
    }
}
