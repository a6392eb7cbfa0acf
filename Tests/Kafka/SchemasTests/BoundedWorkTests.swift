import TestSupport
import Testing

@testable import Schemas

struct BoundedWorkTests {
    private static func list(_ item: String) -> String {
        "[\(repeatElement(item, count: 200).joined(separator: ","))]"
    }

    @Test func `spellings of one property name do not share a hash`() {
        #expect(PropertyName("K").hashValue != PropertyName("\u{212a}").hashValue)
    }

    @Test func `a long run of combining marks is refused where strings are compared`() throws {
        let most = "a" + String(repeating: "\u{301}\u{316}", count: 50)
        let (allowed, refused) = ("\"\(most)\(most)\"", "\"\(most)\u{301}\"")
        expectEqual(refusal { try Schema(.avro, text: refused) }?.kind, .limitExceeded)
        expectEqual(refusal { try Schema(.json, text: "{\(refused):1}") }?.kind, .limitExceeded)
        let avro = try Schema(.avro, text: #""string""#)
        try expectEqual(avro.decode(avro.encode(allowed)[...]).json, allowed)
        expectEqual(refusal { try avro.encode(refused) }?.kind, .limitExceeded)
        let named = [SchemaReference(name: refused, schema: avro)]
        expectEqual(
            refusal { try Schema(.avro, text: #""int""#, references: named) }?.kind,
            .limitExceeded
        )
        let protobuf = try Schema(.protobuf, text: #"syntax = "proto3"; message M {}"#)
        expectEqual(refusal { try protobuf.encode("{\(refused):1}") }?.kind, .limitExceeded)
        try expectEqual(Schema(.json, text: "{}").decode(Array(refused.utf8)[...]).json, refused)
    }

    @Test func `an Any names its type by bytes`() throws {
        let schema = try Schema(
            .protobuf,
            text: #"syntax = "proto3"; import "google/protobuf/any.proto"; "#
                + "message K { google.protobuf.Any a = 1; }"
        )
        let payload: [UInt8] = [0, 0x0a, 6, 0x0a, 4] + Array("/\u{212a}".utf8)
        expectTrue(try schema.decode(payload[...]).json.hasSuffix(#","value":""}}"#))
    }

    @Test(arguments: [
        (#"{"prefixItems":\#(list("true"))}"#, #"{"allOf":\#(list("{}"))}"#),
        (
            #"{"unevaluatedItems":false}"#,
            #"{"$defs":{"t":{"prefixItems":\#(list("true"))}},"#
                + #""allOf":\#(list(##"{"$ref":"#/$defs/t","items":true}"##))}"#
        ),
        (
            #"{"unevaluatedProperties":false,"allOf":\#(list("{}"))}"#,
            #"{"allOf":\#(list(#"{"additionalProperties":true}"#))}"#
        ),
    ])
    func `work for each part of a writer counts as steps`(reader: String, writer: String) throws {
        func schema(_ text: String) throws -> Schema {
            let draft = #"{"$schema":"https://json-schema.org/draft/2020-12/schema","#
            return try Schema(.json, text: draft + text.dropFirst())
        }
        let (read, written) = (try schema(reader), try schema(writer))
        var limits = SchemaLimits.standard
        limits.steps = 20_000
        let error = refusal { try read.incompatibilities(reading: written, limits: limits) }
        expectEqual(error?.reason, "the work takes more than 20000 steps")
    }
}
