import Bytes
import Compression
import KafkaProtocol
import Platform
import Schemas
import TableRows
import TestSupport
import Testing

private let day: Int64 = 86_400_000

struct RowTests {
    @Test func `a raw row has the record's fields`() throws {
        var builder = RecordBatchBuilder(baseTimestamp: 5)
        builder.append(
            key: ByteSlice("k"),
            value: nil,
            headers: [("a", nil), ("b", ByteSlice("v"))]
        )
        builder.append(key: nil, value: ByteSlice(), timestamp: 3)
        let batch = builder.finish(compressedBy: Compressor(.lz4))
        batch.assign(baseOffset: Offset(40), leaderEpoch: LeaderEpoch(0))
        var table = Table()
        table.values = .raw
        try table.append(batch)
        expectEqual(try table.numbers("kafka_partition"), [3, 3])
        expectEqual(try table.numbers("kafka_offset"), [40, 41])
        expectEqual(try table.numbers("kafka_timestamp"), [5000, 3000])
        expectEqual(try table.texts("kafka_key"), ["k", nil])
        expectEqual(try table.texts("kafka_value"), [nil, ""])
        expectEqual(try table.texts("kafka_headers.list.element.key"), ["a", "b", nil])
        expectEqual(
            try table.entries("kafka_headers.list.element.value").map(\.definition),
            [2, 3, 1]
        )
        let file = table.commits[0][0]
        expectEqual([file.offsets, file.timestamps], [40...41, 3000...5000])
        expectEqual([file.rows, file.errorRows, file.rowsWithoutTimestamp], [2, 0, 0])
    }

    @Test func `a timestamp that readers cannot show is null, and its number is kept`() throws {
        var table = Table()
        try table.append(batch([nil, nil, nil]) { [-1, 1 << 60, -2][$0] })
        expectEqual(table.commits[0].map(\.day), [.none, .day(-1)])
        expectEqual(table.commits[0].map(\.rowsWithoutTimestamp), [2, 0])
        let reason = "the timestamp 1152921504606846976 is not in the years 1900 to 2299"
        expectEqual(try table.texts("kafka_error"), [nil, reason, nil])
    }

    @Test func `a header key that is not UTF-8 is replaced, and its bytes are kept`() throws {
        var builder = RecordBatchBuilder(baseTimestamp: 0)
        builder.append(key: nil, value: nil, headers: [("é", nil), ("ab", nil)])
        var bytes = builder.finish().bytes.array
        bytes[bytes.count - 2] = 0xff
        var table = Table()
        try table.append(RecordBatch(committed: ByteSlice(bytes)))
        expectEqual(try table.texts("kafka_headers.list.element.key"), ["é", "a\u{fffd}"])
        expectEqual(try table.texts("kafka_error"), ["the key of header 1 is not UTF-8: 61ff"])
    }

