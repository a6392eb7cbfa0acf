import Schemas
import TestSupport
import Testing

private func decimal(_ precision: Int, _ scale: Int, _ base: String = #""bytes""#) -> String {
    #"{"type":\#(base),"logicalType":"decimal","precision":\#(precision),"scale":\#(scale)}"#
}

private func logical(_ base: String, _ name: String, key: String = "logicalType") -> String {
    #"{"type":"\#(base)","\#(key)":"\#(name)"}"#
}

private func enumeration(_ name: String, _ rest: String) -> String {
    #"{"type":"enum","name":"\#(name)","symbols":\#(rest)}"#
}

struct AvroRiskTests {
    private static let fixed = #""fixed","name":"F","size":8"#
    private static let changes: [(String, String, String?)] = [
        (decimal(12, 2), decimal(10, 2), nil),
        (decimal(10, 2), decimal(12, 2), "DECIMAL_PRECISION_DECREASED /f"),
        (#"["null",\#(decimal(12, 4))]"#, decimal(10, 2), "DECIMAL_SCALE_CHANGED /f"),
        (decimal(12, 4, fixed), decimal(12, 2, fixed), "DECIMAL_SCALE_CHANGED /f"),
        (#""bytes""#, decimal(10, 2), "LOGICAL_TYPE_CHANGED /f"),
        (
            logical("long", "timestamp-micros"), logical("long", "timestamp-millis"),
            "LOGICAL_TYPE_CHANGED /f"
        ),
        (
            logical("long", "MicroTime", key: "connect.name"),
            logical("int", "Time", key: "connect.name"), "LOGICAL_TYPE_CHANGED /f"
        ),
        (#""int""#, logical("int", "date"), "LOGICAL_TYPE_CHANGED /f"),
        (#""string""#, logical("string", "uuid"), nil),
        (#""string""#, #""bytes""#, "BYTES_READ_AS_STRING /f"),
        (
            #"{"type":"map","values":"float"}"#, #"{"type":"map","values":"long"}"#,
            "NUMBER_ROUNDED /f/*"
        ),
        (#"["float","long"]"#, #""long""#, nil),
        (#""double""#, #""int""#, nil),
        (
            enumeration("E", #"["A"],"default":"A""#), enumeration("E", #"["A","B"]"#),
            "ENUM_SYMBOL_REPLACED /f"
        ),
        (
            "[\(enumeration("b.E", #"["A"]"#))]", enumeration("a.E", #"["A"]"#),
            "UNION_BRANCH_NOT_CHOSEN /f"
        ),
        (
            avroRecord(#"{"name":"d","type":\#(decimal(9, 2)),"default":"0"}"#, name: "I"),
            avroRecord("", name: "I"), "UNUSABLE_DEFAULT /f/d"
        ),
        (
            avroRecord(#"{"name":"d","type":"double","default":0}"#, name: "I"),
            avroRecord("", name: "I"), "UNUSABLE_DEFAULT /f/d"
        ),
        (
            avroRecord(
                #"{"name":"a","type":"int"},{"name":"b","type":"int","aliases":["a"]}"#,
                name: "I"
            ),
            avroRecord(#"{"name":"a","type":"int"}"#, name: "I"), "ALIAS_HIDES_FIELD /f/b"
        ),
    ]

    @Test(arguments: changes)
    func `a compatible change that may give wrong values is a risk`(
        reader: String,
        writer: String,
        risk: String?
    ) throws {
        func schema(_ type: String) throws -> Schema {
            try avro(
                avroRecord(#"{"name":"next","type":["null","R"]},{"name":"f","type":\#(type)}"#)
            )
        }
        let (read, written) = (try schema(reader), try schema(writer))
        try expectEqual(read.errors(reading: written), [])
        let found = try read.risks(reading: written).map { "\($0.rule) \($0.path)" }
        expectEqual(found, [risk].compactMap { $0 })
        try expectEqual(written.risks(reading: written), [])
    }

    @Test(arguments: [
        (#"{"type":"enum","name":"E","symbols":["A"]}"#, #""Z""#), (#""string""#, "null"),
        (#"{"type":"fixed","name":"F","size":2}"#, #""a""#),
        (avroRecord(#"{"name":"n","type":"int","default":null}"#, name: "I"), "{}"),
    ])
    func `a default that a reader cannot use is incompatible`(type: String, value: String) throws {
        let reader = try avro(avroRecord(#"{"name":"f","type":\#(type),"default":\#(value)}"#))
        try expectEqual(
            reader.errors(reading: avro(avroRecord(""))),
            ["READER_FIELD_MISSING_DEFAULT_VALUE /f"]
        )
        try expectEqual(reader.errors(reading: reader), [])
    }

    @Test(arguments: [
        (#""int""#, "1.0"), (#""double""#, #""1.5""#), (#""double""#, #""NaN""#),
        (#"["int","null"]"#, "null"), (#"{"type":"array","items":["null","int"]}"#, "[1]"),
    ])
    func `a default that only Java's reader can use is a risk`(type: String, value: String) throws {
        let reader = try avro(avroRecord(#"{"name":"f","type":\#(type),"default":\#(value)}"#))
        let writer = try avro(avroRecord(""))
        try expectEqual(reader.errors(reading: writer), [])
        try expectEqual(reader.risks(reading: writer).map(\.rule), ["UNUSABLE_DEFAULT"])
    }

    @Test func `a field that names two of the writer's is incompatible`() throws {
        let reader = try avro(avroRecord(#"{"name":"a","type":"int","aliases":["b"]}"#))
        let writer = try avro(avroRecord(#"{"name":"a","type":"int"},{"name":"b","type":"int"}"#))
        try expectEqual(reader.errors(reading: writer), ["AMBIGUOUS_ALIAS /a"])
    }
}
