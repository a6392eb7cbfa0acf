import Schemas
import TestSupport
import Testing

private func proto3(_ body: String, _ references: [SchemaReference] = []) throws -> Schema {
    try Schema(.protobuf, text: "syntax = \"proto3\"; package p; \(body)", references: references)
}

private let nested = "message A { string s = 1; } message B { int32 n = 1; }"

struct ProtobufIndexTests {
    private let inline: Schema
    private let writtenOut: Schema

    init() throws {
        inline = try proto3("message M { map<string, string> labels = 1; \(nested) }")
        writtenOut = try proto3(
            """
            message M { repeated labelsEntry labels = 1;
            message labelsEntry { option map_entry = true; string key = 1; string value = 2; }
            \(nested) }
            """
        )
    }

    private func index(of name: String, in text: String) throws -> UInt8? {
        try Schema(.protobuf, text: text).encode(json: Array("{}".utf8), messageName: name)
            .last.map { $0 / 2 }
    }

    @Test func `an entry type before a nested message stays written out`() throws {
        for text in [
            writtenOut.text, writtenOut.normalizedText, try writtenOut.text(as: .serialized),
        ] {
            let again = try Schema(.protobuf, text: text)
            expectContains(again.text, "message LabelsEntry {")
            expectTrue(again.warning == nil)
            try expectEqual(index(of: "M.A", in: text), 1)
        }
        try expectEqual(writtenOut.decode([0, 10, 3, 10, 1, 107]).json, #"{"labels":{"k":""}}"#)
        #expect(writtenOut.canonicalForm != inline.canonicalForm)
        expectEqual(writtenOut.formerCanonicalForms(), [inline.canonicalForm])
    }

    @Test func `a text with a map counts as Java does, in every form, and warns`() throws {
        let retagged = try inline.text(after: [.add(.init(.record, path: "M", tags: ["T"]))])
        for text in [
            inline.text, inline.normalizedText, try inline.text(as: .serialized), retagged,
            try inline.text(as: .ignoreExtensions),
        ] {
            try expectEqual(index(of: "M.A", in: text), 0)
        }
        expectEqual(inline.ambiguousMessages, ["p.M.A", "p.M.B"])
        expectEqual(inline.warning?.contains("p.M.A"), true)
    }

    @Test func `a text that release 0.3.0 stored keeps its count`() throws {
        let stored = """
            syntax = "proto3";

            message M {
              map<string, string> labels = 1 [json_name = "\\303\\251", (f) = -0];

              message A {
              }
            }

            extend .google.protobuf.FieldOptions {
              float f = 5000;
            }

            """
        let schema = try Schema(.protobuf, text: stored)
        for text in [
            stored, schema.text, schema.normalizedText, String(stored.dropLast()),
            stored.replacing("\n", with: "\r\n"),
        ] {
            try expectEqual(index(of: "M.A", in: text), 1)
        }
        expectEqual(schema.ambiguousMessages, ["M.A"])
        for text in [
            try unwrap(schema.textOfNewVersion), stored + "// A comment.\n",
            stored.replacing("  ", with: "    "), stored.replacing("\n\n", with: "\n"),
            stored.replacing("string>", with: "A>"),
        ] {
            try expectEqual(index(of: "M.A", in: text), 0)
        }
        expectNil(inline.textOfNewVersion)
        expectNil(writtenOut.textOfNewVersion)
    }

    @Test func `indexes with two meanings name both, and the one that fits first`() throws {
        func names(_ payload: ArraySlice<UInt8>) throws -> [String?] {
            let decoded = try inline.decode(payload)
            return [decoded.messageName, decoded.otherMessageName]
        }
        try expectEqual(names([4, 0, 0]), ["p.M.A", nil])
        try expectEqual(names([4, 0, 4]), ["p.M.B", nil])
        try expectEqual(names([4, 0, 2]), ["p.M.B", "p.M.A"])
        try expectEqual(names([4, 0, 2, 10, 1, 120]), ["p.M.A", "p.M.B"])
        expectEqual(refusal { try writtenOut.decode([4, 0, 0]) }?.kind, .invalidData)
    }

    @Test func `only a text that writes entries out changes for a normalizing client`() throws {
        try expectEqual(writtenOut.textOfNormalizingClient(), inline.text)
        try expectNil(inline.textOfNormalizingClient())
        let descriptor = try Schema(.protobuf, text: writtenOut.text(as: .serialized))
        try expectNil(descriptor.textOfNormalizingClient())
    }

    @Test func `a map after the nested messages is unambiguous`() throws {
        let schema = try proto3("message M { \(nested) map<string, string> labels = 1; }")
        expectNil(schema.warning)
        try expectEqual(Schema(.protobuf, text: schema.text(as: .serialized)).text, schema.text)
        // Confluent's registry prints fields before nested messages.
        expectEqual(schema.formerCanonicalForms(), [inline.canonicalForm])
    }

    @Test func `a file that only exports another has that one's messages`() throws {
        let schema = try proto3(#"import public "m";"#, [.init(name: "m", schema: writtenOut)])
        expectTrue(schema.recordName == "p.M")
        expectTrue(schema.hasTopLevelField("labels"))
        try expectEqual(schema.decode([4, 0, 4, 8, 1]).messageName, "p.M.B")
    }
}

struct ProtobufDialectTests {
    /// A body, a part of its printed text, and whether release 0.3.0 refuses that.
    @Test(arguments: [
        ("message M { string a = 1 [debug_redact = true]; }", "[debug_redact = true]", true),
        (
            "message M { optional bool time_zone = 1; bool timezone = 2; }",
            "optional bool time_zone", true
        ),
        (
            #"import "v.proto"; message M { int32 a = 1 [(v.r).i = { gt: -1, in: [1, 2] }]; }"#,
            "[(v.r).i = { gt: -1, in: [1, 2] }]", true
        ),
        ("option (a) = [1, 2]; option b = -inf; option (c) = K.V;", "b = -inf;", true),
        ("enum E { N = -1; Z = 0; }", "Z = 0;\n  N = -1;", false),
        (
            "message M { google.protobuf.Empty e = 1; }",
            #"import "google/protobuf/empty.proto";"#, false
        ),
        (#"option java_package = "\303\251";"#, "\"\u{e9}\"", false),
        (
            #"option (confluent.file_meta).tags = ["a", "b"]; "#
                + #"option (confluent.file_meta) = { params: [{ key: "k", value: "v" }] };"#,
            #"{ params { key: "k" value: "v" } tags: "a" tags: "b" }"#, false
        ),
    ])
    func `what others accept is kept`(body: String, part: String, isNew: Bool) throws {
        let schema = try proto3(body)
        try schema.validate()
        #expect(schema.text.contains(part))
        expectEqual(schema.needsLevel4, isNew)
        try expectEqual(Schema(.protobuf, text: "\u{feff}" + schema.text).text, schema.text)
    }

    @Test func `a schema with similar field names can be imported and encoded`() throws {
        let base = try proto3(
            "message V { int32 a_b = 1; int32 ab = 2; int32 a__b = 3; } enum E { Z = 0; }"
        )
        let schema = try proto3(
            #"import "v"; message M { V v = 1; E e = 2; }"#,
            [.init(name: "v", schema: base)]
        )
        try expectEqual(schema.encode(#"{"v":{"a_b":0,"ab":1},"e":"Z"}"#), [0, 10, 2, 16, 1])
        expectEqual(refusal { try base.encode(#"{"aB":1}"#) }?.reason.contains("a__b"), true)
        expectEqual(refusal { try proto3("message M { required int32 a = 1; }") }?.place, "p.M.a")
    }

    @Test func `a wrong option is served, but named and refused as new`() throws {
        let schema = try proto3(#"message M { string a = 1 [(confluent.field_meta).tag = "x"]; }"#)
        expectTrue(schema.text.contains(#"{ tag: "x" }"#))
        expectEqual(schema.warning?.contains("p.M.a"), true)
        expectEqual(refusal { try schema.validate() }?.place, "p.M.a")
    }

    @Test func `Confluent's printer writes a default of bytes without quotes`() throws {
        let schema = try Schema(
            .protobuf,
            text: "message M { optional bytes b = 1 [default = 0]; }"
        )
        expectTrue(schema.text.contains(#"[default = "0"]"#))
    }

    @Test(arguments: [
        ("message M { optional int64 bytes = 1 [default = 0]; }", "[default = 0]"),
        ("message bytes { optional bool default = 1 [default = true]; }", "[default = true]"),
        ("enum bytes { A = 0; } message M { optional .bytes b = 1 [default = A]; }", "= A]"),
        ("message M { optional bytes b = 1 [(o).default = 5]; }", "(o).default = 5]"),
        ("message M { optional bytes bytes = 1 [(o) = { a: 1; }, default = 0]; }", #"= "0""#),
    ])
    func `a name that is also a keyword changes no value`(text: String, part: String) throws {
        expectTrue(try Schema(.protobuf, text: text).text.contains(part))
    }

    @Test(arguments: [
        "enum E { A = 1; }", "enum E { A = 1; } message M { bool a_b = 1; bool ab = 2; }",
    ])
    func `what proto3 forbids is served, but refused as new`(body: String) throws {
        let schema = try proto3(body)
        expectEqual(refusal { try schema.validate() }?.reason.contains("must be zero"), true)
    }

    @Test func `a schema's own option in the package confluent adds no import`() throws {
        let text = """
            package confluent; option (own) = 1;
            extend google.protobuf.FileOptions { optional int32 own = 5000; }
            """
        expectTrue(try !Schema(.protobuf, text: text).text.contains("meta.proto"))
    }

    @Test func `a misspelled option gets a warning`() throws {
        let schema = try proto3("message M { repeated int32 a = 1 [pakced = true]; }")
        expectEqual(schema.warning?.contains("pakced"), true)
        try expectNil(proto3("message M { int32 a = 1 [debug_redact = true, (x) = 1]; }").warning)
    }

    @Test func `tags are listed and changed by Confluent's paths`() throws {
        let schema = try Schema(
            .protobuf,
            text: """
                syntax = "proto3"; package io.confluent; message M {
                string a = 1 [(confluent.field_meta) = { doc: "d", tags: ["X", "Y"] }];
                message N { oneof o { bool b = 1; } } }
                """
        )
        let text = try schema.text(after: [
            .add(.init(.field, path: ".M.N.o.b", tags: ["B"])),
            .add(.init(.field, path: "M.N.b", tags: ["B", "C"])),
            .add(.init(.record, path: "M.N", tags: ["N"])),
            .remove(.init(.field, path: "M.a", tags: ["X"])),
        ])
        expectTrue(text.contains(#"{ doc: "d" tags: "Y" }"#))
        try expectEqual(
            Schema(.protobuf, text: text).taggedEntities(),
            [
                .init(.field, path: "M.a", tags: ["Y"]), .init(.record, path: "M.N", tags: ["N"]),
                .init(.field, path: "M.N.b", tags: ["B", "C"]),
            ]
        )
        for path in ["M", "io.confluent.M.a", "M.N.other.b"] {
            let change = TagChange.add(.init(.field, path: path, tags: ["T"]))
            expectEqual(refusal { try schema.text(after: [change]) }?.kind, .invalidSchema)
        }
        expectTrue(schema.hasTopLevelField("a"))
        expectTrue(!schema.hasTopLevelField("b"))
    }

    @Test func `ignoring extensions keeps Confluent's options`() throws {
        let text = try Schema(
            .protobuf,
            text: """
                extend google.protobuf.FieldOptions { optional bool own = 5000; }
                message M { extensions 9; optional bool a = 1
                [(own) = true, (other) = 1, deprecated = true, (confluent.field_meta).doc = "d"]; }
                """
        ).text(as: .ignoreExtensions)
        expectTrue(text.contains(#"[deprecated = true, (confluent.field_meta) = { doc: "d" }];"#))
        expectTrue(!text.contains("exten"))
    }
}

struct ProtobufExactnessTests {
    private let schema: Schema

    init() throws {
        schema = try proto3(
            """
            import "confluent/type/decimal.proto"; import "google/protobuf/struct.proto";
            message M { float f = 1; double d = 2; map<int32, bool> m = 3; int64 big_n = 4;
            confluent.type.Decimal price = 5; google.protobuf.Value v = 6; M next = 7; }
            """
        )
    }

    @Test(arguments: [
        (#"{"f":16777217}"#, "/f"), (#"{"f":1e-60}"#, "/f"), (#"{"f":1e39}"#, "/f"),
        (#"{"d":"9007199254740993"}"#, "/d"), (#"{"d":"0x10"}"#, "/d"),
        (#"{"v":9007199254740993}"#, "/v"), (#"{"m":{"1":true,"01":false}}"#, "/m/01"),
        (#"{"big_n":9223372036854775808}"#, "/big_n"),
        (#"{"next":{"big_n":1,"bigN":null}}"#, "/next"), (#"{"price":"12.50"}"#, "/price"),
        (#"{"price":{"value":"1250","scale":2}}"#, "/price/value"),
        (#"{"price":{"value":"+125"}}"#, "/price/value"), (#"{"f":1.6777217e7}"#, "/f"),
        (#"{"price":{"value":"1e10"}}"#, "/price/value"),
        (#"{"price":{"value":"1E-3"}}"#, "/price/value"),
    ])
    func `a value that would change is refused with its field`(json: String, place: String) {
        expectEqual(refusal { try schema.encode(json) }?.place, place)
    }

    @Test func `a decimal whose Base64 looks like a number is printed with its sign`() throws {
        let json = try schema.decode([0, 42, 5, 10, 3, 0xd7, 0x6e, 0x74]).json
        try expectEqual(schema.encode(json), [0, 42, 6, 10, 4, 0xff, 0xd7, 0x6e, 0x74])
        let signed = try schema.decode([0, 42, 5, 10, 3, 0xfb, 0x5d, 0xb9]).json
        try expectEqual(schema.encode(signed), [0, 42, 6, 10, 4, 0xff, 0xfb, 0x5d, 0xb9])
    }

    @Test func `fields that the JSON leaves out are counted`() throws {
        try expectEqual(schema.decode([0, 32, 1]).omittedFields, 0)
        try expectEqual(schema.decode([0, 8, 1, 58, 2, 120, 1]).omittedFields, 2)
    }
}
