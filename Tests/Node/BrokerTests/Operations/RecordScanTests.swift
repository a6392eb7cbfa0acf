import Bytes
import KafkaMessages
import KafkaProtocol
import Platform
import RecordText
import Security
import TestSupport
import Testing

@testable import NodeClient
@testable import Operations

struct RecordScanTests {
    private func scan(_ values: [String], filter: String = "", maxBytes: Int = 100) -> RecordScan {
        var builder = RecordBatchBuilder(baseTimestamp: 1)
        for value in values { builder.append(key: nil, value: ByteSlice(value)) }
        var data = FetchResponse.PartitionData()
        data.records = ByteRope(builder.finish().bytes)
        var scan = RecordScan(limit: 50, maxBytes: maxBytes)
        scan.filter = try? RecordFilter(text: filter, conditions: "")
        scan.partitions = [.init(0, from: 0, to: Offset(Int64(values.count)))]
        scan.take(data, at: 0, decoder: RecordDecoder())
        return scan
    }

    @Test func `a filter finds a text that begins within a failed match`() {
        var found = scan(["aabaAbaaC", "aabaab", "", "aabaac"], filter: "AABAac")
        expectEqual(found.finish().map { $0["offset"]?.stringValue }, ["0", "3"])
    }

    @Test func `a scan without matches stops at its limit, within a batch`() {
        let found = scan(Array(repeating: "a", count: RecordScan.maxRecords + 5), filter: "b")
        expectEqual(found.partitions[0].position, Offset(Int64(RecordScan.maxRecords)))
        #expect(found.unfinished.isEmpty)
    }

    @Test func `records that do not fit the response are left to the next scan`() {
        let large = String(repeating: "a", count: 1 << 20)
        var found = scan(Array(repeating: large, count: 6), maxBytes: 1 << 20)
        expectEqual(found.finish().count, 4)
        expectEqual(found.partitions[0].position, 4)
    }

    @Test func `a peer can forward only the requests that the console sends`() throws {
        let client = ClientIdentity(principal: .anonymous, host: "::1", listener: "admin")
        let fetch = ForwardedRequest(from: client, frame: ByteSlice([0, 1, 0, 12]))
        try expectEqual(ForwardedRequest(decoding: fetch.encoded()), fetch)
        let createAcls = ForwardedRequest(from: client, frame: ByteSlice([0, 30, 0, 3]))
        #expect(throws: MalformedBytes.self) {
            try ForwardedRequest(decoding: createAcls.encoded())
        }
    }

    @Test func `a quantile is interpolated within its bucket`() {
        let histogram = LatencyHistogram()
        expectNil(LatencyHistogram.nanoseconds(atQuantile: 0.5, of: histogram.counts))
        for time: Int64 in [3_000, 3_000, 3_000, 3_000] { histogram.record(time) }
        expectEqual(LatencyHistogram.nanoseconds(atQuantile: 0.5, of: histogram.counts), 3_000)
    }
}
