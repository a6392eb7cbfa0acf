import JSONParsing
import SchemaRegistry
import TestSupport
import Testing

struct `The parameters of reads` {
    private let registry = TestRegistry()

    init() {
        registry.register("a", avro("x"), #""metadata":{"properties":{"app":"1","team":"t"}}"#)
        registry.register("a", avro("x", "y"), #""metadata":{"properties":{"app":"2","team":"t"}}"#)
        registry.register("b", #"["R"]"#, #""references":[{"name":"R","subject":"a","version":1}]"#)
    }

    @Test(arguments: [
        "/subjects?limit=many", "/subjects?offset=-1", "/subjects?deleted=yes",
        "/schemas/ids/1?format=xml", "/schemas/ids/1?referenceFormat=full",
        "/schemas?resourceType=topic", "/subjects/a/metadata?key=app",
    ])
    func `a value that cannot be honoured is refused`(path: String) {
        expectEqual(registry.code("GET \(path)"), 400)
    }

    @Test func `an id names its subject and the highest id on request`() {
        expectNil(registry.ask("GET /schemas/ids/1")["subject"])
        let asked = registry.ask("GET /schemas/ids/1?subject=a&fetchMaxId=true")
        expectTrue(asked["subject"]?.stringValue == "a" && asked["maxId"]?.integerValue == 3)
    }

    @Test func `references are written out on request, also for a registration`() {
        let resolved = "[\(avro("x"))]"
        expectEqual(registry.served("/schemas/ids/3?format=resolved"), resolved)
        expectEqual(registry.served("/schemas/ids/3?format=serialized"), #"["R"]"#)
        let same = body(#"["R"]"#, #""references":[{"name":"R","subject":"a","version":1}]"#)
        let added = registry.ask("POST /subjects/c/versions?format=resolved", same)
        expectEqual(added["schema"]?.stringValue, resolved)
        expectEqual(registry.served("/subjects/c/versions/1"), #"["R"]"#)
    }

    @Test func `deleted versions are listed on request`() {
        registry.ask("DELETE /subjects/b")
        registry.ask("DELETE /subjects/a/versions/1")
        expectEqual(registry.ask("GET /subjects/a/versions/1/referencedby").text, "[]")
        expectEqual(
            registry.ask("GET /subjects/a/versions/1/referencedby?deleted=true").text,
            "[3]"
        )
        expectEqual(registry.ask("GET /subjects/a/versions?deletedAsNegative=true").text, "[-1,2]")
        expectEqual(registry.ask("GET /subjects/a/versions?deleted=true&limit=0").text, "[1,2]")
    }

    @Test func `the newest version with the properties is found`() {
        func found(_ query: String) -> String? {
            let response = registry.ask("GET /subjects/a/metadata?\(query)")
            return (response["version"] ?? response["error_code"])?.text
        }
        expectEqual(found("key=team&value=t"), "2")
        expectEqual(found("key=team&key=app&value=t&value=1"), "1")
        expectEqual(found("key=app&value=3"), "40403")
    }

    @Test func `schemas are found by their rules and tags`() {
        let tagged =
            #"{"type":"record","name":"T","fields":[{"name":"n","type":"int","confluent:tags":["PII"]}]}"#
        let rules =
            #""ruleSet":{"domainRules":[{"name":"r","kind":"CONDITION","mode":"WRITE","type":"CEL"}]}"#
        expectEqual(registry.register("t", tagged, rules), 4)
        expectEqual(
            registry.ask("GET /schemas?ruleType=CEL").arrayValue?.map { $0["id"]?.text },
            ["4"]
        )
        expectEqual(
            registry.ask("GET /schemas/ids/4?findTags=X&findTags=PII")["schemaTags"]?.text,
            #"[{"schemaEntity":{"entityPath":"T.n","entityType":"sr_field"},"tags":["PII"]}]"#
        )
        expectNil(registry.ask("GET /subjects/t/versions/1?findTags=X")["schemaTags"])
    }

    @Test func `a list that is too large fails, and is not cut`() {
        // A member that is not known counts four times.
        let value = #","schema":"\"int\"","padding":"\#(String(repeating: "x", count: 1 << 20))"}"#
        registry.append((1...9).map { record(schemaKey("z", $0), #"{"id":9"# + value) })
        let error = registry.ask("GET /schemas?subjectPrefix=z")
        expectTrue(error["error_code"]?.integerValue == 42209)
        expectContains(error.text, "limit=8")
        expectEqual(registry.ask("GET /schemas?subjectPrefix=z&limit=8").arrayValue?.count, 8)
    }
}
