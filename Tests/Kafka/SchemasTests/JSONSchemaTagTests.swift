import Schemas
import TestSupport
import Testing

struct JSONSchemaTagTests {
    private static let tag = "'confluent:tags':['PII']"
    private static let tagged = "'properties':{'p':{\(tag)}}"

    @Test(
        arguments: [
            ("{'type':'object',\(tag)}", .record, "object"),
            ("{'properties':{'a':{'type':['null','object'],\(tag)}}}", .field, "object.a"),
            (
                "{'properties':{'a':{},'a.b':{'items':{\(tagged)}}}}", .field,
                "object.a.b.array.object.p"
            ),
            ("{'type':['object','null'],\(tagged)}", .field, "anyof.1.object.p"),
            (
                "{'oneOf':[{'type':'string'},{\(tagged)},{'type':'null'}]}", .field,
                "oneof.1.object.p"
            ),
            ("{'anyOf':[{\(tagged)},{'properties':{'o':{}}}]}", .field, "anyof.1.object.p"),
            ("{'allOf':[{'type':'object'}],\(tagged)}", .field, "object.p"),
            (
                "{'type':'object','if':{},'else':{\(tagged)}}", .field,
                "allof.0.conditional.else.object.p"
            ),
            ("{'not':{'type':'object',\(tag)}}", .record, "not.object"),
            ("{'definitions':{'D':{\(tagged)}}}", .field, "object.definitions.D.object.p"),
            ("{'properties':{'$defs':{\(tagged)}}}", .field, "object.$defs.object.p"),
        ] as [(String, TaggedEntity.Kind, String)]
    )
    func `an entity's tags are listed, removed and added by its path`(
        text: String,
        kind: TaggedEntity.Kind,
        path: String
    ) throws {
        let (schema, entity) = (try json(text), TaggedEntity(kind, path: path, tags: ["PII"]))
        try expectEqual(schema.taggedEntities(), [entity])
        let plain = try Schema(.json, text: schema.text(after: [.remove(entity)]))
        expectTrue(!plain.text.contains("confluent:tags"))
        try expectEqual(plain.text(after: [.add(entity), .add(entity)]), schema.text)
    }

    @Test(arguments: [
        "", "object", "object.q", "object.p.object", "oneof.1.object.p", "array.object.p",
    ])
    func `a path that names no field is refused`(path: String) throws {
        let schema = try json("{'oneOf':[{}],\(Self.tagged)}")
        let change = TagChange.add(TaggedEntity(.field, path: path, tags: ["X"]))
        expectEqual(refusal { try schema.text(after: [change]) }?.kind, .invalidSchema)
    }

    @Test func `mistyped tags are refused only in a new schema`() throws {
        let schema = try json("{'properties':{'p':{'confluent:tags':'PII'}}}")
        expectEqual(refusal { try schema.validate() }?.place, "confluent:tags")
        try json("{'$ref':'old',\(Self.tag)}", ["old": schema]).validate()
    }

    @Test func `only the document's own properties are top-level fields`() throws {
        let schema = try json("{'properties':{'a':{\(Self.tagged)}}}")
        expectEqual(["a", "p", "properties"].map(schema.hasTopLevelField), [true, false, false])
    }
}
