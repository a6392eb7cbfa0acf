import Bytes
import KafkaMessages
import KafkaProtocol
import LogStorage
import Platform
import Simulator
import TestSupport
import Testing

@testable import Broker
@testable import NodeCore
@testable import Partitions
@testable import RecordAPIs

/// Consumers that go on after the last record that they got, and cannot pass a gap batch alone.
struct GapFetchTests {
    private static let long = String(repeating: ".", count: 900)

    private let cluster: TieredCluster
    private let log: Changelog

    /// Offsets 0 to 29, of which the multiples of 4 keep their records; 29 is a producer's last batch.
    init() throws {
        cluster = try TieredCluster(1) { $0.broker.cleaner.backoffMilliseconds = 100 }
        let small = ["segment.bytes": "2000", "local.retention.bytes": "1"]
        try cluster.createTopic(Changelog.topic, Changelog.compacted.merging(small) { $1 })
        log = Changelog(on: cluster.nodes)
        for offset in 0..<29 { try log.put(offset % 4 == 0 ? "\(offset)" : "gone", Self.long) }
        try #require(log.produce([("gone", nil)], sequence: 0).errorCode == 0)
        try log.dropLastRecord()
        try log.expectEverywhere(stride(from: 0, to: 29, by: 4).map { "\($0)=" + Self.long })
    }

    private func request(from offset: Int64, maxBytes: Int32 = 1) -> FetchRequest {
        var request = FetchRequest(Changelog.topic, 0, from: offset)
        (request.minBytes, request.maxWaitMs) = (1, 3_000)
        request.topics[0].partitions[0].partitionMaxBytes = maxBytes
        return request
    }

    private func expectRecords(at offsets: [Int64]) throws {
        for start in 0...offsets[offsets.count - 1] {
            let expected = offsets.filter { $0 >= start }
            for maxBytes: Int32 in [1, 1 << 20] {
                let part = try cluster.timedFetch(request(from: start, maxBytes: maxBytes)).parts[0]
                let found = try part.batches().map(\.baseOffset.rawValue)
                expectTrue(
                    !found.isEmpty,
                    "from \(start): \(found)"
                )
                expectTrue(
                    expected.starts(with: found),
                    "from \(start): \(found)"
                )
            }
        }
    }

    @Test func `a fetch brings the next record from the bucket, a segment or memory`() throws {
        let kept = Array(stride(from: Int64(0), to: 29, by: 4))
        try expectEqual(log.alter(["max.compaction.lag.ms": "3600000"]), ErrorCode.none)
        try log.put("new", "1")
        try expectRecords(at: kept + [30])
        // The bucket may keep a tombstone until a removed value makes the leader upload again.
        try expectEqual(log.alter(Changelog.compacted), ErrorCode.none)
        try log.put("28", "2")
        let values = (Array(repeating: Self.long, count: 7) + ["1", "2"]).map { ByteSlice($0) }
        try log.wait("the bucket is clean") { try cluster.uploaded(Changelog.topic) == values }
        try expectEqual(log.alter(["cleanup.policy": "delete"]), ErrorCode.none)
        // Local retention keeps the last segment.
        for _ in 0..<3 { try log.put("more", Self.long) }
        try cluster.flush()
        try log.wait("the compacted records are only remote") {
            try log.inspect(cluster[1]) { $0.log.localStartOffset >= Offset(30) } == true
        }
        try expectRecords(at: Array(kept.dropLast()) + Array(30...34))
    }

    @Test func `a gap at the end is sent as a marker, and only after the wait for a record`() throws
    {
        let (parts, time) = try cluster.timedFetch(request(from: 29))
        try expectEqual(
            parts[0].batches().map { $0.isGapMarker ? $0.nextOffset : .zero },
            [Offset(30)]
        )
        #expect(time > .milliseconds(3_001))
    }

    @Test func `old clients and links get the gap as it is stored`() throws {
        let response = try cluster.nodes.ask(request(from: 29), version: 10)
        try expectEqual(response.responses[0].partitions[0].batches().map(\.isGap), [true])
        expectEqual(GapMarker.isSent(toClient: "chronik-link-standby", version: 12), false)
    }

    @Test func `a gap at the end leaves the next partition its first batch`() throws {
        try cluster.createTopic("other", ["remote.storage.enable": "false"])
        try cluster.produce(1, to: "other")
        var both = request(from: 29)
        both.topics += FetchRequest("other", 0, from: 0).topics
        both.maxBytes = 1
        let (parts, time) = try cluster.timedFetch(both)
        try expectEqual(parts.map { try $0.batches().map(\.isGapMarker) }, [[true], [false]])
        #expect(time < .seconds(1))
    }

    @Test func `the search for a record reads a limited number of segments`() throws {
        let segment = try unwrap(try log.inspect(cluster[1]) { $0.log.segments[0] })
        var (cursor, steps) = (ReadCursor(at: 100), Int64(0))
        while steps < 10_000 {
            let gap = ReadBatches(ByteRope(), end: cursor.offset + 1, isGap: true)
            guard cursor.skip(gap, in: segment, before: .max) else { break }
            steps += 1
        }
        expectEqual(steps, 2_048)
    }
}
