import Bytes
import CCodecs
import Platform

/// An Avro object container file with one deflated block, as manifests and manifest lists are.
struct AvroFile {
    private static let magic: UInt32 = 0x4f62_6a01
    /// A file is never split, so its marker need not be random.
    private static let marker = ByteSlice("chronik-iceberg.")
    private static let maxBytes = 64 << 20

    /// The header's entries beside the codec; the first is `avro.schema`.
    var header: [(key: String, value: String)]
    var count: Int
    var records: ByteSlice

    init(header: [(key: String, value: String)], count: Int, records: ByteSlice) {
        (self.header, self.count, self.records) = (header, count, records)
    }

    /// Reads only what ``encoded()`` writes.
    init(decoding bytes: ByteSlice) throws(MalformedBytes) {
        var reader = ByteReader(bytes)
        guard try reader.readUInt32() == Self.magic else { throw .unexpectedNull(field: "magic") }
        header = try reader.readAvroList { reader throws(MalformedBytes) in
            (try reader.readAvroString(), try reader.readAvroString())
        }
        try reader.skip(Self.marker.count)
        (count, records) = (0, ByteSlice())
        guard reader.remaining > 0 else { return }
        count = Int(try reader.readVarint())
        records = try Self.inflated(try reader.readAvroBytes())
        guard (0...records.count).contains(count) else { throw .invalidLength(Int64(count)) }
    }

    subscript(key: String) -> String? { header.first { $0.key == key }?.value }

    func encoded() -> ByteSlice {
        var writer = ByteWriter(capacity: 4_096)
        writer.write(Self.magic)
        writer.writeAvro(header + [("avro.codec", "deflate")]) { entry, writer in
            writer.writeAvro(entry.key)
            writer.writeAvro(entry.value)
        }
        writer.write(Self.marker)
        if count > 0 {
            writer.writeVarlong(Int64(count))
            writer.writeAvro(Self.deflated(records))
            writer.write(Self.marker)
        }
        return writer.finishContiguous()
    }

    /// Avro's `deflate` has no header or checksum, which zlib selects by a negative window size.
    private static let windowBits = -MAX_WBITS
    private static let streamBytes = Int32(MemoryLayout<z_stream>.size)

    private static func deflated(_ input: ByteSlice) -> ByteSlice {
        withStream(reading: input) { stream in
            let status = deflateInit2_(
                stream,
                Z_DEFAULT_COMPRESSION,
                Z_DEFLATED,
                windowBits,
                8,
                Z_DEFAULT_STRATEGY,
                ZLIB_VERSION,
                streamBytes
            )
            precondition(status == Z_OK, "zlib cannot be initialized: error \(status)")
            defer { deflateEnd(stream) }
            let output = ByteStorage(capacity: Int(deflateBound(stream, uLong(input.count))))
            stream.pointee.next_out = output.start.assumingMemoryBound(to: Bytef.self)
            stream.pointee.avail_out = uInt(output.capacity)
            let result = deflate(stream, Z_FINISH)
            precondition(result == Z_STREAM_END, "zlib failed to compress: error \(result)")
            return output.slice(0..<Int(stream.pointee.total_out))
        }
    }

    private static func inflated(_ input: ByteSlice) throws(MalformedBytes) -> ByteSlice {
        let output = withStream(reading: input) { stream -> ByteSlice? in
            let status = inflateInit2_(stream, windowBits, ZLIB_VERSION, streamBytes)
            precondition(status == Z_OK, "zlib cannot be initialized: error \(status)")
            defer { inflateEnd(stream) }
            var (output, result) = (ByteRope(), Z_OK)
            while result == Z_OK, output.count < maxBytes {
                let block = ByteStorage(capacity: 32 << 10)
                stream.pointee.next_out = block.start.assumingMemoryBound(to: Bytef.self)
                stream.pointee.avail_out = uInt(block.capacity)
                result = inflate(stream, Z_NO_FLUSH)
                output.append(block.slice(0..<block.capacity - Int(stream.pointee.avail_out)))
            }
            return result == Z_STREAM_END ? output.joined() ?? ByteSlice() : nil
        }
        guard let output else { throw .unexpectedNull(field: "the end of the deflated block") }
        return output
    }

