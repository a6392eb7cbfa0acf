// Lets Python tests drive the Schemas module: one JSON request a line, one JSON response a line.
//
// A SCHEMA is {"type": "AVRO", "text": "...", "references": [{"name": "...", "schema": SCHEMA}]}.
//   {"schema": SCHEMA}                         -> {"text", "normalized", "canonical", "serialized"}
//   {"schema": SCHEMA, "writer": SCHEMA, "policy": "LENIENT" or absent}
//                                              -> {"incompatibilities": [{"rule", "path", "reason"}]}
//   {"schema": SCHEMA, "risksOf": SCHEMA}      -> {"risks": [{"rule", "path", "reason"}]}
//   {"schema": SCHEMA, "validate": true}       -> {}
//   {"schema": SCHEMA, "format": "resolved"}   -> {"text"}
//   {"schema": SCHEMA, "field": NAME}          -> {"hasField": BOOL}
//   {"schema": SCHEMA, "tags": true}           -> {"tags": [ENTITY]}
//   {"schema": SCHEMA, "addTags": [ENTITY], "removeTags": [ENTITY]} -> {"text"}
//   {"schema": SCHEMA, "payload": BASE64}      -> {"json": TEXT, "message": NAME or null}
//   {"schema": SCHEMA, "json": TEXT, "message": NAME or absent} -> {"payload": BASE64}
// An ENTITY is {"kind": "sr_field", "path": "...", "tags": ["..."]}.
// A refusal is {"error": TEXT, "kind": KIND}.
import Bytes
import JSONParsing
import Platform
import Schemas

struct BadRequest: Error {}

func schema(_ json: JSONValue?) throws -> Schema {
    guard let type = SchemaType(rawValue: json?["type"]?.stringValue ?? ""),
        let text = json?["text"]?.stringValue
    else { throw BadRequest() }
    let references = try (json?["references"]?.arrayValue ?? []).map {
        SchemaReference(name: $0["name"]?.stringValue ?? "", schema: try schema($0["schema"]))
    }
    return try Schema(type, text: text, references: references)
}

func list(_ found: [Incompatibility]) -> JSONValue {
    .array(
        found.map {
            .object([
                "rule": .string($0.rule), "path": .string($0.path), "reason": .string($0.reason),
            ])
        }
    )
}

func entities(_ json: JSONValue?) throws -> [TaggedEntity] {
    try (json?.arrayValue ?? []).map {
        guard let kind = TaggedEntity.Kind(rawValue: $0["kind"]?.stringValue ?? ""),
            let path = $0["path"]?.stringValue, let tags = $0["tags"]?.arrayValue
        else { throw BadRequest() }
        return TaggedEntity(kind, path: path, tags: tags.compactMap(\.stringValue))
    }
}

func respondAboutTags(to request: JSONValue, of subject: Schema) throws -> JSONValue? {
    if request["tags"] != nil {
        let found = try subject.taggedEntities().map {
            JSONValue.object([
                "kind": .string($0.kind.rawValue), "path": .string($0.path),
                "tags": .array($0.tags.map { .string($0) }),
            ])
        }
        return .object(["tags": .array(found)])
    }
    guard request["addTags"] != nil || request["removeTags"] != nil else { return nil }
    let changes =
        try entities(request["addTags"]).map(TagChange.add)
        + entities(request["removeTags"]).map(TagChange.remove)
    return .object(["text": .string(try subject.text(after: changes))])
}

func respond(to request: JSONValue) throws -> JSONValue {
    let subject = try schema(request["schema"])
    if let writer = request["writer"] {
        guard let policy = CompatibilityPolicy(rawValue: request["policy"]?.stringValue ?? "STRICT")
        else { throw BadRequest() }
        let found = try subject.incompatibilities(reading: schema(writer), policy: policy)
        return .object(["incompatibilities": list(found)])
    }
    if let writer = request["risksOf"] {
        return .object(["risks": list(try subject.risks(reading: schema(writer)))])
    }
    if request["validate"] != nil {
        try subject.validate()
        return .object([:])
    }
    if let name = request["format"]?.stringValue {
        guard let format = TextFormat(rawValue: name) else { throw BadRequest() }
        return .object(["text": .string(try subject.text(as: format))])
    }
    if let name = request["field"]?.stringValue {
        return .object(["hasField": .bool(subject.hasTopLevelField(name))])
    }
    if let response = try respondAboutTags(to: request, of: subject) { return response }
    if let digits = request["payload"]?.stringValue {
        guard let payload = Base64.standard.decode(Array(digits.utf8)) else { throw BadRequest() }
        let decoded = try subject.decode(payload[...])
        return .object(["json": .string(decoded.json), "message": .optional(decoded.messageName)])
    }
    if let json = request["json"]?.stringValue {
        let name = request["message"]?.stringValue
        let payload = try subject.encode(json: Array(json.utf8), messageName: name)
        return .object(["payload": .string(Base64.standard.encode(payload))])
    }
    return .object([
        "text": .string(subject.text), "normalized": .string(subject.normalizedText),
        "canonical": .string(subject.canonicalForm),
        "serialized": .string(try subject.text(as: .serialized)),
    ])
}

while let line = readLine() {
    do {
        print(try respond(to: JSONReader.parse(line[...])).text)
    } catch let error as SchemaError {
        let kind = "\(error.kind)"
        print(JSONValue.object(["error": .string(error.description), "kind": .string(kind)]).text)
    }
}
