import Schemas
import TestSupport
import Testing

/// Single quotes stand for double ones.
func quoted(_ text: String) -> String { String(text.map { $0 == "'" ? "\"" : $0 }) }

func json(
    _ text: String,
    _ references: KeyValuePairs<String, Schema> = [:]
) throws -> Schema {
    try Schema(
        .json,
        text: quoted(text),
        references: references.map { .init(name: $0.key, schema: $0.value) }
    )
}

let draft4 = "'$schema':'http://json-schema.org/draft-04/schema#'"
let draft2020 = "'$schema':'https://json-schema.org/draft/2020-12/schema'"
let closed = "'additionalProperties':false"

struct JSONSchemaTests {
    @Test func `scenario 78: recursive JSON Schemas are compared`() throws {
        func tree(_ type: String) throws -> Schema {
            try json(
                "{'$ref':'#/definitions/t','definitions':{'t':{'properties':{'n':{'type':'\(type)'},"
                    + "'children':{'items':{'oneOf':[{'type':'null'},{'$ref':'#/definitions/t'}]}}}}}}"
            )
        }
        try expectEqual(tree("number").errors(reading: tree("integer")), [])
        try expectEqual(tree("integer").errors(reading: tree("number")).first, "TYPE_NARROWED /n")
    }

    @Test func `the stored text keeps the order and the digits`() throws {
        let schema = try json("{ 'title': 'T', 'maximum': 18446744073709551615 }")
        expectEqual(schema.text, quoted("{'title':'T','maximum':18446744073709551615}"))
        expectEqual(schema.normalizedText, quoted("{'maximum':18446744073709551615,'title':'T'}"))
        expectEqual(schema.recordName, "T")
        try expectEqual(
            schema.decode(Array(" 18446744073709551615".utf8)[...]).json,
            "18446744073709551615"
        )
        expectEqual(refusal { try schema.encode("18446744073709551616") }?.kind, .invalidData)
    }

    /// A schema, a document that fits, one that does not, and the place of its violation.
    @Test(arguments: [
        ("{'type':'integer'}", "1.0", "1.5", ""),
        ("{'multipleOf':0.01}", "19.99", "19.991", ""),
        ("{\(draft4),'minimum':1,'exclusiveMinimum':true}", "1.1", "1", ""),
        ("{'maxLength':1,'pattern':'^[\\\\u00e0-\\\\u00ff]'}", "'é'", "'e'", ""),
        ("{'enum':[{'a':1,'b':2}]}", "{'b':2.0,'a':1}", "{'a':1}", ""),
        ("{'uniqueItems':true}", "[1,'1']", "[100,1e2]", ""),
        ("{'items':[{}],'additionalItems':false}", "[1]", "[1,2]", "/1"),
        ("{'properties':{'a':{'items':{'required':['b']}}}}", "{'a':[]}", "{'a':[{}]}", "/a/0/b"),
        ("{'patternProperties':{'^x':{}},\(closed)}", "{'x1':1}", "{'y':1}", "/y"),
        ("{'dependencies':{'a':['b']}}", "{'b':1}", "{'a':1}", "/b"),
        ("{'oneOf':[{'minimum':1},{'maximum':2}]}", "3", "2", ""),
        ("{'if':{'const':1},'else':{'not':{'type':'number'}}}", "1", "2", ""),
        ("{'$ref':'#/x/a~1b','type':'null','x':{'a/b':{'type':'string'}}}", "''", "null", ""),
        ("{\(draft2020),'$ref':'#s','minLength':1,'$defs':{'s':{'$anchor':'s'}}}", "'a'", "''", ""),
        (
            "{\(draft2020),'prefixItems':[{}],'contains':{'const':2},'unevaluatedItems':false}",
            "[1,2]", "[1,2,3]", "/2"
        ),
        (
            "{\(draft2020),'anyOf':[{'properties':{'a':{'const':1}}},{}],'unevaluatedProperties':false}",
            "{'a':1}", "{'a':2}", "/a"
        ),
    ])
    func `a document is validated`(
        text: String,
        valid: String,
        invalid: String,
        place: String
    ) throws {
        let schema = try json(text)
        try expectEqual(schema.encode(quoted(valid)), Array(quoted(valid).utf8))
        let error = refusal { try schema.encode(quoted(invalid)) }
        expectTrue(
            error?.kind == .invalidData,
            "\(String(describing: error))"
        )
        expectTrue(
            error?.place == place,
            "\(String(describing: error))"
        )
        try expectEqual(schema.errors(reading: json(text)), [])
    }

