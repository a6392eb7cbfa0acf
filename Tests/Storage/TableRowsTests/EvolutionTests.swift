import JSONParsing
import Platform
import Schemas
import TableRows
import TestSupport
import Testing

private func message(_ fields: String, named name: String = "M") -> String {
    "syntax = \"proto3\"; message \(name) { \(fields) }"
}

struct EvolutionTests {
    @Test func `columns are added, widened and renamed, and an older schema changes nothing`()
        throws
    {
        var table = Table()
        let old = try table.value(
            #"{"id":-1,"name":"a"}"#,
            id: 1,
            .avro,
            record("id:int", "name:string")
        )
        let schema = record("id:long", "note:int", "buyer/name:string")
        let new = try table.value(#"{"id":2,"note":5,"buyer":"b"}"#, id: 2, .avro, schema)
        try table.append(old, new, old, new)
        expectEqual(table.stops, [.changesColumns])
        expectEqual(table.layout, "id:long buyer:string note:int")
        expectEqual([table.columns.schemaID, table.columns.lastColumnID], [2, 13])
        expectEqual(try table.numbers("id"), [2, -1, 2])
        expectEqual(try table.texts("buyer"), ["b", "a", "b"])
        expectEqual(try table.numbers("note"), [5, nil, 5])
    }

    @Test func `an older schema that comes second writes into the newer one's columns`() throws {
        var table = Table()
        let old = try table.value(#"{"a":1}"#, id: 1, .avro, record("a:int"))
        try table.append(try table.value(#"{"b":2}"#, id: 2, .avro, record("b/a:int")), old)
        expectEqual(try table.numbers("b"), [2, 1])

        table = Table()
        let first = try table.value(#"{"a":1}"#, id: 1, .protobuf, message("int32 a = 1;"))
        try table.append(
            try table.value(#"{"b":2}"#, id: 2, .protobuf, message("int32 b = 1;")),
            first
        )
        expectEqual(table.layout, "b:int")
        expectEqual(try table.numbers("b"), [2, 1])
    }

    @Test func `Protobuf fields swap their names once`() throws {
        var table = Table()
        let old = try table.value(
            #"{"a":1}"#,
            id: 1,
            .protobuf,
            message("int32 a = 1; int32 b = 2;")
        )
        let new = try table.value(
            #"{"b":2}"#,
            id: 2,
            .protobuf,
            message("int32 b = 1; int32 a = 2;")
        )
        try table.append(old, new, old)
        expectEqual(table.layout, "b:int a:int")
        expectEqual(try table.numbers("b"), [2, 1])
    }

    @Test func `a number renames only within its message`() throws {
        var table = Table()
        let file = message("int32 a = 1;") + "message N { int32 b = 1; }"
        let first = try table.value(#"{"a":1}"#, id: 1, .protobuf, file)
        try table.append(first, SchemaIdentifier.id(1).bytes + [2, 2, 8, 5], first)
        expectEqual(table.layout, "a:int b:int")
        expectEqual(try table.numbers("b"), [5, nil])
    }

    @Test func `a field within a list of lists keeps its name`() throws {
        func schema(_ field: String) -> String {
            let (inner, outer) = (record(field, named: "I"), record(field, named: "O"))
            return record("one:\(array(outer))", "two:\(array(array(inner)))")
        }
        var table = Table()
        let old = try table.value(#"{"one":[],"two":[]}"#, id: 1, .avro, schema("a:int"))
        let new = try table.value(#"{"one":[],"two":[]}"#, id: 2, .avro, schema("b/a:long"))
        try table.append(old, new, old, new)
        expectEqual(table.layout, "one:[{b:long}] two:[[{a:long}]]")
    }

    @Test func `record types share a column, which is then not renamed`() throws {
        var table = Table()
        let order = try table.value(#"{"name":"o"}"#, id: 1, .avro, record("name:string"))
        let user = try table.value(#"{"name":"u"}"#, id: 2, .protobuf, message("string name = 1;"))
        try table.append(order, user)
        expectEqual(table.stops, [])
        try table.append(
            try table.value(#"{"buyer":"b"}"#, id: 3, .avro, record("buyer/name:string")),
            user
        )
        expectEqual(try table.texts("name"), [nil, "u"])
        expectEqual(try table.texts("buyer"), ["b", nil])
    }

    @Test func `another type gets a column with a suffix, and keeps it`() throws {
        var table = Table()
        let number = try table.value(#"{"a":1}"#, id: 1, .avro, record("a:int"))
        let text = try table.value(
            #"{"a":"x","a_2":2}"#,
            id: 2,
            .avro,
            record("a:string", "a_2:int")
        )
        for _ in 0..<3 { try table.append(number, text) }
        expectEqual(table.layout, "a:int a_3:string a_2:int")
        expectEqual(table.columns.schemaID, 2)
        expectEqual(try table.texts("a_3"), [nil, "x"])
    }

    @Test func `a decimal widens only at the same scale`() throws {
        var table = Table()
        for (id, digits) in ["5,\"scale\":2", "20,\"scale\":2", "20,\"scale\":3"].enumerated() {
            let type = #"{"type":"bytes","logicalType":"decimal","precision":\#(digits)}"#
            table.schemas[.id(Int32(id))] = try Schema(.avro, text: record("d:\(type)"))
        }
        for id: UInt8 in [0, 1, 2, 0] { try table.append([0, 0, 0, 0, id, 2, 0xfe]) }
        expectEqual(table.layout, "d:decimal(20, 2) d_2:decimal(20, 3)")
        expectEqual(try table.bytes("d"), [Array(repeating: 0xff, count: 8) + [0xfe]])
    }

    @Test func `fields evolve within lists and maps`() throws {
        func schema(_ fields: String...) -> String {
            record(#"m:{"type":"map","values":\#(array(record(fields, named: "I")))}"#)
        }
        var table = Table()
        let old = try table.value(
            #"{"m":{"k":[{"a":1},{"a":2}],"l":[]}}"#,
            id: 1,
            .avro,
            schema("a:float")
        )
        try table.append(
            old,
            try table.value(#"{"m":{}}"#, id: 2, .avro, schema("c:int", "b/a:double")),
            old
        )
        expectEqual(table.layout, "m:[string:[{a:double c:int}]]")
        let absent = try table.entries("m.key_value.value.list.element.c")
        expectEqual(absent.map(\.repetition), [0, 0, 2, 1])
        expectEqual(absent.map(\.definition), [1, 5, 5, 3])
        let widened = try table.numbers("m.key_value.value.list.element.a").compactMap { $0 }
        expectEqual(widened.map { Double(bitPattern: UInt64($0)) }, [1, 2])
    }

    @Test func `names are made safe, and differ in any case`() throws {
        let long = String(repeating: "x", count: 128)
        let names = ["a.b", "a_b", "", "A_B", "KAFKA_KEY", "_file", "名前", long + "1", long + "2"]
        let properties = names.map { #""\#($0)":{"type":"boolean"}"# }.joined(separator: ",")
        let inner = #""s":{"type":"object","properties":{"null":{"type":"boolean"}}}"#
        var table = Table()
        let value = try table.value(
            "{}",
            id: 1,
            .json,
            #"{"type":"object","properties":{\#(properties),\#(inner)}}"#
        )
        for _ in 0..<2 { try table.append(value) }
        let safe = [
            "a_b_2", "a_b", "_", "A_B_3", "KAFKA_KEY_2", "_file_2", "名前", long, long + "_2",
        ]
        expectEqual(table.layout, safe.map { "\($0):boolean " }.joined() + "s:{null_2:boolean}")
    }

    @Test func `a value that is not a record gets the column value`() throws {
        var table = Table()
        try table.append(try table.value("[1]", id: 1, .avro, array(#""int""#)))
        expectEqual(table.layout, "value:[int]")
    }

    @Test(arguments: [(992, 1), (700, 120)])
    func `a field beyond the limits keeps the value's bytes`(fields: Int, nameBytes: Int) throws {
        var table = Table()
        let name = String(repeating: "f", count: nameBytes)
        table.schemas[.id(1)] = try Schema(
            .avro,
            text: record((0..<fields).map { "\(name)\($0):int" })
        )
        try table.append([0, 0, 0, 0, 1] + Array(repeating: 0, count: fields))
        expectEqual(try table.texts("kafka_error"), [nil])
        let inner = record((0..<100).map { "g\($0):int" }, named: "I")
        let schema = record("\(name)0:int", "\(name):[\"null\",\(inner)]")
        table.schemas[.id(2)] = try Schema(.avro, text: schema)
        let beyond: [UInt8] = [0, 0, 0, 0, 2, 4, 2] + Array(repeating: 0, count: 100)
        try table.append(beyond, [0, 0, 0, 0, 2, 6, 0])
        expectEqual(table.columns.schemaID, 1)
        expectEqual(try table.numbers("\(name)0"), [2, 3])
        expectEqual(try table.bytes("kafka_value"), [beyond, nil])
        expectContains(try unwrap(table.texts("kafka_error")[0]), "limit")
    }

    @Test func `the deepest schema is restored from a table's metadata`() throws {
        var table = Table()
        let schema = (0..<30).reduce("int") { record("a:\($0)", named: "R\($1)") }
        table.schemas[.id(1)] = try Schema(.avro, text: schema)
        try table.append([0, 0, 0, 0, 1, 2])
        expectEqual(try table.texts("kafka_error"), [nil])
        let metadata = try JSONReader.parse(#"{"schemas":[\#(table.columns.schema.text)]}"#[...])
        let stored = try unwrap(metadata["schemas"]?.arrayValue?.first)
        expectEqual(try TableColumns(schema: stored, origins: table.columns.origins), table.columns)
    }

    @Test func `stored columns that no writer made are refused`() throws {
        let (text, origins) = (TableColumns.initial.schema.text, TableColumns.initial.origins)
        let fields = [
            #""id":7,"required":false,"type":"int""#, #""id":11,"required":true,"type":"int""#,
            #""id":11,"required":false,"type":"decimal(39, 0)""#,
            #""id":11,"required":false,"type":{"type":"struct","fields":[]}"#,
        ]
        let stored = fields.map { (text.dropLast(2) + #",{"name":"x",\#($0)}]}"#, origins) }
        for (schema, origins) in stored + [
            (text[...], ""), (text[...], #"{"fields":[[1]],"json":[]}"#),
        ] {
            let json = try JSONReader.parse(schema)
            #expect(throws: MalformedColumns.self) {
                try TableColumns(schema: json, origins: origins)
            }
        }
    }
}
