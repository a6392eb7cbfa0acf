import Bytes
import Compression
import Parquet
import TestSupport
import Testing

/// A file with one optional column; `nil` is a null.
private func file(_ type: ParquetType, _ values: [[UInt8]?], pageBytes: Int = 1024) -> ByteSlice {
    let schema = ParquetSchema([ParquetField(id: 7, name: "x", .primitive(type))])
    var writer = ParquetWriter(schema: schema, pageBytes: pageBytes)
    for value in values {
        if let value {
            value.withUnsafeBytes { writer.append($0, to: 0) }
        } else {
            writer.appendNull(to: 0)
        }
    }
    return writer.finish(rows: values.count)
}

/// The uncompressed pages of the first column.
private func pages(of file: ByteSlice) throws -> [[UInt8]] {
    try ParquetFile(file).chunks[0].pages().map { page in
        var body = [UInt8](repeating: 0, count: page.uncompressedBytes)
        _ = try body.withUnsafeMutableBytes { output in
            try page.compressed.withUnsafeBytes {
                try Decompressor().decompress($0, as: .zstd, into: output)
            }
        }
        return body
    }
}

private func bounds(_ type: ParquetType, _ values: [[UInt8]?]) throws -> ColumnBounds {
    // Pages of one value make the writer combine bounds too.
    let whole = try ParquetFile(file(type, values)).chunks[0].summary.bounds
    expectEqual(try ParquetFile(file(type, values, pageBytes: 1)).chunks[0].summary.bounds, whole)
    return whole
}

private func bytes<Number: BitwiseCopyable>(_ number: Number) -> [UInt8] {
    withUnsafeBytes(of: number) { Array($0) }
}

struct PageTests {
    @Test func `short runs of levels are packed, and long ones counted`() throws {
        let values: [[UInt8]?] = [[1], nil, [0], [1]] + Array(repeating: nil, count: 104)
        let levels: [UInt8] = [3, 0b1101, 200, 1, 0]
        expectEqual(try pages(of: file(.boolean, values)), [[5, 0, 0, 0] + levels + [0b101]])
    }

    @Test func `a byte array follows its length`() throws {
        let expected: [UInt8] = [2, 0, 0, 0, 4, 1, 2, 0, 0, 0, 8, 9, 0, 0, 0, 0]
        expectEqual(try pages(of: file(.binary, [[8, 9], []])), [expected])
    }

    @Test func `a page never ends within a row`() throws {
        let element = ParquetField(id: 2, name: "element", .primitive(.int))
        let schema = ParquetSchema([ParquetField(id: 1, name: "x", .list(element: element))])
        expectEqual(schema.columns.map(\.path), [["x", "list", "element"]])
        var writer = ParquetWriter(schema: schema, pageBytes: 16)
        for index in 0..<30 {
            withUnsafeBytes(of: Int32(index)) {
                writer.append($0, to: 0, repetition: index % 10 == 0 ? 0 : 1)
            }
        }
        let pages = try ParquetFile(writer.finish(rows: 3)).chunks[0].pages()
        expectEqual(pages.map(\.entries), [10, 10, 10])
    }

    @Test func `a decimal takes the fewest bytes that hold its digits`() {
        for precision in 19...38 {
            let largest = (0..<precision).reduce(Int128(1)) { power, _ in power * 10 } - 1
            let bits = 128 - largest.leadingZeroBitCount + 1
            let type = ParquetType.decimal(precision: precision, scale: 0)
            expectEqual(type.physical, .fixed((bits + 7) / 8))
        }
    }
}

struct BoundsTests {
    @Test func `integers and decimals are signed, and bytes are not`() throws {
        let (low, high) = (bytes(Int32(-5)), bytes(Int32(256)))
        expectEqual(
            try bounds(.int, [bytes(Int32(1)), high, nil, low]),
            .range(min: low, max: high)
        )
        expectEqual(try bounds(.binary, [[1], [0x80], []]), .range(min: [], max: [0x80]))
        let (negative, positive) = (
            [UInt8](repeating: 0xfe, count: 9), [UInt8](repeating: 1, count: 9)
        )
        let minusOne = [UInt8](repeating: 0xff, count: 9)
        expectEqual(
            try bounds(.decimal(precision: 20, scale: 0), [minusOne, positive, negative]),
            .range(min: negative, max: positive)
        )
    }

    @Test func `a NaN leaves no bounds, and a zero stands for both zeros`() throws {
        expectEqual(try bounds(.double, [bytes(1.0), bytes(Double.nan), bytes(2.0)]), .unknown)
        expectEqual(try bounds(.double, [bytes(0.0)]), .range(min: bytes(-0.0), max: bytes(0.0)))
        expectEqual(try bounds(.float, [nil]), .empty)
    }

    @Test func `truncated bounds still enclose the values, and text stays UTF-8`() throws {
        let kept = String(repeating: "日", count: 9)
        expectEqual(
            try bounds(.string, [Array((kept + "日日日").utf8)]),
            .range(min: Array((kept + "日").utf8), max: Array((kept + "旦").utf8))
        )
        let highest = [UInt8](repeating: 0xff, count: 40)
        expectEqual(
            try bounds(.binary, [[7] + highest]),
            .range(min: [7] + highest.prefix(31), max: [8])
        )
        expectEqual(try bounds(.binary, [[1], highest]), .unknown)
    }
}

struct MergeTests {
    @Test func `many small files become one chunk with all their pages in order`() throws {
        let files = (0..<100).map { (index: Int64) in file(.long, [bytes(50 - index), nil]) }
        let halves = [try ParquetFile.merged(Array(files[..<50]))] + files[50...]
        let merged = try ParquetFile.merged(halves)
        expectEqual(try pages(of: merged), try files.flatMap(pages))
        let read = try ParquetFile(merged)
        expectEqual(read.rows, 200)
        expectEqual(read.chunks[0].column.fieldID, 7)
        expectEqual(read.chunks[0].summary.nulls, 100)
        expectEqual(read.chunks[0].summary.bounds, .range(min: bytes(-49), max: bytes(50)))
    }

    @Test func `a file of nulls keeps the bounds, and one with a NaN removes them`() throws {
        func merged(_ other: [UInt8]?) throws -> ColumnBounds {
            let bytes = try ParquetFile.merged([
                file(.double, [bytes(1.0)]), file(.double, [other]),
            ])
            return try ParquetFile(bytes).chunks[0].summary.bounds
        }
        expectEqual(try merged(nil), .range(min: bytes(1.0), max: bytes(1.0)))
        expectEqual(try merged(bytes(Double.nan)), .unknown)
    }

    @Test func `different schemas, and no files at all, are refused`() {
        for files in [[], [file(.int, [nil]), file(.date, [nil])]] {
            #expect(throws: MalformedParquet.self) { try ParquetFile.merged(files) }
        }
    }

    @Test func `a truncated file or a damaged page is refused`() throws {
        let whole = file(.string, [Array("some text".utf8)])
        for count in 0..<whole.count { expectNil(try? ParquetFile.merged([whole.prefix(count)])) }
        var damaged = whole.array
        damaged[try ParquetFile(whole).chunks[0].summary.compressedBytes] ^= 1
        let error = #expect(throws: MalformedParquet.self) {
            try ParquetFile.merged([ByteSlice(damaged)])
        }
        expectContains(error?.description ?? "", "checksum")
    }
}