    /// A looser schema, a tighter one, and why the tighter one cannot read the other.
    @Test(arguments: [
        ("{'type':['string','null']}", "{'type':'string'}", "TYPE_NARROWED /"),
        ("{'maxLength':2}", "{'maxLength':1}", "MAX_LENGTH_DECREASED /"),
        ("{'minimum':1}", "{'exclusiveMinimum':1}", "MINIMUM_INCREASED /"),
        ("{'multipleOf':0.1}", "{'multipleOf':0.3}", "MULTIPLE_OF_CHANGED /"),
        ("{}", "{'pattern':'^(?!a)'}", "PATTERN_CHANGED /"),
        ("{'enum':[1,2]}", "{'const':1}", "ENUM_ARRAY_NARROWED /"),
        ("{}", "{'properties':{'a':{'type':'string'}}}", "PROPERTY_ADDED_TO_OPEN_CONTENT_MODEL /a"),
        (
            "{'properties':{'a':{'type':'string'}},\(closed)}", "{\(closed)}",
            "PROPERTY_REMOVED_FROM_CLOSED_CONTENT_MODEL /a"
        ),
        ("{}", "{\(closed)}", "ADDITIONAL_PROPERTIES_REMOVED /*"),
        (
            "{'patternProperties':{'^x':{}},\(closed)}", "{'properties':{'x1':{}},\(closed)}",
            "ADDITIONAL_PROPERTIES_REMOVED /*"
        ),
        ("{}", "{'required':['a']}", "REQUIRED_ATTRIBUTE_ADDED /a"),
        ("{}", "{'dependencies':{'a':['b']}}", "REQUIRED_ATTRIBUTE_ADDED /b"),
        (
            "{'items':{'type':'number'}}", "{'items':[{'type':'integer'}],'maxItems':1}",
            "MAX_ITEMS_DECREASED /"
        ),
        ("{'oneOf':[{'type':'null'},{'type':'string'}]}", "{'type':'string'}", "TYPE_CHANGED /"),
        (
            "{'type':['null','string','array']}", "{'anyOf':[{'type':'string'},{'type':'null'}]}",
            "SUM_TYPE_NARROWED /"
        ),
        (
            "{'anyOf':[{'minimum':1},{'maximum':2}]}", "{'oneOf':[{'minimum':1},{'maximum':2}]}",
            "COMBINED_TYPE_CHANGED /"
        ),
        ("{'not':{'type':'integer'}}", "{'not':{'type':'number'}}", "NOT_TYPE_EXTENDED /"),
        (
            "{'if':{'minimum':1},'then':{'maximum':9}}",
            "{'if':{'minimum':1},'then':{'maximum':8}}", "MAXIMUM_DECREASED /"
        ),
        (
            "{\(draft2020),'allOf':[{'properties':{'a':{'type':'null'}}}],'unevaluatedProperties':false}",
            "{\(draft2020),'unevaluatedProperties':false}",
            "PROPERTY_REMOVED_FROM_CLOSED_CONTENT_MODEL /a"
        ),
    ])
    func `constraints may only loosen`(loose: String, tight: String, failure: String) throws {
        try expectEqual(json(loose).errors(reading: json(tight)), [])
        try expectEqual(json(tight).errors(reading: json(loose)).first, failure)
    }

    @Test func `unevaluated items beside another subschema's items can be read`() throws {
        let schema = try json("{\(draft2020),'items':{},'allOf':[{'unevaluatedItems':false}]}")
        try expectEqual(schema.errors(reading: schema), [])
    }

    @Test func `a required property with a default may be added to a closed object`() throws {
        let new = try json(
            "{'properties':{'a':{'type':'string','default':''}},'required':['a'],\(closed)}"
        )
        try expectEqual(new.errors(reading: json("{\(closed)}")), [])
    }

    @Test func `a ref finds the registry's references, and nothing else`() throws {
        func order(_ type: String) throws -> Schema {
            let id = try json("{'definitions':{'id':{'type':'\(type)'}}}")
            let customer = try json(
                "{'properties':{'id':{'$ref':'id.json#/definitions/id'}}}",
                ["id.json": id]
            )
            return try json(
                "{'$id':'https://shop.invalid/order','items':{'$ref':'./customer.json'}}",
                ["customer.json": customer]
            )
        }
        expectEqual(refusal { try order("integer").encode(#"[{"id":"x"}]"#) }?.place, "/0/id")
        try expectEqual(order("integer").errors(reading: order("string")), ["TYPE_CHANGED /*/id"])
        for target in ["https://shop.invalid/a.json", "#/definitions/none", "#none"] {
            expectEqual(refusal { try json("{'$ref':'\(target)'}") }?.place, "$ref \(target)")
        }
    }

    @Test(arguments: [
        ("{'properties':{'a':{'type':'text'}}}", "/properties/a/type"),
        ("{'allOf':[1]}", "/allOf/0"),
        ("{'minLength':-1}", "/minLength"), ("{'multipleOf':0}", "/multipleOf"),
        ("{'pattern':'('}", "/pattern"), ("{'required':true}", "/required"),
    ])
    func `an invalid schema is refused with the place`(text: String, place: String) {
        expectEqual(refusal { try json(text) }?.place, place)
    }

    @Test func `what cannot be checked is neither valid nor invalid`() throws {
        for text in ["{'not':{'pattern':'^(?!a)'}}", "{'not':{'$ref':'#'}}"] {
            expectEqual(refusal { try json(text).encode(#""b""#) }?.kind, .limitExceeded)
        }
        var limits = SchemaLimits.standard
        limits.steps = 5000
        let levels = (0..<40).map {
            "'\($0)':{'allOf':[{'$ref':'#/d/\($0 + 1)'},{'$ref':'#/d/\($0 + 1)'}]},"
        }
        let doubling = try json("{'$ref':'#/d/0','d':{\(levels.joined())'40':{}}}")
        expectEqual(
            refusal { try doubling.encode(json: [0x31], limits: limits) }?.kind,
            .limitExceeded
        )
    }

    @Test func `a chain of refs is followed to the limit of depth and no further`() throws {
        let links = (0..<1000).map { "'\($0)':{'properties':{'a':{'$ref':'#/d/\($0 + 1)'}}}," }
        let chain = try json("{'$ref':'#/d/0','d':{\(links.joined())'1000':{}}}")
        expectEqual(
            refusal { try chain.incompatibilities(reading: chain) }?.reason,
            "the nesting is deeper than 200 levels"
        )
        let deep =
            String(repeating: #"{"a":"#, count: 150) + "1" + String(repeating: "}", count: 150)
        try expectEqual(chain.encode(deep), Array(deep.utf8))
    }
}
