import Schemas
import TestSupport
import Testing

private func color(_ more: String = "") -> String {
    #"{"type":"enum","name":"Color"\#(more),"symbols":["RED"]}"#
}

private func pair(_ first: String, _ second: String) -> String {
    avroRecord(#"{"name":"a","type":\#(first)},{"name":"b","type":\#(second)}"#)
}

struct AvroReadingTests {
    @Test(arguments: [
        ("\u{feff}/* \" */ {\"type\": // \"\n\"int\"} // end", #""int""#),
        (#"{"type":"int","x":"/*\"//"}"#, #"{"type":"int","x":"/*\"//"}"#),
        (#"{"type":"int","x":1,"y":2.50,"x":3}"#, #"{"type":"int","x":3,"y":2.50}"#),
        (pair(#""Color""#, color()), pair(color(), #""Color""#)),
        (pair(color(), color(#","doc":"again""#)), pair(color(), #""Color""#)),
    ])
    func `what Java reads is stored plainly`(text: String, stored: String) throws {
        try expectEqual(avro(text).text, stored)
    }

    @Test(arguments: [
        (#"/*/ "int""#, "a comment does not end"),
        ("/*\n*/ {\"type\": int}", "invalid JSON at line 2"),
        (pair(color(), color(#","x":1"#)), "at /b: Color is defined twice"),
    ])
    func `what Java refuses is refused`(text: String, message: String) {
        expectEqual(refusal { try avro(text) }?.description.hasPrefix(message), true)
    }

    @Test(arguments: [80, 1000])
    func `a chain of forward references is refused if it cannot be stored`(length: Int) {
        let chain = (0..<length).map {
            avroRecord(#"{"name":"f","type":"R\#(($0 + 1) % length)"}"#, name: "R\($0)")
        }
        let error = refusal { try avro("[\(chain.joined(separator: ","))]") }
        expectEqual(error?.reason.contains("deeper than 200 levels"), true)
    }

    @Test func `references written out are the schema of a generated class`() throws {
        let fields = #"{"name":"w","type":{"type":"double","doc":"kg"},"default":1e-4}"#
        let load = try avro(avroRecord(fields, name: "n.Load"))
        let generated = pair(
            #"{"type":"record","name":"Load","namespace":"n","fields":[{"name":"w","type":"double","default":1.0E-4}]}"#,
            #""n.Load""#
        )
        let form = try avro(generated).resolvedCanonicalForm()
        for text in [pair(#""n.Load""#, #""n.Load""#), generated] {
            let schema = try avro(text, ["n.Load": load])
            expectEqual(schema.text, pair(#""n.Load""#, #""n.Load""#))
            try expectEqual(schema.text(as: .resolved), generated)
            try expectEqual(schema.resolvedCanonicalForm(), form)
        }
        let javaString = try avro(#"{"type":"string","avro.java.string":"String"}"#)
        expectTrue(
            try javaString.resolvedCanonicalForm() != avro(#""string""#).resolvedCanonicalForm()
        )
    }

    @Test(arguments: [
        (#""string""#, "null", false), (#""int""#, "1.0", false), (#""int""#, "3000000000", false),
        (#""double""#, #""NaN""#, true), (#""float""#, #""1.5""#, true),
        (#""double""#, #""x""#, false), (#"["null","double"]"#, #""NaN""#, false),
        (#"["null","string"]"#, #""a""#, true), (color(), #""BLUE""#, true),
        (avroRecord(#"{"name":"n","type":"int"}"#, name: "I"), "{}", false),
        (avroRecord(#"{"name":"n","type":"int"}"#, name: "I"), #"{"n":1,"m":2}"#, true),
    ])
    func `a new schema's defaults are checked as in Java`(
        type: String,
        value: String,
        isValid: Bool
    ) throws {
        let schema = try avro(avroRecord(#"{"name":"f","type":\#(type),"default":\#(value)}"#))
        expectEqual(refusal { try schema.validate() }?.place, (isValid ? nil : "/f"))
    }

    @Test func `tags are added and removed by path`() throws {
        let inner = avroRecord(#"{"name":"ssn","type":"string"}"#, name: "m.Person")
        let plain = try avro(avroRecord(#"{"name":"p","type":["null",\#(inner)]}"#, name: "n.R"))
        let entities = [
            TaggedEntity(.record, path: "n.R", tags: ["A", "B"]),
            TaggedEntity(.field, path: "m.Person.ssn", tags: ["PII"]),
        ]
        let tagged = try avro(plain.text(after: entities.map { .add($0) }))
        try expectEqual(tagged.taggedEntities(), entities)
        try expectEqual(tagged.text(after: entities.map { .remove($0) }), plain.text)
        let short = TaggedEntity(.field, path: "Person.ssn", tags: ["PII"])
        try expectEqual(tagged.text(after: [.add(short)]), tagged.text)
        for path in ["n.R.q", "x.Person.ssn", "p", ""] {
            let change = TagChange.add(TaggedEntity(.field, path: path, tags: ["A"]))
            expectEqual(refusal { try plain.text(after: [change]) }?.kind, .invalidSchema)
        }
        let user = try avro(#"["n.R"]"#, ["n.R": tagged])
        try expectEqual(user.taggedEntities(), entities)
        expectEqual(refusal { try user.text(after: [.remove(entities[0])]) }?.kind, .invalidSchema)
        expectTrue(plain.hasTopLevelField("p"))
        expectTrue(!plain.hasTopLevelField("ssn"))
    }
}
