import Schemas
import TestSupport
import Testing

struct ProtobufRiskTests {
    private func schema(_ body: String, syntax: String = "proto3") throws -> Schema {
        try Schema(.protobuf, text: "syntax = \"\(syntax)\"; message M { \(body) }")
    }

    /// The writer's fields, the reader's, and the incompatibilities.
    @Test(
        arguments: [
            (
                "oneof o { bool a = 1; bool b = 2; }", "oneof p { bool a = 1; }",
                ["ONEOF_FIELD_REMOVED /M/b"]
            ),
            ("oneof o { bool a = 1; bool b = 2; }", "bool a = 1;", ["ONEOF_FIELD_REMOVED /M/b"]),
            ("oneof o { bool a = 1; }", "oneof o { bool b = 2; }", ["ONEOF_FIELD_REMOVED /M/a"]),
            ("oneof o { bool a = 1; bool b = 2; }", "", []),
            ("oneof o { bool a = 1; bool b = 2; }", "oneof o { bool a = 1; } bool b = 2;", []),
            (
                "oneof o { bool a = 1; bool b = 2; }",
                "oneof o { bool a = 1; } oneof p { bool b = 2; }", []
            ),
            (
                "oneof o { bool a = 1; } oneof p { bool b = 2; }",
                "oneof q { bool a = 1; bool b = 2; }",
                ["FIELD_MOVED_TO_EXISTING_ONEOF /M/b"]
            ),
        ] as [(String, String, [String])]
    )
    func `the members of a oneof count by number`(
        old: String,
        new: String,
        errors: [String]
    ) throws {
        try expectEqual(schema(new).errors(reading: schema(old)), errors)
    }

    @Test func `an imported message may move to another package`() throws {
        func user(_ package: String, _ type: String) throws -> Schema {
            let file = try Schema(
                .protobuf,
                text:
                    "syntax = \"proto3\"; package \(package); message A { message B { \(type) v = 1; } }"
            )
            return try Schema(
                .protobuf,
                text: "syntax = \"proto3\"; import \"f\"; message M { \(package).A.B b = 1; }",
                references: [SchemaReference(name: "f", schema: file)]
            )
        }
        let old = try user("x.v1", "int32")
        try expectEqual(user("y", "int64").errors(reading: old), [])
        try expectEqual(
            user("y", "float").errors(reading: old),
            [
                "FIELD_SCALAR_KIND_CHANGED /x.v1.A.B/v"
            ]
        )
    }

    @Test func `a required field may become optional unless it is a number`() throws {
        func errors(_ type: String) throws -> [String] {
            try schema("optional \(type) a = 1;", syntax: "proto2")
                .errors(reading: schema("required \(type) a = 1;", syntax: "proto2"))
        }
        try expectEqual(errors("string"), [])
        try expectEqual(errors("int32"), ["FIELD_NUMERIC_LABEL_CHANGED /M/a"])
    }

    @Test(
        arguments: [
            (
                "int32 a = 1; uint32 b = 2; string c = 3;",
                "int64 a = 1; int64 b = 2; repeated bytes d = 3;", []
            ),
            ("enum E { Z = 0; O = 1; } E a = 1;", "bool a = 1;", []),
            ("enum E { Z = 0; } E a = 1;", "enum E { ZERO = 0; O = 1; } E a = 1;", []),
            ("int64 a = 1;", "int32 a = 1;", ["NUMBER_RANGE_NARROWED /M/a"]),
            ("int32 a = 1;", "uint64 a = 1;", ["NUMBER_RANGE_NARROWED /M/a"]),
            ("fixed64 a = 1;", "sfixed64 a = 1;", ["NUMBER_RANGE_NARROWED /M/a"]),
            (
                "map<string, bytes> a = 1;", "map<string, string> a = 1;",
                ["BYTES_READ_AS_STRING /M/a/value"]
            ),
            ("repeated int32 a = 1;", "int32 a = 1;", ["REPEATED_FIELD_READ_AS_SINGLE /M/a"]),
            (
                "string a = 1; string b = 2;", "string b = 1; string a = 2;",
                ["FIELD_NUMBER_CHANGED /M/b", "FIELD_NUMBER_CHANGED /M/a"]
            ),
            ("int32 a = 1;", "enum E { Z = 0; } E a = 1;", ["ENUM_VALUE_MISSING /M/a"]),
            (
                "enum E { Z = 0; A = 1; B = 2; } E a = 1;", "enum E { Z = 0; B = 3; } E a = 1;",
                ["ENUM_VALUE_MISSING /M/a", "ENUM_VALUE_NUMBER_CHANGED /M/a"]
            ),
        ] as [(String, String, [String])]
    )
    func `a compatible change that may alter values is a risk`(
        old: String,
        new: String,
        risks: [String]
    ) throws {
        let (writer, reader) = (try schema(old), try schema(new))
        try expectEqual(reader.errors(reading: writer), [])
        try expectEqual(reader.risks(reading: writer).map { "\($0.rule) \($0.path)" }, risks)
        try expectEqual(writer.risks(reading: schema(old)), [])
    }
}
