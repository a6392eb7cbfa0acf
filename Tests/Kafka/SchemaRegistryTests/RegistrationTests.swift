import JSONParsing
import SchemaRegistry
import TestSupport
import Testing

private func rules(_ listed: String...) -> String {
    #"{"domainRules":[\#(listed.joined(separator: ","))]}"#
}

private func rule(_ name: String, _ more: String = #""type":"CEL""#) -> String {
    #"{"name":"\#(name)",\#(more)}"#
}

private func ruleNames(_ version: ExactJSON) -> [String]? {
    version["ruleSet"]?["domainRules"]?.arrayValue?.compactMap { $0["name"]?.stringValue }
}

struct `Metadata and rules` {
    private let registry = TestRegistry()

    @discardableResult
    private func post(_ json: String) -> ExactJSON {
        registry.ask("POST /subjects/a/versions", json)
    }

    @Test(arguments: [
        rules(rule("r", #""type":"CEL","kind":"CONDITON""#)), rules(rule("r"), rule("r")),
        rules(rule("r", #""type":"CEL","mode":"UPGRADE""#)), rules(rule("r", #""expr":"true""#)),
        rules(rule("r", #""type":"CEL","mode":"WRITE","onFailure":"ERROR,NONE""#)),
        rules(rule("r", #""type":"ENCRYPT","tag":["PII"]"#)), rules(rule("1st")), rules("7"),
        rules(rule("r", #""type":"CEL","doc":"\#(String(repeating: "x", count: 128 << 10))""#)),
        #"{"migrationRules":[\#(rule("r"))]}"#, #"{"domainRule":[]}"#, "[]",
    ])
    func `a malformed rule is refused`(ruleSet: String) {
        expectEqual(
            post(body(avro(), #""ruleSet":\#(ruleSet)"#))["error_code"]?.integerValue,
            42210
        )
        #expect(registry.log.isEmpty)
    }

    @Test func `a stored malformed rule is neither passed on nor dropped`() {
        let mistyped = #""ruleSet":\#(rules(rule("r", #""type":"ENCRYPT","kind":"TRANSFROM""#)))"#
        registry.append([record(schemaKey("a", 1), body(avro(), #""id":1,\#(mistyped)"#))])
        expectEqual(registry.register("a", avro()), 1)
        expectEqual(registry.register("a", avro(), mistyped), 1)
        let message = post(body(avro("x")))["message"]?.stringValue ?? ""
        expectContains(message, "TRANSFROM")
        expectContains(message, "version 1")
        post(#"{"ruleSet":\#(rules(rule("r", #""type":"ENCRYPT""#)))}"#)
        let third = post(body(avro("x")))
        expectEqual(third["version"]?.integerValue, 3)
        expectEqual(ruleNames(third), ["r"])
    }

    @Test func `the GUID is Confluent's, and spelling makes no other schema`() {
        let metadata = #"{"sensitive":["b"],"properties":{"b":2,"a":"1"},"tags":{"f":["B","A"]}}"#
        let more = #""type":"ENCRYPT","tags":["PII"],"params":{"k":"v"},"disabled":true"#
        let first = post(
            body(#""int""#, #""metadata":\#(metadata),"ruleSet":\#(rules(rule("r", more)))"#)
        )
        expectEqual(first["guid"]?.stringValue, "86269ba0-507d-2342-5a97-eb79b12ccbc3")
        let served =
            #""metadata":\#(first["metadata"]?.text ?? ""),"ruleSet":\#(first["ruleSet"]?.text ?? "")"#
        expectTrue(served.contains(#""kind":"TRANSFORM","mode":"WRITEREAD""#))
        expectEqual(registry.register("b", #""int""#, served), 1)
    }

    @Test func `defaults come under a version's own, and overrides over them`() {
        post(body(avro()))
        registry.ask(
            "PUT /config/a",
            #"""
            {"defaultMetadata":{"properties":{"a":"default","b":"default"}},
             "overrideMetadata":{"properties":{"c":"override"}},
             "defaultRuleSet":\#(rules(rule("own"), rule("first"))),
             "overrideRuleSet":\#(rules(rule("last")))}
            """#
        )
        let own =
            #""metadata":{"properties":{"b":"own","c":"own"}},"ruleSet":\#(rules(rule("own")))"#
        let second = post(body(avro(), own))
        expectEqual(
            second["metadata"]?["properties"]?.text,
            #"{"a":"default","b":"own","c":"override"}"#
        )
        expectEqual(ruleNames(second), ["first", "own", "last"])
        expectEqual(registry.register("a", avro(), own), 2)
        expectEqual(registry.register("a", avro()), 2)
    }

    @Test func `a schema without rules gets the id that has none`() {
        post(body(avro()))
        let second = post(#"{"ruleSet":\#(rules(rule("r")))}"#)
        expectTrue(second["id"]?.integerValue == 2 && second["schema"]?.stringValue == avro())
        expectEqual(registry.register("a", avro()), 1)
        expectEqual(registry.code("POST /subjects/b/versions", #"{"metadata":{}}"#), 42201)
    }

    @Test(arguments: ["ENCRYPT", "ENCRYPT_PAYLOAD"])
    func `a request that leaves out rules or tags still gets the version that encrypts`(
        type: String
    ) {
        let ruleSet = #""ruleSet":\#(rules(rule("r", #""type":"\#(type)""#)))"#
        post(body(avro()))
        post(body(avro(), ruleSet))
        expectEqual(registry.register("a", avro()), 2)
        post(#"{"metadata":{"tags":{"R.x":["PII"]}}}"#)
        for more in ["", ruleSet] {
            expectEqual(registry.register("a", avro(), more), 3)
            expectEqual(registry.ask("POST /subjects/a", body(avro(), more))["id"]?.integerValue, 3)
        }
    }

    @Test func `version -1 makes an earlier schema the latest, and numbers it`() {
        func number(_ version: ExactJSON) -> String? {
            version["metadata"]?["properties"]?["confluent:version"]?.stringValue
        }
        post(body(avro()))
        post(body(avro("x")))
        let again = body(avro(), #""version":-1"#)
        expectEqual(number(post(again)), "3")
        expectEqual(post(again)["version"]?.integerValue, 3)
        expectEqual(number(post(body(avro("y")))), "4")
        expectEqual(post(body(avro("y")))["version"]?.integerValue, 4)
        expectEqual(post(body(avro(), #""version":9"#))["error_code"]?.integerValue, 42201)
        let second = body(avro("x"), #""metadata":{"properties":{"confluent:version":"2"}}"#)
        expectEqual(registry.ask("POST /subjects/a", second)["version"]?.integerValue, 2)
    }

    @Test func `tags are added, propagated and removed`() {
        func tags(_ member: String, _ field: String = "x") -> String {
            #""\#(member)":[{"schemaEntity":{"entityPath":"R.\#(field)","entityType":"sr_field"},"tags":["PII"]}]"#
        }
        func isTagged(_ version: ExactJSON) -> Bool? {
            version["schema"]?.stringValue?.contains(#""confluent:tags":["PII"]"#)
        }
        let missing = body(avro("x"), tags("schemaTagsToAdd", "y"))
        expectEqual(registry.code("POST /subjects/a/versions", missing), 42201)
        let ruleSet = #""ruleSet":\#(rules(rule("old"), rule("kept")))"#
        expectEqual(isTagged(post(body(avro("x"), tags("schemaTagsToAdd") + "," + ruleSet))), true)
        expectEqual(isTagged(post(body(avro("x", "y"), #""propagateSchemaTags":true"#))), true)
        let change = #"""
            {"newVersion":3,\#(tags("tagsToRemove")),"rulesToRemove":["old"],
             "rulesToMerge":\#(rules(rule("new")))}
            """#
        for _ in 1...2 {
            let third = registry.ask("POST /subjects/a/versions/2/tags", change)
            expectEqual(third["version"]?.integerValue, 3)
            expectEqual(isTagged(third), false)
            expectEqual(ruleNames(third), ["kept", "new"])
        }
    }

    @Test func `an import keeps its GUID and its rules, and a GUID names one schema`() {
        let guid = "00000000-0000-0000-0000-000000000001"
        registry.ask("PUT /mode", #"{"mode":"IMPORT"}"#)
        post(body(avro(), #""id":5,"guid":"\#(guid)","ruleSet":{"later":1}"#))
        expectEqual(registry.ask("GET /schemas/guids/\(guid)")["ruleSet"]?.text, #"{"later":1}"#)
        let other = body(avro("x"), #""id":6,"guid":"\#(guid)""#)
        expectEqual(registry.code("POST /subjects/a/versions", other), 42205)
    }
}

struct `References of a registration` {
    private let registry = TestRegistry()

    private func order(_ first: String, _ second: String) -> String {
        #"{"type":"record","name":"O","fields":[{"name":"a","type":\#(first)},{"name":"b","type":\#(second)}]}"#
    }

    private let typeA = avro("x", name: "A")
    private let typeB = avro("y", name: "B")
    private let references =
        #""references":[{"name":"A","subject":"a","version":1},{"name":"B","subject":"b","version":-1}]"#

    @Test func `a schema with its references written out finds the version that has them`() {
        registry.register("a", typeA)
        registry.register("b", typeB)
        expectEqual(registry.register("o", order(#""A""#, #""B""#), references), 3)
        let whole = order(typeA, typeB)
        for node in [registry, registry.compacted] {
            expectEqual(node.ask("POST /subjects/o", body(whole))["id"]?.integerValue, 3)
            expectEqual(node.register("o", whole), 3)
            expectEqual(node.ask("GET /subjects/o/versions").text, "[1]")
        }
        expectEqual(
            registry.code("POST /subjects/o", body(order(typeA, avro("z", name: "B")))),
            40403
        )
        expectEqual(registry.register("o", order(typeA, #""B""#), references), 3)
        expectEqual(registry.register("other", whole), 4)

        // Release 0.3.0 made a second version of it, whose id is in records.
        registry.append([record(schemaKey("o", 2), body(whole, #""id":4"#))])
        expectEqual(registry.register("o", whole), 4)
        expectEqual(registry.register("o", order(#""A""#, #""B""#), references), 3)
    }

    @Test func `a reference is in its schema's context, and a GUID names one meaning`() {
        let guids = [("c", typeA), ("d", typeA), ("e", avro("z", name: "A"))].map {
            context,
            first in
            registry.register(":.\(context):a", first)
            registry.register(":.\(context):b", typeB)
            let sent = body(order(#""A""#, #""B""#), references)
            let version = registry.ask("POST /subjects/:.\(context):o/versions", sent)
            expectEqual(version["id"]?.integerValue, 3)
            return version["guid"]?.stringValue
        }
        expectTrue(guids[0] == guids[1] && guids[0] != guids[2])
    }
}
