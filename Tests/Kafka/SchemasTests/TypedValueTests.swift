import Schemas
import TestSupport
import Testing

struct AvroTypedValueTests {
    private func avro(_ text: String) throws -> Schema { try Schema(.avro, text: text) }

    private func logical(_ name: String, _ type: String, _ more: String = "") throws -> Schema {
        try avro(#"{"type":"\#(type)","logicalType":"\#(name)"\#(more)}"#)
    }

    private func record(_ name: String, _ types: [String]) -> String {
        let fields = types.enumerated().map { #"{"name":"f\#($0)","type":\#($1)}"# }
        return #"{"type":"record","name":"\#(name)","fields":[\#(fields.joined(separator: ","))]}"#
    }

    @Test func `a union is its one type, or a record with a field for each branch`() throws {
        let (one, two) = (record("a.R", [#""int""#]), record("b.R", []))
        let schema = try avro(
            record("Top", [#"["int","null"]"#, #"["null","string",\#(one),\#(two)]"#, #""null""#])
        )
        try expectEqual(
            schema.reader().type.text,
            "(f0: int, f1: (string: string, a.R: (f0: int), b.R: json), f2: string)"
        )
        expectEqual(schema.values([0, 2, 4, 6]), "( 1 ( null ( 3 ) null ) null )")
        expectEqual(schema.values([2, 6]), "( null ( null null '{}' ) null )")
        expectEqual(schema.values([2, 0]), "( null null null )")
        expectEqual(schema.values([2, 8]), "error: at /f1: there is no union branch 4")
    }

    @Test func `times are microseconds, and null outside the years 1 to 9999`() throws {
        let millis = try logical("timestamp-millis", "long")
        try expectEqual(millis.values(of: "253402300799999"), "( 253402300799999000 )")
        try expectEqual(millis.values(of: "-62135596800000"), "( -62135596800000000 )")
        for wrong in ["253402300800000", "-62135596800001", "\(Int64.max)"] {
            try expectEqual(
                millis.values(of: wrong),
                "( null ) partial: at /value: the time \(wrong) is out of range"
            )
        }
        try expectContains(logical("time-millis", "int").values(of: "86400000"), "( null ) partial")
        try expectEqual(logical("date", "int").values(of: "2932896"), "( 2932896 )")
        try expectContains(logical("date", "int").values(of: "2932897"), "( null ) partial")
        try expectEqual(logical("timestamp-nanos", "long").reader().type.text, "(value: long)")
    }

    @Test func `a decimal keeps to its precision, and a wide one is text`() throws {
        let narrow = try logical("decimal", "bytes", #","precision":2,"scale":1"#)
        expectEqual(narrow.values([2, 0x9d]), "( -99 )")
        expectEqual(narrow.values([40] + repeatElement(0xff, count: 20)), "( -1 )")
        let tooLong: [UInt8] = [34, 1] + repeatElement(0, count: 16)
        for wrong in [[2, 100], [0], tooLong] {
            expectEqual(
                narrow.values(wrong),
                "( null ) partial: at /value: not a decimal of 2 digits"
            )
        }
        let wide = try logical("decimal", "bytes", #","precision":39,"scale":2"#)
        expectEqual(wide.values(tooLong), "( '3402823669209384634633746074317682114.56' )")
        let big = try logical("big-decimal", "bytes")
        expectEqual(big.values([6, 2, 12, 6]), "( '0.012' )")
        expectEqual(big.values([6, 2, 12, 5]), "( '12E+3' )")
        expectContains(big.values([4, 2, 12]), "( null ) partial")
    }

    @Test func `a type is JSON text from where it recurs`() throws {
        let schema = try avro(record("Node", [#""int""#, #"["null","Node"]"#]))
        try expectEqual(schema.reader().type.text, "(f0: int, f1: json)")
        expectEqual(schema.values([2, 0]), "( 1 null )")
        expectEqual(schema.values([2, 2, 4, 0]), #"( 1 '{"f0":2,"f1":null}' )"#)
    }

    @Test func `a payload that does not decode is an error with its place`() throws {
        let schema = try avro(record("R", [#"{"type":"map","values":"boolean"}"#]))
        expectEqual(schema.values([3, 12, 2, 98, 1, 2, 97, 0, 0]), "( [ 'b' true 'a' false ] )")
        expectEqual(
            schema.values([4, 2, 97, 1, 2, 97, 0, 0]),
            "error: at /f0: the map's key a is repeated"
        )
        expectEqual(schema.values([2, 2, 0xff, 1, 0]), "error: at /f0: a string is not UTF-8")
        expectEqual(schema.values([2, 2, 97, 2, 0]), "error: at /f0: 2 is not a boolean")
        expectContains(schema.values([0, 0]), "error: 1 bytes follow the value")
    }

    @Test(arguments: [UInt8(0), 39])
    func `a repeated key is found in a large map`(repeated: UInt8) throws {
        let schema = try avro(#"{"type":"map","values":"null"}"#)
        var keys: [UInt8] = []
        for key in UInt8(65)..<105 { keys += [2, key] }
        let again: [UInt8] = [2, 65 + repeated, 0]
        expectContains(schema.values([80] + keys + [0]), "'h' null ] )")
        expectContains(schema.values([82] + keys + again), "is repeated")
    }

    @Test func `a type that doubles at each level keeps to the limits`() throws {
        var text = record("R0", [#""int""#])
        for level in 1...50 { text = record("R\(level)", [text, #""R\#(level - 1)""#]) }
        try expectEqual(avro(text).reader().type.leaves, 1000)
        try expectEqual(
            avro(text).reader(ValueTypeLimits(depth: 2)).type.text,
            "(f0: (f0: json, f1: json), f1: (f0: json, f1: json))"
        )
    }

    @Test func `too wide a record is JSON text, or partial if it is the root`() throws {
        let inner = record("Inner", [#""int""#, #""int""#])
        let schema = try avro(record("R", [inner, #""int""#, #""int""#]))
        expectEqual(schema.values([2, 4, 6, 8], .init(leaves: 4)), "( ( 1 2 ) 3 4 )")
        expectEqual(schema.values([2, 4, 6, 8], .init(leaves: 3)), #"( '{"f0":1,"f1":2}' 3 4 )"#)
        expectEqual(
            schema.values([2, 4, 6, 8], .init(leaves: 2)),
            #"( '{"f0":1,"f1":2}' 3 ) partial: 1 fields are beyond the limit on columns"#
        )
    }

    @Test func `a few bytes cannot cause much work or much text`() throws {
        var limits = SchemaLimits.standard
        (limits.steps, limits.outputBytes) = (1000, 1000)
        func list(of items: String, _ payload: [UInt8]) throws -> String {
            try avro(#"{"type":"array","items":\#(items)}"#).values(payload, limits: limits)
        }
        let twenty: [UInt8] = [40] + repeatElement(0, count: 21)
        let wide = record("R", Array(repeating: #""int""#, count: 100))
        try expectContains(list(of: #""null""#, [0xfe, 0xff, 0xff, 0x7f, 0]), "1000 steps")
        try expectContains(list(of: #"["null",\#(wide)]"#, twenty), "1000 steps")
        try expectContains(list(of: #"{"type":"array","items":\#(wide)}"#, twenty), "1000 steps")
        let symbol = String(repeating: "A", count: 100)
        let enumeration = #"{"type":"enum","name":"E","symbols":["\#(symbol)"]}"#
        try expectContains(list(of: enumeration, twenty), "1000 bytes")
    }
}

struct ProtobufTypedValueTests {
    private func proto(_ body: String, syntax: String = "proto3") throws -> Schema {
        let imports = ["timestamp", "wrappers", "struct"].map {
            #"import "google/protobuf/\#($0).proto";"#
        }
        return try Schema(.protobuf, text: #"syntax = "\#(syntax)"; \#(imports.joined()) \#(body)"#)
    }

    @Test func `a missing field is null only if it has presence`() throws {
        let schema = try proto(
            """
            message M { int32 a = 1; optional int32 b = 2; repeated string c = 3; E d = 4;
            google.protobuf.UInt64Value e = 5; map<bool, M> f = 6; } enum E { ZERO = 0; }
            """
        )
        try expectEqual(
            schema.reader().type.text,
            "(a: int, b: int, c: [string], d: string, e: decimal(20,0), f: [boolean: json])"
        )
        expectEqual(schema.values([0]), "( 0 null [ ] 'ZERO' null [ ] )")
        expectEqual(
            schema.values([0, 0x10, 0, 0x2a, 0, 0x32, 0]),
            "( 0 0 [ ] 'ZERO' 0 [ false '{}' ] )"
        )
    }

    @Test func `occurrences in any order are merged as Protobuf does`() throws {
        let schema = try proto(
            """
            message M { repeated int32 a = 1; N n = 2; oneof o { N x = 3; int32 y = 4; }
            map<int32, int32> m = 5; } message N { int32 p = 1; int32 q = 2; }
            """
        )
        let parts: [[UInt8]] = [
            [0], [0x12, 4, 8, 1, 0x10, 2], [8, 7], [0x1a, 2, 8, 1], [0x20, 5], [0x0a, 2, 8, 9],
            [0x12, 2, 8, 3], [0x1a, 2, 0x10, 6], [0x2a, 4, 8, 1, 0x10, 1],
            [0x2a, 4, 0x10, 2, 8, 1],
        ]
        expectEqual(
            schema.values(parts.flatMap { $0 }),
            "( [ 7 8 9 ] ( 3 2 ) ( 0 6 ) null [ 1 2 ] )"
        )
        expectEqual(schema.values([0, 0x1a, 0, 0x20, 5]), "( [ ] null null 5 [ ] )")
    }

    @Test func `groups are records, and a required field must be there`() throws {
        let schema = try proto(
            "message M { repeated group G = 1 { required sint32 a = 2; } }",
            syntax: "proto2"
        )
        expectEqual(schema.values([0, 0x0b, 0x10, 3, 0x0c]), "( [ ( -2 ) ] )")
        expectEqual(
            schema.values([0, 0x0b, 0x0c]),
            "error: at /g: the required field a is missing"
        )
    }

    @Test func `what the values do not hold makes a reading partial`() throws {
        let schema = try proto(
            """
            message M { E e = 1; google.protobuf.Timestamp t = 2; string s = 3; M m = 4; }
            enum E { Z = 0; }
            """
        )
        let unknown = "the message has fields that its schema lacks"
        let cases: [([UInt8], String)] = [
            ([0x48, 1], "( 'Z' null '' null ) partial: \(unknown)"),
            ([0x22, 2, 0x48, 1], "( 'Z' null '' '{}' ) partial: at /m: \(unknown)"),
            ([8, 5], "( null null '' null ) partial: at /e: the enum has no number 5"),
            ([0x1a, 1, 0xff], "( 'Z' null null null ) partial: at /s: a string is not UTF-8"),
            (
                [0x12, 5, 8, 1, 0x10, 0xe9, 7],
                "( 'Z' 1000001 '' null ) partial: at /t: the time is cut to microseconds"
            ),
            (
                [0x12, 7, 8, 0xff, 0xff, 0xff, 0xff, 0xff, 0x7f],
                "( 'Z' null '' null ) partial: at /t: the time is out of range"
            ),
        ]
        for (fields, expected) in cases { expectEqual(schema.values([0] + fields), expected) }
    }

    @Test func `the indexes select the variant`() throws {
        let schema = try proto("message A {} message B { google.protobuf.Struct s = 1; }")
        try expectEqual(schema.reader(of: [0]).type.text, "()")
        try expectEqual(schema.reader(of: [2, 2]).type.text, "(s: json)")
        try expectEqual(schema.messageIndexes(of: nil), [0])
        try expectEqual(schema.messageIndexes(of: "B"), [2, 2])
        expectEqual(schema.values([2, 2, 0x0a, 0]), "( '{}' )")
        expectEqual(
            schema.values([2, 4]),
            "error: the message indexes select no message of the schema"
        )
    }
}

struct JSONTypedValueTests {
    @Test(arguments: [
        (#"{"type":["integer","null"]}"#, "long"),
        (#"{"anyOf":[{"type":"integer"},{"type":"number"}]}"#, "double"),
        (#"{"enum":["a","b",null]}"#, "string"),
        (#"{"type":["string","integer"]}"#, "json"),
        (#"{"type":"object"}"#, "json"),
        (#"{"type":"object","additionalProperties":{"type":"boolean"}}"#, "[string: boolean]"),
        (#"{"oneOf":[{"type":"null"},{"type":"array","items":{"type":"string"}}]}"#, "[string]"),
        (#"{"type":"array","items":[{"type":"string"}]}"#, "json"),
        (
            #"{"allOf":[{"properties":{"a":{}}},{"properties":{"a":{"const":1},"b":{}}}]}"#,
            "(a: long, b: json)"
        ),
        (#"{"type":"object","oneOf":[{"properties":{"a":{}}},{"properties":{"b":{}}}]}"#, "json"),
        (##"{"type":"array","items":{"$ref":"#"}}"##, "[json]"),
    ])
    func `a subschema has the narrowest type that holds its values`(
        text: String,
        type: String
    ) throws {
        let schema = try Schema(.json, text: #"{"type":"object","properties":{"p":\#(text)}}"#)
        try expectEqual(schema.reader().type.text, "(p: \(type))")
    }

    @Test func `a number is held exactly or not at all`() throws {
        let (long, double) = (
            try Schema(.json, text: #"{"type":"integer"}"#),
            try Schema(.json, text: #"{"type":"number"}"#)
        )
        try expectEqual(long.values(of: "1.50e1"), "( 15 )")
        try expectEqual(double.values(of: "0.1000000000000000000"), "( 0.1 )")
        try expectEqual(double.values(of: "0"), "( 0.0 )")
        for (schema, wrong) in [
            (long, "9223372036854775808"), (long, "0.5"), (double, "9007199254740993"),
            (double, "1e-999"),
        ] {
            try expectEqual(
                schema.values(of: wrong),
                "( null ) partial: at /value: the column's type cannot hold \(wrong)"
            )
        }
    }

    @Test func `a property that is unknown or of another type makes a reading partial`() throws {
        let schema = try Schema(.json, text: #"{"properties":{"a":{"type":"string"},"b":{}}}"#)
        try expectEqual(schema.values(of: #"{"b":[1.0, {}],"a":"x"}"#), "( 'x' '[1.0,{}]' )")
        try expectEqual(
            schema.values(of: #"{"c":1}"#),
            "( null null ) partial: the schema has no property c"
        )
        try expectEqual(
            schema.values(of: #"{"a":[],"b":1}"#),
            "( null '1' ) partial: at /a: the column's type cannot hold an array"
        )
        try expectEqual(schema.values(of: "[]"), "error: expected an object, found an array")
        try expectContains(schema.values(of: #"{"a":"x","a":"y"}"#), "error: ")
    }
}