    private static func withStream<Value>(
        reading input: ByteSlice,
        _ body: (UnsafeMutablePointer<z_stream>) -> Value
    ) -> Value {
        var stream = z_stream()
        return input.withUnsafeBytes { bytes in
            stream.next_in = bytes.baseAddress?.assumingMemoryBound(to: Bytef.self)
            stream.avail_in = uInt(clamping: bytes.count)
            return withUnsafeMutablePointer(to: &stream, body)
        }
    }
}

/// The parts of the Avro schemas that Iceberg prescribes.
enum AvroSchemaText {
    static func record(_ name: String, _ fields: [String]) -> String {
        #"{"type":"record","name":"\#(name)","fields":[\#(fields.joined(separator: ","))]}"#
    }

    /// `type` is a primitive's name, or JSON.
    static func field(_ id: Int, _ name: String, _ type: String, optional: Bool = false) -> String {
        let json = type.hasPrefix("{") ? type : #""\#(type)""#
        let rest = optional ? #"["null",\#(json)],"default":null"# : json
        return #"{"name":"\#(name)","field-id":\#(id),"type":\#(rest)}"#
    }

    /// A map from column ids, which Iceberg writes as an array of pairs.
    static func columnMap(_ id: Int, _ name: String, keyID: Int, of type: String) -> String {
        let fields = [field(keyID, "key", "int"), field(keyID + 1, "value", type)]
        let pair = record("k\(keyID)_v\(keyID + 1)", fields)
        return field(
            id,
            name,
            #"{"type":"array","logicalType":"map","items":\#(pair)}"#,
            optional: true
        )
    }
}

extension ByteWriter {
    mutating func writeAvro(_ bytes: ByteSlice) {
        writeVarlong(Int64(bytes.count))
        write(bytes)
    }

    mutating func writeAvro(_ text: String) { writeAvro(ByteSlice(text)) }

    /// A bound of a column or a partition, which Iceberg stores with the least significant byte first.
    mutating func writeAvro(bound: some FixedWidthInteger) {
        writeVarlong(Int64(bound.bitWidth / 8))
        write(bound.byteSwapped)
    }

    /// An array or a map.
    mutating func writeAvro<Item>(_ items: [Item], _ item: (Item, inout ByteWriter) -> Void) {
        if !items.isEmpty { writeVarlong(Int64(items.count)) }
        for each in items { item(each, &self) }
        writeVarlong(0)
    }

    /// Selects the branch of a union with null; the caller writes the value, if there is one.
    mutating func writeAvro(isPresent: Bool) { writeVarlong(isPresent ? 1 : 0) }
}

extension ByteReader {
    mutating func readAvroBytes() throws(MalformedBytes) -> ByteSlice {
        let count = try readVarint()
        guard count >= 0 else { throw .invalidLength(Int64(count)) }
        return try readSlice(Int(count))
    }

    mutating func readAvroString() throws(MalformedBytes) -> String {
        try readAvroBytes().withUnsafeBytes { String(decoding: $0, as: UTF8.self) }
    }

    mutating func readAvroBound() throws(MalformedBytes) -> Int64 {
        try readVarint() == 4 ? Int64(readInt32().byteSwapped) : readInt64().byteSwapped
    }

    /// A count or a size, which is small enough to be summed without an overflow.
    mutating func readAvroCount() throws(MalformedBytes) -> Int64 {
        let count = try readVarlong()
        guard (0..<1 << 48).contains(count) else { throw .invalidLength(count) }
        return count
    }

    mutating func readAvroIsPresent() throws(MalformedBytes) -> Bool { try readVarlong() == 1 }

    mutating func readAvroList<Item>(
        _ item: (inout ByteReader) throws(MalformedBytes) -> Item
    ) throws(MalformedBytes) -> [Item] {
        var items: [Item] = []
        while case let count = try readVarint(), count != 0 {
            guard (0...remaining).contains(Int(count)) else { throw .invalidLength(Int64(count)) }
            for _ in 0..<count { items.append(try item(&self)) }
        }
        return items
    }

    mutating func readTableFile(_ kind: TableFile.Kind) throws(MalformedBytes) -> TableFile {
        guard let file = TableFile(path: try readAvroString()), file.kind == kind else {
            throw .unexpectedNull(field: "the name of a file")
        }
        return file
    }
}