    @Test func `a value that does not decode leaves only its bytes and a reason`() throws {
        var table = Table()
        let schema = record("a:\(array(#""int""#))", "b:string")
        let good = try table.value(#"{"a":[1,2],"b":"xy"}"#, id: 1, .avro, schema)
        let bad: [[UInt8]?] = [good.dropLast(), [7], [0, 0, 0, 0, 9]]
        try table.append(batch([good] + bad + [nil, good]))
        expectEqual(try table.numbers("a.list.element"), [1, 2, nil, nil, nil, nil, 1, 2])
        expectEqual(try table.bytes("kafka_value"), [nil] + bad + [nil, nil])
        let errors = try table.texts("kafka_error")
        expectEqual(errors.map { $0 != nil }, [false, true, true, true, false, false])
        expectEqual(errors[3], "unknown")
        expectEqual(table.commits[0][0].errorRows, 3)
    }

    @Test func `the last header may name the schema, by a GUID and with message indexes`() throws {
        let guid = SchemaIdentifier.guid(try unwrap(SchemaGUID(bytes: 1...16)))
        var table = Table()
        table.schemas[guid] = try Schema(
            .protobuf,
            text: #"syntax = "proto3"; message M { int32 a = 1; }"#
        )
        var builder = RecordBatchBuilder(baseTimestamp: 0)
        let headers = [[9], guid.bytes + [0]].map {
            (FramedPayload.valueHeader, ByteSlice?(ByteSlice($0)))
        }
        builder.append(key: nil, value: ByteSlice([8, 5]), headers: headers)
        builder.append(key: nil, value: ByteSlice(guid.bytes + [0, 8, 6]))
        try table.append(builder.finish())
        expectEqual(try table.numbers("a"), [5, 6])
    }

    @Test func `values without a prefix have the named message of the latest schema`() throws {
        let text = #"syntax = "proto2"; message M {} message N { required int32 n = 1; }"#
        let latest = SchemaLookup.found(try Schema(.protobuf, text: text))
        var table = Table()
        table.values = .latest(latest, messageName: "N")
        try table.append([8, 5])
        expectEqual(try table.numbers("n"), [5])
        table.values = .latest(latest, messageName: "Other")
        try table.append([8, 5])
        expectContains(try unwrap(table.texts("kafka_error")[0]), "no message")
    }

    @Test func `nested lists keep their shape over many pages`() throws {
        var random = SeededGenerator(seed: 1)
        var table = Table()
        table.limits.memoryBytes = 2 << 20
        let schema = try Schema(.avro, text: record("a:\(array(array(#""int""#)))"))
        table.schemas[.id(1)] = schema
        func count() -> Range<Int64> { 0..<[0, 0, 1, 2, 3, 30][Int(random.next() % 6)] }
        let rows: [[[Int64]]] = (0..<600).map { _ in count().map { _ in Array(count()) } }
        let payloads = try rows.map { try schema.encode(json: Array(#"{"a":\#($0)}"#.utf8)) }
        try table.append(batch(payloads.map { [0, 0, 0, 0, 1] + $0 }))
        var read: [[[Int64]]] = []
        for entry in try table.entries("a.list.element.list.element") {
            if entry.repetition == 0 { read.append([]) }
            let row = read.count - 1
            if entry.repetition <= 1, entry.definition >= 3 { read[row].append([]) }
            if let number = entry.number { read[row][read[row].count - 1].append(number) }
        }
        expectTrue(read == rows)
    }

    @Test func `a batch is appended from an offset, and a malformed one not at all`() throws {
        let writer = RowWriter(columns: .initial, values: .raw, limits: Table().limits)
        var bytes = batch([[1], [2]]).bytes.array
        bytes[bytes.count - 1] = 2
        #expect(throws: InvalidBatch.self) {
            try writer.append(RecordBatch(committed: ByteSlice(bytes)), partition: 0, from: 0)
        }
        expectEqual(try writer.append(batch([[1], [2], [3]]), partition: 0, from: 1).next, 3)
        expectEqual(writer.finish().map(\.offsets), [1...2])
    }
}

struct LimitTests {
    @Test func `further days stop the writer, or share its last file`() throws {
        let days = batch(Array(repeating: nil, count: 6)) { [2, 1, 0, 2, 3, 0][$0] * day }
        var table = Table()
        table.limits.days = 3
        try table.append(days)
        expectEqual(table.stops, [.tooManyDays])
        table.limits.mixesDays = true
        try table.append(days)
        let expected: [[RowDay]] = [
            [.day(0), .day(1), .day(2)], [.day(0), .day(3)], [.day(1), .day(2), .mixed],
        ]
        expectEqual(table.commits.map { $0.map(\.day) }, expected)
        expectEqual(try table.numbers("kafka_offset"), [1, 0, 3, 2, 4, 5])
    }

    @Test func `an empty writer takes a record of any size`() throws {
        var table = Table()
        table.limits.memoryBytes = 2 << 20
        let large = [UInt8](repeating: 1, count: 3 << 20)
        try table.append([1], large, [1])
        expectEqual(table.stops, [.isFull, .isFull])
    }

    @Test func `pages are compressed early, so a commit holds more than its memory`() throws {
        var table = Table()
        table.values = .raw
        table.limits.memoryBytes = 2 << 20
        let value = [UInt8](repeating: 1, count: 1000)
        try table.append(batch(Array(repeating: value, count: 5000)) { Int64($0 % 16) * day })
        expectEqual(table.commits.map(\.count), [16])
    }

    @Test(arguments: [2 << 20, 16 << 20])
    func `1,000 columns and 16 days stay within the memory`(memoryBytes: Int) throws {
        var random = SeededGenerator(seed: 2)
        var table = Table()
        table.limits.memoryBytes = memoryBytes
        table.schemas[.id(1)] = try Schema(
            .avro,
            text: record((0..<992).map { "field\($0):float" })
        )
        let rows = memoryBytes >> 14
        let values: [[UInt8]?] = (0..<rows).map { _ in
            [0, 0, 0, 0, 1]
                + (0..<496).flatMap { _ in withUnsafeBytes(of: random.next(), Array.init) }
        }
        try table.append(batch(values) { Int64($0 * 16 / rows) * day })
        expectEqual(Set(table.stops.map { "\($0)" }), ["isFull"])
        expectTrue(table.memoryBytes <= memoryBytes)
        expectTrue(table.commits.count <= 16)
        expectEqual(table.commits.joined().reduce(0) { $0 + $1.rows - $1.errorRows }, rows)
        for files in table.commits {
            expectTrue(2 * files.reduce(0) { $0 + $1.bytes.count } < memoryBytes)
        }
    }

    @Test func `too many schemas fill a writer`() throws {
        var table = Table()
        try table.append(batch((0..<1500).map { SchemaIdentifier.id($0).bytes }))
        expectEqual(table.commits.map { $0[0].rows }, [1000, 500])
    }

    @Test func `a value that would grow hugely is an error row, in any writer`() throws {
        var table = Table()
        table.limits.memoryBytes = 2 << 20
        let item = record((0..<200).map { "f\($0):int" }, named: "I")
        let small = try table.value(
            #"{"a":[null]}"#,
            id: 1,
            .avro,
            record("a:\(array("[\"null\",\(item)]"))")
        )
        // 8,000 null items, of 200 columns each.
        let huge: [UInt8] = [0, 0, 0, 0, 1, 0x80, 0x7d] + Array(repeating: 0, count: 8001)
        try table.append(huge)
        expectContains(try unwrap(table.texts("kafka_error")[0]), "as columns")
        table.limits.memoryBytes = 4 << 20
        try table.append(small, huge, small)
        expectEqual(try table.bytes("kafka_value"), [nil, huge, nil])
        expectEqual(try table.entries("a.list.element.f9").map(\.definition), [2, 0, 2])
    }
}
