import JSONParsing
import SchemaRegistry
import Schemas
import TestSupport
import Testing

struct `What the previous release stored and accepted` {
    private static let protobuf = #""schemaType":"PROTOBUF""#
    /// The descriptor of `message M { string a = 1 [debug_redact = true]; }`.
    private static let redacted = "IhMKAU0SDgoBYRgBIAEoCUIDgAEBYgZwcm90bzM="

    private static func inline(_ more: String = "") -> String {
        #"syntax = "proto3"; message O { map<string, string> m = 1; message I {} \#(more) }"#
    }

    /// As Java's serializer sends the same.
    private static let writtenOut = """
        syntax = "proto3";
        message O {
          repeated MEntry m = 1;
          message MEntry { option map_entry = true; string key = 1; string value = 2; }
          message I {}
        }
        """

    @Test func `a former form is replaced only if it is the latest version`() {
        let registry = TestRegistry()
        registry.register("old", Self.inline(), Self.protobuf)
        registry.register("old", Self.inline("int32 z = 2;"), Self.protobuf)
        registry.register("latest", Self.inline(), Self.protobuf)
        expectEqual(registry.register("old", Self.writtenOut, Self.protobuf), 1)
        expectEqual(registry.ask("GET /subjects/old/versions").text, "[1,2]")
        expectEqual(registry.register("latest", Self.writtenOut, Self.protobuf), 3)
    }

    @Test(arguments: ["IMPORT", "READONLY"])
    func `a former form stays if its replacement is refused`(mode: String) {
        let registry = TestRegistry()
        registry.register("a", Self.inline(), Self.protobuf)
        registry.ask("PUT /mode/a?force=true", #"{"mode":"\#(mode)"}"#)
        expectEqual(registry.register("a", Self.writtenOut, Self.protobuf), 1)
    }

    @Test func `a descriptor is stored without newer options until feature level 4`() {
        let registry = TestRegistry()
        registry.allowsLevel4 = false
        for _ in 1...2 { expectEqual(registry.register("a", Self.redacted, Self.protobuf), 1) }
        expectEqual(registry.served("/schemas/ids/1")?.contains("string a = 1;"), true)
        // Release 0.3.0 refused the option in a text.
        let text = #"syntax = "proto3"; message M { string a = 1 [debug_redact = true]; }"#
        expectEqual(registry.code("POST /subjects/b/versions", body(text, Self.protobuf)), 42205)
        registry.allowsLevel4 = true
        expectEqual(registry.register("a", Self.redacted, Self.protobuf), 2)
        expectEqual(registry.served("/schemas/ids/2")?.contains("debug_redact"), true)
    }

    @Test func `a record without a GUID has that of the release, and Confluent's`() throws {
        let (string, metadata) = (#""string""#, #""metadata":{"properties":{"o":"x"}}"#)
        let new = TestRegistry().ask("POST /subjects/a/versions", body(string, metadata))
        let guids = [
            "df89a8a8-8916-9471-740c-3ad9ff57df1f", try unwrap(new["guid"]?.stringValue),
        ]
        let registry = TestRegistry([
            record(schemaKey("a-value", 1), body(string, #""id":1,\#(metadata)"#))
        ])
        expectEqual(registry.ask("GET /schemas/ids/1")["guid"]?.stringValue, guids[0])
        expectEqual(registry.core.takeAdmissionChanges().reduce(0) { $0 + $1.count }, 3)
        registry.ask("DELETE /subjects/a-value/versions/1")
        for guid in guids {
            expectEqual(registry.compacted.served("/schemas/guids/\(guid)"), string)
        }
        registry.ask("DELETE /subjects/a-value/versions/1?permanent=true")
        for guid in guids { expectEqual(registry.served("/schemas/guids/\(guid)"), "40403") }
    }

    @Test(arguments: ["{}", #"{"Schema":"\"int\""}"#, #"{"schema":"","version":0,"ruleSet":null}"#])
    func `a body that asks for nothing gets no id`(json: String) {
        let registry = TestRegistry()
        registry.register("a", avro())
        expectEqual(registry.code("POST /subjects/a/versions", json), 42201)
    }
}
