import Schemas
import TestSupport
import Testing

private func proto(
    _ body: String,
    _ references: KeyValuePairs<String, Schema> = [:],
    syntax: String = "proto3"
) throws -> Schema {
    try Schema(
        .protobuf,
        text: "syntax = \"\(syntax)\"; \(body)",
        references: references.map { .init(name: $0.key, schema: $0.value) }
    )
}

struct ProtobufSchemaTests {
    @Test func `scenario 79: a text with a map is found by its descriptor`() throws {
        let text = try proto("package p; message M { map<string, M> by_id = 1; } // a comment")
        let descriptor = try Schema(.protobuf, text: text.text(as: .serialized))
        expectEqual(descriptor.canonicalForm, text.canonicalForm)
        expectEqual(descriptor.recordName, "p.M")
        expectEqual(
            descriptor.text,
            """
            syntax = "proto3";
            package p;

            message M {
              map<string, .p.M> by_id = 1;
            }

            """
        )
        let spelledOut = try proto(
            """
            package p; message M { repeated ByIdEntry by_id = 1;
            message ByIdEntry { option map_entry = true; string key = 1; M value = 2; } }
            """
        )
        expectEqual(spelledOut.canonicalForm, text.canonicalForm)
    }

    @Test func `normalizing sorts imports, options and fields, and never messages`() throws {
        let (money, date) = (
            #"import "google/type/money.proto";"#, #"import "google/type/date.proto";"#
        )
        let (java, go) = (#"option java_package = "j";"#, #"option go_package = "g";"#)
        let one = try proto(
            "\(money)\(date)\(java)\(go) message A { bool b = 2; bool a = 1; } message B {}"
        )
        let two = try proto(
            "\(date)\(money)\(go)\(java) message A { bool a = 1; bool b = 2; } message B {}"
        )
        #expect(one.text != two.text)
        expectEqual(one.normalizedText, two.normalizedText)
        expectTrue(
            try proto("message A {} message B {}").canonicalForm
                != proto("message B {} message A {}").canonicalForm
        )
    }

    @Test func `a nested message keeps its index between maps in every printed form`() throws {
        let schema = try proto(
            "message A {} message B { map<int32, A> z = 2; message C { int32 n = 1; } map<int32, A> y = 1; }"
        )
        for text in [schema.text, schema.normalizedText, try schema.text(as: .serialized)] {
            let again = try Schema(.protobuf, text: text)
            try expectEqual(
                again.encode(json: Array(#"{"n":5}"#.utf8), messageName: "B.C"),
                [
                    4, 2, 0, 8, 5,
                ]
            )
            try expectEqual(
                again.decode([4, 2, 0, 8, 5]),
                .init(json: #"{"n":5}"#, messageName: "B.C")
            )
        }
    }

    @Test func `custom options survive the descriptor, and Confluent's need no import`() throws {
        let schema = try proto(
            #"message M { string s = 1 [(confluent.field_meta).tags = "PII"]; }"#
        )
        expectTrue(schema.text.contains(#"[(confluent.field_meta) = { tags: "PII" }]"#))
        try expectEqual(Schema(.protobuf, text: schema.text(as: .serialized)).text, schema.text)
    }

    @Test func `imports come from references, also indirect ones, and never from files`() throws {
        let base = try proto("package b; message Id { int32 n = 1; }")
        let middle = try proto(#"import public "b.proto";"#, ["b.proto": base])
        let top = try proto(#"import "m.proto"; message M { b.Id id = 1; }"#, ["m.proto": middle])
        try expectEqual(top.decode([0, 10, 2, 8, 7]).json, #"{"id":{"n":7}}"#)
        for path in ["b.proto", "proto/raft_rpc.proto", "google/protobuf/none.proto"] {
            let body = "import weak \"\(path)\"; message M { b.Id id = 1; }"
            expectEqual(refusal { try proto(body) }?.place, "import \(path)")
        }
    }

    @Test func `a reference cannot replace a well-known file`() throws {
        let name = #"import "google/protobuf/duration.proto";"#
        let schema = try proto(
            "\(name) message M { google.protobuf.Duration d = 1; }",
            [
                "google/protobuf/duration.proto": proto(
                    "package google.protobuf; message Duration { string s = 1; }"
                )
            ]
        )
        try expectEqual(schema.decode([0, 10, 2, 8, 3]).json, #"{"d":"3s"}"#)
    }

    @Test func `an invalid schema is refused with its place`() {
        expectEqual(refusal { try proto("\nmessage M { int32 = 1; }") }?.place, "line 2, column 19")
        expectEqual(refusal { try proto("message M { Missing m = 1; }") }?.place, "M.m")
        expectEqual(
            refusal { try Schema(.protobuf, text: #"edition = "2023";"#) }?.reason.contains(
                "editions"
            ),
            true
        )
        for text in ["", "AAAA", "{}", "\0"] {
            expectEqual(refusal { try Schema(.protobuf, text: text) }?.kind, .invalidSchema)
        }
    }

    @Test func `a schema that would exhaust the library is refused beforehand`() {
        func many(_ count: Int, _ text: (Int) -> String) -> String {
            (1...count).map(text).joined()
        }
        for body in [
            many(50_000) { _ in "message M {" }, many(50_000) { _ in "message M { >" },
            "option (o) = {" + many(50_000) { _ in "a <" },
            "option (o)" + many(99) { _ in ".a" } + " = 1;",
            "package a" + many(999) { _ in ".a" } + ";",
            "message " + many(600) { _ in "M" } + " {}",
            "message M {" + many(1100) { "reserved \($0);" } + "}",
            many(5001) { "message M\($0) {}" },
            "option (o) = {" + many(2000) { _ in "a {}" } + "}; message M {"
                + many(2000) { "M f\($0) = \($0);" } + "}",
            "extend a" + many(999) { _ in ".a" } + " {}",
            "message M { extensions 1" + many(500) { ", \($0 + 1)" } + " [(o) = {"
                + many(9000) { _ in "a;" } + "}]; }",
        ] {
            expectEqual(refusal { try proto(body) }?.kind, .limitExceeded, "\(body.prefix(30))")
        }
    }

    @Test func `threads parse and decode at once`() async throws {
        try await withThrowingTaskGroup { group in
            for number in 1...8 {
                group.addTask {
                    let schema = try proto(
                        #"import "google/type/color.proto"; message M { google.type.Color c\#(number) = 1; }"#
                    )
                    try expectEqual(schema.decode([0, 10, 0]).json, #"{"c\#(number)":{}}"#)
                }
            }
            try await group.waitForAll()
        }
    }
}

struct ProtobufCompatibilityTests {
    /// The body of the writer's message, of the reader's, and the incompatibility.
    @Test(
        arguments: [
            ("int32 a = 1;", "uint64 renamed = 1; string b = 2;", nil),
            ("int32 a = 1; string b = 2;", "E a = 1;", nil),
            (
                "string a = 1; sint32 b = 2; fixed32 c = 3;",
                "repeated bytes a = 1; sint64 b = 2; sfixed32 c = 3;", nil
            ),
            ("int32 a = 1;", "sint32 a = 1;", "FIELD_SCALAR_KIND_CHANGED /M/a"),
            ("fixed32 a = 1;", "fixed64 a = 1;", "FIELD_SCALAR_KIND_CHANGED /M/a"),
            ("bytes a = 1;", "M a = 1;", "FIELD_KIND_CHANGED /M/a"),
            ("M a = 1;", "N a = 1;", "FIELD_NAMED_TYPE_CHANGED /M/a"),
            ("map<string, M> a = 1;", "map<string, M> renamed = 1;", nil),
            (
                "map<string, M> a = 1;", "map<string, N> a = 1;",
                "FIELD_NAMED_TYPE_CHANGED /M/a/value"
            ),
            ("map<string, M> a = 1;", "repeated M a = 1;", "FIELD_KIND_CHANGED /M/a"),
            ("repeated int32 a = 1;", "optional int32 a = 1;", "FIELD_NUMERIC_LABEL_CHANGED /M/a"),
            ("message I {}", "", "MESSAGE_REMOVED /M.I"),
            ("int32 a = 1;", "oneof o { int32 a = 1; int32 b = 2; }", nil),
            (
                "oneof o { int32 a = 1; int32 b = 2; }",
                "oneof renamed { int32 a = 1; int32 b = 2; }", nil
            ),
            (
                "oneof o { int32 a = 1; int32 b = 2; }", "oneof o { int32 a = 1; }",
                "ONEOF_FIELD_REMOVED /M/b"
            ),
            (
                "int32 a = 1; int32 b = 2;", "oneof o { int32 a = 1; int32 b = 2; }",
                "MULTIPLE_FIELDS_MOVED_TO_ONEOF /M/b"
            ),
            (
                "oneof o { int32 a = 1; } int32 b = 2;", "oneof o { int32 a = 1; int32 b = 2; }",
                "FIELD_MOVED_TO_EXISTING_ONEOF /M/b"
            ),
        ] as [(String, String, String?)]
    )
    func `a change is judged by its rule`(old: String, new: String, failure: String?) throws {
        func schema(_ body: String) throws -> Schema {
            try proto("package p; message M { \(body) } message N {} enum E { Z = 0; }")
        }
        try expectEqual(schema(new).errors(reading: schema(old)), [failure].compactMap { $0 })
    }

    @Test func `a required field can be neither added nor removed, and the package stays`() throws {
        let without = try proto("message M {}", syntax: "proto2")
        let with = try proto("message M { required int32 a = 1; }", syntax: "proto2")
        try expectEqual(with.errors(reading: without), ["REQUIRED_FIELD_ADDED /M/a"])
        try expectEqual(without.errors(reading: with), ["REQUIRED_FIELD_REMOVED /M/a"])
        try expectEqual(
            proto("package p; message M {}").errors(reading: without),
            ["PACKAGE_CHANGED /"]
        )
    }

    @Test func `scenario 78: a recursive message of a reference is compared`() throws {
        func schema(_ type: String) throws -> Schema {
            let node = try proto("package t; message Node { Node next = 1; \(type) v = 2; }")
            return try proto(#"import "n"; message M { t.Node root = 1; }"#, ["n": node])
        }
        expectTrue(try schema("int64").errors(reading: schema("int32")).isEmpty)
        try expectEqual(
            schema("float").errors(reading: schema("int32")),
            [
                "FIELD_SCALAR_KIND_CHANGED /t.Node/v"
            ]
        )
    }
}

struct ProtobufPayloadTests {
    private let schema: Schema

    init() throws {
        schema = try proto(
            """
            import "google/protobuf/any.proto"; import "google/protobuf/timestamp.proto";
            message M { M next = 1; string user_name = 2; repeated int32 n = 3; oneof o { bool a = 4; bytes b = 5; }
            google.protobuf.Timestamp at = 6; google.protobuf.Any any = 7; }
            """
        )
    }

    @Test func `a damaged payload is refused with the field`() {
        expectEqual(
            refusal { try schema.decode([0, 10, 3, 18, 1, 0xff]) }?.description,
            "at /next/user_name: a string is not UTF-8"
        )
        let late: [UInt8] = [0, 50, 10, 8] + repeatElement(0xff, count: 8) + [0x7f]
        for payload in [
            [], [1], [2, 2], [4, 0, 0], [0, 10, 5], [0, 0], [0, 11], [0, 26, 1, 0x80], late,
        ] {
            expectEqual(
                refusal { try schema.decode(payload[...]) }?.kind,
                .invalidData,
                "\(payload)"
            )
        }
    }

    @Test func `depth, steps and output are bounded`() throws {
        let deep = try schema.encode(
            String(repeating: #"{"next":"#, count: 50) + "{}" + String(repeating: "}", count: 50)
        )
        for (limit, value) in [(\SchemaLimits.depth, 40), (\.steps, 40), (\.outputBytes, 400)] {
            var limits = SchemaLimits.standard
            limits[keyPath: limit] = value
            expectEqual(
                refusal { try schema.decode(deep[...], limits: limits) }?.kind,
                .limitExceeded
            )
        }
    }

    @Test func `other spellings of a document are encoded alike`() throws {
        let plain = #"{"user_name":"u","n":[100,-1],"b":"+/8=","at":"2024-02-29T23:30:00.500Z"}"#
        let other =
            #"{"at":"2024-03-01T01:00:00.5+01:30","b":"-_8","n":[1e2,"-1"],"userName":"u","next":null}"#
        try expectEqual(schema.decode(schema.encode(other)[...]).json, plain)
    }

    @Test func `an Any of an unknown type keeps its bytes`() throws {
        let json = #"{"any":{"@type":"example.com/Other","value":"CAE="}}"#
        try expectEqual(schema.decode(schema.encode(json)[...]).json, json)
    }

    @Test(arguments: [
        (#"{"next":{"x":1}}"#, "/next"), (#"{"n":[1,2147483648]}"#, "/n/1"),
        (#"{"n":[1.5]}"#, "/n/0"),
        (#"{"a":true,"b":""}"#, ""), (#"{"user_name":"","userName":""}"#, ""),
        (#"{"b":"*"}"#, "/b"),
        (#"{"at":"2023-02-29T00:00:00Z"}"#, "/at"), (#"{"any":{"@type":"x/Other","n":1}}"#, "/any"),
    ])
    func `a document that does not fit is refused with the field`(json: String, place: String) {
        expectEqual(refusal { try schema.encode(json) }?.place, place)
    }
}
