import Schemas
import TestSupport
import Testing

private let text = "{'type':'string'}"

private func names(_ found: [Incompatibility]) -> [String] { found.map { "\($0.rule) \($0.path)" } }

private func variant(_ kind: Int) -> String {
    "{'type':'object','required':['k'],'properties':{'k':{'const':\(kind)}}}"
}

struct JSONSchemaPolicyTests {
    /// The writer, the reader, and the strict policy's reason.
    @Test(arguments: [
        ("{}", "{'properties':{'a':\(text)}}", "PROPERTY_ADDED_TO_OPEN_CONTENT_MODEL /a"),
        (
            "{'properties':{'a':\(text)},\(closed)}", "{\(closed)}",
            "PROPERTY_REMOVED_FROM_CLOSED_CONTENT_MODEL /a"
        ),
        ("{'additionalProperties':\(text)}", "{\(closed)}", "ADDITIONAL_PROPERTIES_REMOVED /*"),
        ("{}", "{'additionalProperties':\(text)}", "TYPE_NARROWED /*"),
        (
            "{'oneOf':[{'type':'null'},{'type':'object'}]}",
            "{'oneOf':[{'type':'null'},{'type':'object','properties':{'a':\(text)}}]}",
            "PROPERTY_ADDED_TO_OPEN_CONTENT_MODEL /a"
        ),
        ("{}", "{\(draft2020),'unevaluatedProperties':false}", "ADDITIONAL_PROPERTIES_REMOVED /*"),
    ])
    func `the lenient policy lets properties come and go, as a risk`(
        old: String,
        new: String,
        failure: String
    ) throws {
        let (writer, reader) = (try json(old), try json(new))
        try expectEqual(reader.errors(reading: writer), [failure])
        try expectEqual(reader.incompatibilities(reading: writer, policy: .lenient), [])
        try expectEqual(names(reader.risks(reading: writer)), [failure])
    }

    @Test(arguments: [
        ("{}", "{'properties':{'a':\(text)},'required':['a']}", "REQUIRED_ATTRIBUTE_ADDED /a"),
        (
            "{'additionalProperties':\(text)}", "{'properties':{'a':{'type':'null'}}}",
            "TYPE_CHANGED /a"
        ),
        (
            "{'additionalProperties':\(text)}", "{'additionalProperties':{'type':'null'}}",
            "TYPE_CHANGED /*"
        ),
        ("{}", "{'items':[\(text)]}", "TYPE_NARROWED /0"),
        (
            "{'oneOf':[{'properties':{'a':\(text)}}]}",
            "{'oneOf':[{'properties':{'a':{'type':'null'}}}]}",
            "TYPE_CHANGED /a"
        ),
        (
            "{'anyOf':[{'properties':{'a':\(text)}},{'properties':{'b':\(text)}}]}",
            "{'anyOf':[{'properties':{'a':\(text)}}]}", "PROPERTY_ADDED_TO_OPEN_CONTENT_MODEL /a"
        ),
        (text, "{'type':'number','connect.type':'bytes'}", "TYPE_CHANGED /"),
        (
            "{'type':'string','connect.type':'bytes'}", "{'type':'number','connect.type':'bytes'}",
            "TYPE_CHANGED /"
        ),
    ])
    func `the lenient policy refuses other changes`(
        old: String,
        new: String,
        failure: String
    ) throws {
        let found = try json(new).incompatibilities(reading: json(old), policy: .lenient)
        expectEqual(names(found), [failure])
        expectTrue(try !names(json(new).risks(reading: json(old))).contains(failure))
    }

    /// The writer, the reader, the risk, and a document that shows it.
    @Test(arguments: [
        (
            "{\(closed)}", "{'properties':{'a':{'default':1}},'required':['a']}",
            "REQUIRED_ATTRIBUTE_WITH_DEFAULT_ADDED /a", "{}"
        ),
        (
            "{'oneOf':[{'type':'integer'}]}", "{'oneOf':[{'type':'integer'},{'type':'number'}]}",
            "ONE_OF_MAY_OVERLAP /", "1"
        ),
        (
            "{'oneOf':[{'maximum':1},{'minimum':5}]}", "{'oneOf':[{'maximum':6},{'minimum':5}]}",
            "ONE_OF_MAY_OVERLAP /", "5"
        ),
        (
            "{'properties':{'a':{}},\(closed)}",
            "{\(draft2020),'anyOf':[{},{'properties':{'a':\(text)}}],'unevaluatedProperties':false}",
            "EVALUATED_UNDER_CONDITION /a", "{'a':1}"
        ),
    ])
    func `a compatible change that may refuse a document is a risk`(
        old: String,
        new: String,
        risk: String,
        document: String
    ) throws {
        let (writer, reader) = (try json(old), try json(new))
        try expectEqual(reader.errors(reading: writer), [])
        try expectEqual(names(reader.risks(reading: writer)), [risk])
        expectNil(refusal { try writer.encode(quoted(document)) })
        expectEqual(refusal { try reader.encode(quoted(document)) }?.kind, .invalidData)
        try expectEqual(reader.risks(reading: json(new)), [])
    }

    @Test(arguments: [
        (text, "{'oneOf':[{'type':'null'},\(text)]}"),
        ("{'oneOf':[\(variant(1))]}", "{'oneOf':[\(variant(2)),\(variant(1))]}"),
        ("{'oneOf':[{'const':1},\(text)]}", "{'oneOf':[{'const':1},\(text),{'enum':[2,3]}]}"),
    ])
    func `a branch that cannot overlap is no risk`(old: String, new: String) throws {
        try expectEqual(json(new).errors(reading: json(old)), [])
        try expectEqual(json(new).risks(reading: json(old)), [])
    }

    @Test func `properties that are alike share a subschema`() throws {
        let properties = (0..<1000).map { "'p\($0)':{'type':'string','description':'\($0)'}" }
        var limits = SchemaLimits.standard
        limits.subschemas = 10
        let wide =
            "{'properties':{\(properties.joined(separator: ",")),'n':{'type':'string','maxLength':1}}}"
        let schema = try Schema(.json, text: quoted(wide), limits: limits)
        expectEqual(refusal { try schema.encode(#"{"p7":"ab","p999":1}"#) }?.place, "/p999")
        expectEqual(refusal { try schema.encode(#"{"n":"ab"}"#) }?.place, "/n")
    }
}
