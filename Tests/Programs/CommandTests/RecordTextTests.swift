import Arguments
import Bytes
import KafkaProtocol
import TestSupport
import Testing

@testable import chronik

struct RecordTextTests {
    private func render(_ text: String, value: ByteSlice?, escaping: Bool = false) throws -> String
    {
        var builder = RecordBatchBuilder(baseTimestamp: 1_500)
        builder.append(key: nil, value: value, headers: [("a", ByteSlice("1")), ("b\u{7}", nil)])
        var out: [UInt8] = []
        try unwrap(RecordTemplate(text)).render(
            builder.finish().records()[0],
            of: TopicPartition(topic: "t", partition: 3),
            escaping: escaping,
            into: &out
        )
        return String(decoding: out, as: UTF8.self)
    }

    @Test func `a template has every field and escape`() throws {
        let text = try render(#"%t/%p@%o %k%K %v%V %T %d %h%%\t\x41\\é\n"#, value: ByteSlice("hi"))
        expectEqual(text, "t/3@0 -1 hi2 1500 1970-01-01T00:00:01.500Z a=1,b\u{7}=%\tA\\é\n")
    }

    @Test func `only the record's own bytes are escaped for a terminal`() throws {
        let text = try render(#"%v %h\n"#, value: ByteSlice([0x1b, 0x5b, 0xff]), escaping: true)
        expectEqual(text, #"\u{1B}[\xFF a=1,b\u{07}="# + "\n")
    }

    @Test(arguments: ["%", "%z", "%é", #"\"#, #"\q"#, #"\x4"#, #"\x+4"#])
    func `a wrong template is refused`(text: String) { expectNil(RecordTemplate(text)) }

    @Test(arguments: 1...5) func `UTF-16 is decoded however it is cut`(size: Int) throws {
        let saved = "\u{feff}é😀\r\nz".utf16.flatMap { [UInt8($0 & 0xff), UInt8($0 >> 8)] }
        var (splitter, lines, rest) = (LineSplitter(), [ByteSlice](), ByteSlice(saved))
        while !rest.isEmpty {
            lines += try splitter.lines(in: rest.prefix(size))
            rest = rest.dropFirst(size)
        }
        try expectEqual(lines + splitter.lines(in: ByteSlice()), [ByteSlice("é😀"), ByteSlice("z")])
    }

    @Test func `a rate may say that it is per second, but not in bits`() {
        expectEqual(
            ["50MiB/s", "1k", "50Mb/s"].map(MoveRun.rateKind.parse),
            [50 << 20, 1_024, .none]
        )
    }

    @Test(arguments: 1...7, ["ab\n\ncde\r\nf", "ab\r\rcde\rf\r"])
    func `lines do not depend on the chunks`(size: Int, input: String) throws {
        var splitter = LineSplitter(isJSON: true)
        var (lines, rest) = ([ByteSlice](), ByteSlice(input))
        while !rest.isEmpty {
            lines += try splitter.lines(in: rest.prefix(size))
            rest = rest.dropFirst(size)
        }
        lines += try splitter.lines(in: ByteSlice())
        expectEqual(lines, ["ab", "", "cde", "f"].map { ByteSlice($0) })
    }

    @Test(arguments: [
        ("1234", Int64(1_234)), ("1h", 6_400_000), ("7d", 0), ("1970-01-02", 86_400_000),
        ("2025-03-01T12:00:00Z", 1_740_830_400_000), ("2025-03-01 12:00", 1_740_830_400_000),
        ("2025-03-01T13:30:00.25+01:30", 1_740_830_400_250),
        ("2025-03-01T07:00:00.123456-0500", 1_740_830_400_123),
    ])
    func `times are read`(text: String, milliseconds: Int64) {
        expectEqual(PointInTime.milliseconds(text, now: 10_000_000), milliseconds)
    }

    @Test(arguments: [
        "", "-5", "soon", "2025-02-30", "2025-03-01T24:00", "2025-03-01T12", "2025-03-01x",
    ])
    func `a wrong time is refused`(text: String) {
        expectNil(PointInTime.milliseconds(text, now: 0))
    }
}
