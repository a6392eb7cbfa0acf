import Schemas
import TestSupport
import Testing

struct JSONSchemaReferenceTests {
    /// Two lists whose items get their type from the resource through which they are reached.
    private func lists(second type: String) throws -> Schema {
        let list = try json(
            "{\(draft2020),'items':{'$dynamicRef':'#item'},'$defs':{'i':{'$dynamicAnchor':'item'}}}"
        )
        func typed(_ name: String, _ type: String) -> String {
            "'\(name)':{'$id':'\(name)','$ref':'list','$defs':{'i':{'$dynamicAnchor':'item','type':'\(type)'}}}"
        }
        return try json(
            "{\(draft2020),'properties':{\(typed("a", "string")),\(typed("b", type))}}",
            ["list": list]
        )
    }

    @Test func `a dynamic reference depends on the way to it`() throws {
        let (numbers, integers) = (try lists(second: "number"), try lists(second: "integer"))
        expectNil(refusal { try numbers.encode(#"{"a":["x"],"b":[1]}"#) })
        expectEqual(refusal { try numbers.encode(#"{"a":[1]}"#) }?.place, "/a/0")
        expectEqual(refusal { try numbers.encode(#"{"b":["x"]}"#) }?.place, "/b/0")
        try expectEqual(numbers.errors(reading: integers), [])
        try expectEqual(integers.errors(reading: numbers), ["TYPE_NARROWED /b/*"])
    }

    @Test func `a recursive reference leads to the outermost recursive anchor`() throws {
        let draft = "'$schema':'https://json-schema.org/draft/2019-09/schema'"
        let tree = try json("{\(draft),'$recursiveAnchor':true,'items':{'$recursiveRef':'#'}}")
        let short = try json(
            "{\(draft),'$recursiveAnchor':true,'$ref':'tree','maxItems':1}",
            ["tree": tree]
        )
        let both = try json(
            "{\(draft),'properties':{'any':{'$ref':'tree'},'short':{'$ref':'short'}}}",
            ["short": short]
        )
        expectNil(refusal { try both.encode(#"{"any":[[1,2]],"short":[[1]]}"#) })
        expectEqual(refusal { try both.encode(#"{"short":[[1,2]]}"#) }?.place, "/short/0")
    }

    @Test func `a schema with too many dynamic scopes is served, and gives no verdict`() throws {
        let levels = (0..<20).flatMap { level in
            ["a", "b"].map {
                "'\($0)\(level)':{'$id':'\($0)\(level)','$dynamicAnchor':'n\(level)','items':{'$dynamicRef':"
                    + "'#n\(level)'},'anyOf':[{'$ref':'a\(level + 1)'},{'$ref':'b\(level + 1)'}]},"
            }
        }
        var limits = SchemaLimits.standard
        limits.subschemas = 1000
        let text =
            "{\(draft2020),'$ref':'a0','$defs':{\(levels.joined())'a':{'$id':'a20'},'b':{'$id':'b20'}}}"
        let schema = try Schema(.json, text: quoted(text), limits: limits)
        expectEqual(refusal { try schema.validate() }?.kind, .limitExceeded)
        expectEqual(refusal { try schema.encode("1") }?.kind, .limitExceeded)
        expectEqual(refusal { try schema.errors(reading: json("{}")) }?.kind, .limitExceeded)
    }

    @Test func `only a value that reaches a meta-schema cannot be checked`() throws {
        func form(_ uri: String) throws -> Schema {
            try json("{'properties':{'s':{'$ref':'\(uri)'}}}")
        }
        let schema = try form("http://json-schema.org/draft-07/schema#")
        expectNil(refusal { try schema.encode(#"{"t":1}"#) })
        expectEqual(refusal { try schema.encode(#"{"s":{}}"#) }?.kind, .limitExceeded)
        try expectEqual(form("https://json-schema.org/draft-07/schema").errors(reading: schema), [])
        try expectEqual(json("{}").errors(reading: schema), [])
        let newer = try form("https://json-schema.org/draft/2020-12/schema")
        try expectEqual(newer.errors(reading: schema), ["META_SCHEMA_ADDED /s"])
        expectEqual(refusal { try form("https://json-schema.org/other") }?.kind, .invalidSchema)
    }

    @Test(arguments: [
        "{'type':'null','title':'a\\':{','type':'number','minimum':2}",
        "{'minimum':2}},\n",
        "{'$ref':'#/$defs/n','definitions':{'n':{'minimum':2}}}",
        "{'$schema':'http://json-schema.org/schema#','minimum':1,'exclusiveMinimum':true}",
        "{'minimum':2,'definitions':{'a':{'$ref':'gone'},'b':{'type':'text'},'c':1}}",
    ])
    func `what Confluent's parser tolerates is read`(text: String) throws {
        for schema in [try json(text), try Schema(.json, text: json(text).text)] {
            expectNil(refusal { try schema.encode("2") })
            expectEqual(refusal { try schema.encode("1") }?.kind, .invalidData)
        }
    }

    @Test(arguments: [
        "{'minimum':2},'maximum':3}",
        "{'$ref':'#/definitions/a','definitions':{'a':{'$ref':'gone'}}}",
        "{'$ref':'#/definitions/a','definitions':{'a':1}}",
        "{'$ref':'#/definitions/a/not','definitions':{'a':{'not':{'items':{'type':'text'}}}}}",
        "{\(draft2020),'$defs':{'a':{'type':'text'}}}",
    ])
    func `no keyword is dropped in silence`(text: String) {
        expectEqual(refusal { try json(text) }?.kind, .invalidSchema)
    }
}
