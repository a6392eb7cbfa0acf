import FuzzDriver
import Schemas

enum SchemaSeeds {
    static func all() -> [FuzzProgram.Seed] {
        [
            seed(
                "avro-record",
                .avro,
                #"""
                {"type":"record","name":"a.R","aliases":["Q"],"fields":[{"name":"n","type":["null","R"],\#
                "default":null},{"name":"m","type":{"type":"map","values":{"type":"array","items":"double"}}},\#
                {"name":"d","type":{"type":"bytes","logicalType":"decimal","precision":9,"scale":2}},\#
                {"name":"s","type":"string","aliases":["t"],"default":"x"}]}
                """#,
                #"{"type":"record","name":"a.Q","fields":[{"name":"t","type":["bytes","long"]}]}"#,
                #"{"n":{"m":{},"d":-1.28},"m":{"k":[1e-7,"NaN"]},"d":12.5}"#
            ),
            seed(
                "avro-times",
                .avro,
                #"""
                {"type":"map","values":["null",{"type":"int","logicalType":"date"},{"type":"long",\#
                "logicalType":"timestamp-millis"},{"type":"array","items":{"type":"int",\#
                "logicalType":"time-millis"}},"D"]}
                """#,
                #"{"type":"fixed","name":"D","size":12,"logicalType":"duration"}"#,
                #"{"a":{"int":2932896},"b":{"long":1},"c":{"array":[5]},"d":{"D":"abcdefghijkl"},"e":null}"#
            ),
            seed(
                "avro-reference",
                .avro,
                #"{"type":"array","items":["E","float","int","boolean",{"type":"fixed","name":"F","size":2}]}"#,
                #"{"type":"enum","name":"E","symbols":["A","B"],"default":"A"}"#,
                #"["B",{"float":0.1},{"int":-70000},true,{"F":"\u0000\u00e9"}]"#
            ),
            seed(
                "avro-as-written",
                .avro,
                #"""
                /* c */{"type":"record","name":"a.R","doc":"x","doc":"y","fields":[{"name":"u","type":"U",\#
                "confluent:tags":["t"]},{"name":"v","type":{"type":"fixed","name":"U","size":16,\#
                "logicalType":"uuid"}},{"name":"f","type":"float","default":"NaN"},{"name":"b","type":\#
                {"type":"bytes","logicalType":"big-decimal"}},{"name":"d","type":{"type":"fixed","name":"D",\#
                "size":20,"logicalType":"decimal","precision":45,"scale":3}}]} // c
                """#,
                #"{"type":"fixed","name":"a.D","size":20,"logicalType":"decimal","precision":45,"scale":3}"#,
                #"""
                {"u":"00010203-0405-0607-0809-0a0b0c0d0e0f","v":{"hex":"30313233343536373839616263646566"},\#
                "b":-1.50e-3,"d":-1e41}
                """#
            ),
            seed(
                "avro-empty-items",
                .avro,
                #"{"type":"array","items":"null"}"#,
                #""long""#,
                "[null,null]"
            ),
            seed(
                "json-object",
                .json,
                #"""
                {"type":"object","properties":{"a":{"$ref":"other#/definitions/n"},"b":{"oneOf":[{"type":\#
                "null"},{"$ref":"#"}]}},"patternProperties":{"^x":{"enum":[1,"a",{}]}},"required":["a"],\#
                "additionalProperties":false,"dependencies":{"b":["a"]},"not":{"maxProperties":0}}
                """#,
                #"{"definitions":{"n":{"minimum":-1.5,"exclusiveMaximum":1e3,"multipleOf":0.25}}}"#,
                #"{"a":2.75,"b":{"a":0},"x1":{}}"#
            ),
            seed(
                "json-dynamic",
                .json,
                #"""
                {"$schema":"/2020-12/","$ref":"other","$defs":{"t":{"$dynamicAnchor":"t","type":"string"}},\#
                "properties":{"m":{"$ref":"http://json-schema.org/schema"},"a.b":{"oneOf":[{"type":["null",\#
                "object"],"properties":{"p":{"confluent:tags":["PII"]}}},{"const":1,"const":2}]}}}}
                """#,
                #"""
                {"$schema":"/2020-12/","items":{"$dynamicRef":"#t"},"contains":{"$ref":"#/$defs/t"},\#
                "definitions":{"t":{"$dynamicAnchor":"t"}}}
                """#,
                #"["a"]"#
            ),
            seed(
                "json-array",
                .json,
                #"""
                {"$schema":"/2020-12/","$id":"s://h/a/b","prefixItems":[{"$ref":"../c#k"}],"contains":\#
                {"const":2},"maxContains":2,"unevaluatedItems":{"if":{"type":"object"},"then":{"allOf":\#
                [{"properties":{"p":true}}],"unevaluatedProperties":false}},"uniqueItems":true,\#
                "$defs":{"c":{"$id":"/c","$anchor":"k","pattern":"^\\u0061+","maxLength":3}}}
                """#,
                #"{"items":[{"type":"string"}],"additionalItems":{"anyOf":[{"type":"integer"},false]}}"#,
                #"["aa",2,{"p":1}]"#
            ),
            seed(
                "protobuf-well-known",
                .protobuf,
                #"""
                syntax = "proto3"; package google.protobuf; import "other"; \#
                import "google/protobuf/any.proto"; import "google/protobuf/struct.proto"; \#
                import "google/protobuf/timestamp.proto"; import "google/protobuf/duration.proto"; \#
                import "google/protobuf/field_mask.proto"; message M { map<sint32, Value> m = 1; \#
                repeated Any a = 2; oneof o { Timestamp t = 3; E e = 4; } Duration d = 5; \#
                FieldMask f = 6; optional bytes b = 7 [(confluent.field_meta) = { tags: "x" }]; }
                """#,
                #"syntax = "proto3"; enum E { Z = 0; } message N { repeated float f = 1; E e = 2; }"#,
                #"""
                {"m":{"-1":[{"k":null},1.5]},"a":[{"@type":"/N","f":["NaN",0.1],"e":3}],\#
                "t":"2024-02-29T01:02:03.004Z","d":"-1.5s","f":"aB,c","b":"AA=="}
                """#
            ),
            seed(
                "protobuf-as-written",
                .protobuf,
                #"""
                syntax = "proto3"; import "none.proto"; option (none.list) = [1, { a: -2 }]; \#
                message M { repeated mEntry m = 1; message mEntry { option map_entry = true; \#
                string key = 1; N value = 2; } map<int32, bool> inline = 2; message N { float f = 1; } \#
                optional bool a_b = 3 [debug_redact = true]; \#
                bool ab = 4 [(confluent.field_meta).tags = ["x", "y"]]; }
                """#,
                #"syntax = "proto3"; message M { map<int32, M> m = 1; message A {} message B {} }"#,
                #"{"m":{"k":{"f":0.1}},"inline":{"1":true},"aB":false}"#
            ),
            seed(
                "protobuf-proto2",
                .protobuf,
                #"""
                message M { reserved 9 to 11; required sfixed64 n = 1 [default = -1]; message I {} \#
                repeated group G = 2 { optional M m = 3; } extensions 100 to max; } \#
                extend M { optional string s = 100; } service S { rpc F(M) returns (stream M); }
                """#,
                // The descriptor of `message M { repeated int32 n = 1; }`.
                "Ig4KAU0SCQoBbhgBIAMoBQ==",
                #"{"n":"5","g":[{"m":{"n":1}},{}],"[s]":"x"}"#
            ),
        ]
    }

    /// The payload is the document's encoding.
    private static func seed(
        _ name: String,
        _ type: SchemaType,
        _ text: String,
        _ other: String,
        _ json: String
    ) -> FuzzProgram.Seed {
        do {
            let reference = SchemaReference(name: "other", schema: try Schema(type, text: other))
            let schema = try Schema(type, text: text, references: [reference])
            let parts =
                [text, other, json].map { Array($0.utf8) } + [
                    try schema.encode(json: Array(json.utf8))
                ]
            let kind = UInt8(SchemaType.allCases.firstIndex(of: type) ?? 0)
            return (name, [kind] + parts.joined(separator: [0xff]))
        } catch {
            finding("the seed \(name) is refused: \(error)")
        }
    }
}
