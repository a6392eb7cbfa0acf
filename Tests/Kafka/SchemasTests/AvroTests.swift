import Schemas
import TestSupport
import Testing

func avro(
    _ text: String,
    _ references: KeyValuePairs<String, Schema> = [:]
) throws -> Schema {
    try Schema(
        .avro,
        text: text,
        references: references.map { .init(name: $0.key, schema: $0.value) }
    )
}

func avroRecord(_ fields: String, name: String = "R") -> String {
    #"{"type":"record","name":"\#(name)","fields":[\#(fields)]}"#
}

func refusal(_ body: () throws -> some Any) -> SchemaError? {
    do {
        _ = try body()
        return nil
    } catch {
        return error as? SchemaError
    }
}

extension Schema {
    func encode(_ json: String) throws -> [UInt8] { try encode(json: Array(json.utf8)) }

    func errors(reading writer: Schema) throws -> [String] {
        try incompatibilities(reading: writer).map { "\($0.rule) \($0.path)" }
    }
}

struct AvroTests {
    @Test func `scenario 80: a primitive written as an object comes back as its name`() throws {
        try expectEqual(avro(#"{ "type": "string" }"#).text, #""string""#)
        try expectEqual(avro(#"{"type":"string"}"#).canonicalForm, avro(#""string""#).canonicalForm)
        let date = #"{"type":"int","logicalType":"date"}"#
        try expectEqual(avro(date).text, date)
    }

    @Test func `scenario 78: recursive Avro schemas are compared`() throws {
        func list(_ type: String) throws -> Schema {
            try avro(
                avroRecord(#"{"name":"next","type":["null","R"]},{"name":"n","type":"\#(type)"}"#)
            )
        }
        try expectEqual(list("long").errors(reading: list("int")), [])
        try expectEqual(list("int").errors(reading: list("long")), ["TYPE_MISMATCH /n"])
    }

    @Test
    func `the stored text keeps numbers and unknown attributes, and the normalized one sorts them`()
        throws
    {
        let field =
            #"{"z":1,"default":0.12345678901234567890,"type":"double","name":"f","a":{"y":"\u0000","x":2}}"#
        let schema = try avro(avroRecord(field, name: "n.R"))
        let start =
            #"{"type":"record","name":"R","namespace":"n","fields":[{"name":"f","type":"double","default":0.12345678901234567890,"#
        expectEqual(schema.text, start + #""z":1,"a":{"y":"\u0000","x":2}}]}"#)
        expectEqual(schema.normalizedText, start + #""a":{"x":2,"y":"\u0000"},"z":1}]}"#)
        expectEqual(schema.recordName, "n.R")
    }

    @Test func `schemas that differ only in the spelling of a letter are different`() throws {
        let forms = try ["\u{e9}", "e\u{301}"].map {
            try avro(#"{"type":"int","x":"\#($0)"}"#).canonicalForm
        }
        #expect(forms[0] != forms[1])
    }

    @Test func `a type of a reference stays a name, also if two references bring it`() throws {
        let color = #"{"type":"enum","name":"Color","symbols":["RED"]}"#
        let car = try avro(avroRecord(#"{"name":"c","type":\#(color)}"#, name: "Car"))
        let bus = try avro(avroRecord(#"{"name":"c","type":\#(color)}"#, name: "Bus"))
        let vehicles = try avro(#"["Car","Bus"]"#, ["Car": car, "Bus": bus])
        expectEqual(vehicles.text, #"["Car","Bus"]"#)
        try expectEqual(vehicles.decode([2, 0]).json, #"{"Bus":{"c":"RED"}}"#)
        try expectEqual(avro(#""Color""#, ["all": vehicles]).encode(#""RED""#), [0])
        expectEqual(refusal { try avro(#"["Car"]"#) }?.kind, .invalidSchema)
    }

    @Test(arguments: [
        (avroRecord(#"{"name":"a","type":"strin"}"#), "at /a: the type strin is unknown"),
        (avroRecord(#"{"name":"a","type":["int","int"]}"#), "at /a: a union holds int twice"),
        (
            avroRecord(#"{"name":"a","type":"int"},{"name":"a","type":"int"}"#),
            "the field a occurs twice"
        ),
        (avroRecord(#"{"name":"a","type":\#(avroRecord(""))}"#), "at /a: R is defined twice"),
        (avroRecord("", name: "1st"), #""1st" is not a name"#),
        (#"{"type":"fixed","name":"F","size":-1}"#, "a fixed needs"),
        (#"{"type":"enum","name":"E","symbols":["A"],"default":"B"}"#, "the enum's default B"),
        ("{\n\"type\": int}", "invalid JSON at line 2"),
        (String(repeating: "[", count: 5000), "JSON nested deeper than 200"),
    ])
    func `an invalid schema is refused with the place`(text: String, message: String) {
        let error = refusal { try avro(text) }
        expectEqual(error?.description.hasPrefix(message), true, "\(String(describing: error))")
    }

    @Test func `each incompatibility names its field`() throws {
        func order(_ fields: String) throws -> Schema {
            try avro(
                avroRecord(
                    #"{"name":"lines","type":{"type":"array","items":\#(avroRecord(fields, name: "L"))}}"#
                )
            )
        }
        let old = try order(#"{"name":"price","type":["null","double"]}"#)
        let new = try order(
            #"{"name":"price","type":["null","float"]},{"name":"tax","type":"int"}"#
        )
        try expectEqual(
            new.errors(reading: old),
            [
                "MISSING_UNION_BRANCH /lines/*/price",
                "READER_FIELD_MISSING_DEFAULT_VALUE /lines/*/tax",
            ]
        )
        try expectEqual(Schema(.json, text: "{}").errors(reading: old), ["SCHEMA_TYPE_CHANGED /"])
    }

    @Test func `a level decides the directions and the versions that count`() throws {
        let versions = try ["", #"{"name":"a","type":"int","default":0}"#].map {
            try avro(avroRecord($0))
        }
        let new = try avro(avroRecord(#"{"name":"a","type":"long"}"#))
        let found = try CompatibilityLevel.allCases.map { level in
            try level.violations(of: new, against: versions).map { "\($0.direction) \($0.index)" }
        }
        expectEqual(
            found,
            [
                [], [], ["backward 0"], ["forward 1"], ["forward 1"], ["forward 1"], ["forward 1"],
            ]
        )
        expectTrue(try CompatibilityLevel.full.violations(of: new, against: []).isEmpty)
    }

    @Test(
        arguments: [
            (#""long""#, "-9223372036854775808", [UInt8](repeating: 0xff, count: 9) + [1]),
            (#""float""#, "0.1", [0xcd, 0xcc, 0xcc, 0x3d]),
            (#""float""#, #""-Infinity""#, [0, 0, 0x80, 0xff]),
            (#""double""#, "5e-324", [1, 0, 0, 0, 0, 0, 0, 0]),
            (#""string""#, #""a\u0000""#, [4, 0x61, 0]),
            (#""bytes""#, "\"\u{ff}\"", [2, 0xff]),
            (
                #"{"type":"bytes","logicalType":"decimal","precision":4,"scale":2}"#, "-1.28",
                [2, 0x80]
            ),
            (
                #"{"type":"fixed","name":"F","size":3,"logicalType":"decimal","precision":6,"scale":3}"#,
                "-0.002", [0xff, 0xff, 0xfe]
            ),
            (
                #"{"type":"map","values":["int","long"]}"#, #"{"b":{"long":1},"a":{"int":1}}"#,
                [4, 2, 0x62, 2, 2, 2, 0x61, 0, 2, 0]
            ),
        ] as [(String, String, [UInt8])]
    )
    func `what is printed is produced again unchanged`(
        text: String,
        json: String,
        payload: [UInt8]
    ) throws {
        try expectEqual(avro(text).decode(payload[...]).json, json)
        try expectEqual(avro(text).encode(json), payload)
    }

    @Test func `a document may leave out defaults and the names of branches, but no more`() throws {
        let schema = try avro(
            avroRecord(
                #"{"name":"a","type":["null","int"]},{"name":"b","type":"string","default":"x"}"#
            )
        )
        try expectEqual(schema.encode(#"{"a":1}"#), [2, 2, 2, 0x78])
        for (json, message) in [
            ("{}", "at /a: the field is missing and has no default"),
            (#"{"a":1,"c":1}"#, "at /c: R has no such field"),
            (#"{"a":2147483648}"#, "at /a: expected int, found 2147483648"),
            (#"{"a":1.5}"#, "at /a: expected int, found 1.5"),
        ] {
            expectEqual(refusal { try schema.encode(json) }?.description, message)
        }
        let money = try avro(#"{"type":"bytes","logicalType":"decimal","precision":4,"scale":2}"#)
        expectTrue(
            refusal { try money.encode("1.234") } != nil
                && refusal { try money.encode("100") } != nil
        )
    }

    @Test func `a block may state its size, and a damaged payload is refused with the place`()
        throws
    {
        let schema = try avro(avroRecord(#"{"name":"a","type":{"type":"array","items":"string"}}"#))
        try expectEqual(schema.decode([1, 4, 2, 0x61, 0]).json, #"{"a":["a"]}"#)
        for payload: [UInt8] in [[4, 0, 2, 0xff, 0], [4, 0, 0x7e], [4, 0, 1], [4, 0]] {
            expectEqual(refusal { try schema.decode(payload[...]) }?.place, "/a/1")
        }
        expectEqual(refusal { try schema.decode([0, 0]) }?.kind, .invalidData)
    }

    @Test func `a small input cannot cause unbounded work`() throws {
        var limits = SchemaLimits.standard
        (limits.zeroWidthItems, limits.steps, limits.outputBytes) = (100, 5000, 100_000)
        func reason(_ text: String, _ payload: [UInt8]) -> String? {
            refusal { try avro(text).decode(payload[...], limits: limits) }?.reason
        }
        let many: [UInt8] = [0xfe, 0xff, 0xff, 0xff, 0x0f]
        expectEqual(
            reason(#"{"type":"array","items":"null"}"#, many),
            "more than 100 array items take no bytes"
        )
        expectEqual(
            reason(avroRecord(#"{"name":"r","type":"R"}"#), []),
            "the nesting is deeper than 200 levels"
        )
        let doubling = (1...40).reduce(avroRecord("", name: "R0")) {
            avroRecord(
                #"{"name":"a","type":\#($0)},{"name":"b","type":"R\#($1 - 1)"}"#,
                name: "R\($1)"
            )
        }
        expectEqual(reason(doubling, []), "the work takes more than 5000 steps")
        try expectEqual(
            avro(doubling).incompatibilities(reading: avro(doubling), limits: limits),
            []
        )
        limits.outputBytes = 100
        expectEqual(reason(doubling, []), "the payload takes more than 100 bytes as JSON")
        let huge =
            #"{"type":"fixed","name":"F","size":2147483647,"logicalType":"decimal","precision":1}"#
        expectEqual(refusal { try avro(huge).encode("1") }?.kind, .limitExceeded)
    }
}
