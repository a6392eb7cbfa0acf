import JSONParsing
import SchemaRegistry
import Security
import TestSupport
import Testing

/// It cannot read what `avro()` writes.
private let strict = #"{"type":"record","name":"R","fields":[{"name":"y","type":"int"}]}"#

struct `Configs of the registry` {
    private let registry = TestRegistry()

    private func level(_ scope: String) -> String? {
        registry.ask("GET /config/\(scope)?defaultToGlobal=true")["compatibilityLevel"]?.stringValue
    }

    @Test(arguments: ["/config", "/config/a"])
    func `empty and null members ask for nothing, and remove what was set`(path: String) {
        let terraform = #"{"compatibility":"FULL","compatibilityGroup":"","alias":""}"#
        expectEqual(registry.ask("PUT \(path)", terraform).text, #"{"compatibility":"FULL"}"#)
        let more = #"{"compatibilityGroup":"major","validateFields":false}"#
        expectEqual(registry.ask("PUT \(path)", more)["compatibility"]?.stringValue, "FULL")
        registry.ask("PUT \(path)", #"{"compatibilityGroup":null}"#)
        expectEqual(
            registry.compacted.ask("GET \(path)").text,
            #"{"compatibilityLevel":"FULL","validateFields":false}"#
        )
    }

    @Test(arguments: [
        (#"{"compatibilty":"FULL"}"#, 42203), (#"{"compatibilityPolicy":"LAX"}"#, 42203),
        (#"{"normalize":1}"#, 42203), (#"{"defaultMetadata":{"properties":[]}}"#, 42201),
        (#"{"overrideRuleSet":{"domainRules":[{"name":"r"}]}}"#, 42210),
        (#"{"alias":":.c:"}"#, 42208),
    ])
    func `a member that would have no effect is refused`(json: String, code: Int64) {
        expectEqual(registry.code("PUT /config/a", json), code)
        #expect(registry.log.isEmpty)
    }

    @Test func `a subject inherits from its context, and that from all contexts`() {
        registry.ask("PUT /config/:.__GLOBAL:", #"{"compatibility":"FULL"}"#)
        expectEqual(level("a"), "FULL")
        expectEqual(level(":.c:a"), "FULL")
        registry.ask("PUT /config", #"{"compatibility":"NONE","compatibilityGroup":"major"}"#)
        expectEqual(level("a"), "NONE")
        expectEqual(level(":.c:a"), "FULL")
        registry.ask("PUT /config/:.c:", #"{"compatibility":"FORWARD"}"#)
        expectEqual(level("a"), "NONE")
        expectEqual(level(":.c:a"), "FORWARD")
        registry.ask("PUT /config/a", #"{"normalize":true}"#)
        expectEqual(
            registry.ask("GET /config/a").text,
            #"{"compatibilityLevel":"NONE","normalize":true}"#
        )
    }

    @Test func `a version is compared with those of its group, also in an adopted log`() {
        let key = #"{"keytype":"CONFIG","subject":"a","magic":0}"#
        registry.append([record(key, #"{"subject":"a","compatibilityGroup":"major"}"#)])
        func major(_ value: Int) -> String { #""metadata":{"properties":{"major":"\#(value)"}}"# }
        registry.register("a", avro(), major(1))
        expectEqual(registry.code("POST /subjects/a/versions", body(strict, major(1))), 409)
        // It would inherit the group.
        let test = registry.ask("POST /compatibility/subjects/a/versions", body(strict))
        expectEqual(test["is_compatible"]?.boolValue, false)
        expectEqual(registry.register("a", strict, major(2)), 2)
    }

    @Test func `reserved fields stay reserved and unused`() {
        registry.ask("PUT /config", #"{"validateFields":true,"compatibility":"NONE"}"#)
        let reserved = #""metadata":{"properties":{"confluent:reserved":"y, z"}}"#
        expectEqual(registry.register("a", avro("x"), reserved), 1)
        expectEqual(registry.code("POST /subjects/a/versions", body(avro("z"))), 409)
        expectEqual(registry.code("POST /subjects/a/versions", #"{"metadata":{}}"#), 409)
        expectEqual(registry.register("a", avro("w")), 2)
        let dollars = body(#"{"properties":{"$$id":{}}}"#, #""schemaType":"JSON""#)
        expectEqual(registry.code("POST /subjects/b/versions", dollars), 42201)
    }

    @Test func `only a new schema is validated`() {
        let wrong =
            #"{"type":"record","name":"R","fields":[{"name":"x","type":"int","default":""}]}"#
        expectEqual(registry.code("POST /subjects/a/versions", body(wrong)), 42201)
        let test = registry.ask("POST /compatibility/subjects/a/versions?verbose=true", body(wrong))
        expectEqual(test["is_compatible"]?.boolValue, false)
        registry.ask("PUT /config", #"{"validateNewSchemas":false}"#)
        expectEqual(registry.register("a", wrong), 1)
        registry.ask("DELETE /config")
        expectEqual(registry.register("a", wrong), 1)
        expectEqual(registry.register("a", wrong, #""metadata":{"sensitive":["x"]}"#), 2)
    }

    @Test func `the lenient policy lets an open JSON Schema gain a property`() {
        let type = #""schemaType":"JSON""#
        let wider = #"{"type":"object","properties":{"x":{"type":"string"}}}"#
        registry.register("a", #"{"type":"object"}"#, type)
        expectEqual(registry.code("POST /subjects/a/versions", body(wider, type)), 409)
        registry.ask("PUT /config/a", #"{"compatibilityPolicy":"lenient"}"#)
        expectEqual(registry.register("a", wider, type), 2)
    }

    @Test func `an alias is no way to a subject that the caller may not use`() {
        registry.register("secret", avro())
        registry.access = RegistryAccess { $0.name == "open" }
        expectEqual(registry.code("PUT /config/open", #"{"alias":"secret"}"#), 40301)
        registry.access = RegistryAccess { $0.name == "open" || $0.operation == .describe }
        expectNil(registry.code("PUT /config/open", #"{"alias":"secret"}"#))
        expectEqual(registry.code("POST /subjects/open/versions", body(avro("x"))), 40301)
        expectEqual(registry.code("DELETE /subjects/open"), 40301)
    }

    @Test func `what an older node would ignore waits for feature level 4`() {
        registry.allowsLevel4 = false
        func code(_ json: String) -> Int64? { registry.code("PUT /config/a", json) }
        expectNil(code(#"{"compatibilityGroup":"","validateFields":false,"normalize":true}"#))
        for json in [#"{"alias":"b"}"#, #"{"validateFields":true}"#, #"{"defaultRuleSet":{}}"#] {
            expectEqual(code(json), 42205)
        }
    }
}

struct `Modes of the registry` {
    private let registry = TestRegistry()

    private func mode(_ scope: String) -> String? {
        registry.ask("GET /mode/\(scope)?defaultToGlobal=true")["mode"]?.stringValue
    }

    @Test func `a context is imported into while others have subjects`() {
        registry.register("a", avro())
        registry.register(":.full:a", avro())
        let importing = #"{"mode":"IMPORT"}"#
        expectNil(registry.code("PUT /mode/:.c:", importing))
        expectEqual(registry.register(":.c:a", avro("x"), #""id":1"#), 1)
        expectEqual(mode("a"), "READWRITE")
        expectEqual(registry.code("PUT /mode/:.full:", importing), 42205)
        expectNil(registry.code("PUT /mode/:.full:?force=true", importing))
    }

    @Test func `a recursive deletion removes the modes in one context`() {
        for scope in [":.c:a", ":.c:b", ":.d:a", "a"] {
            registry.ask("PUT /mode/\(scope)", #"{"mode":"READONLY"}"#)
        }
        expectEqual(registry.code("DELETE /mode/:.c:"), 40401)
        expectNil(registry.code("DELETE /mode/:.c:?recursive=true"))
        expectEqual(
            [":.c:a", ":.c:b", ":.d:a", "a"].map(mode),
            ["READWRITE", "READWRITE", "READONLY", "READONLY"]
        )
        registry.ask("PUT /mode/a", #"{"mode":null}"#)
        expectEqual(registry.code("GET /mode/a"), 40409)
    }

    @Test func `FORWARD is for all contexts, and takes only schemas with an id`() {
        expectEqual(registry.code("PUT /mode", #"{"mode":"FORWARD"}"#), 42204)
        registry.ask("PUT /mode/:.__GLOBAL:", #"{"mode":"FORWARD"}"#)
        expectEqual(registry.code("POST /subjects/a/versions", body(avro())), 42205)
        expectEqual(registry.register("a", avro(), #""id":5"#), 5)
    }
}

struct `The audit details of a change` {
    @Test func `they have a config's members, but not the values of metadata`() throws {
        let json = #"{"alias":"b","defaultMetadata":{"properties":{"password":"secret"}}}"#
        let decision = try TestRegistry().decide("PUT /config/a", json)
        let details = decision.auditDetails(of: RegistryRequest("PUT", ["config", "a"]))
        expectEqual(details, [#"alias="b""#, "defaultMetadata=set"])
    }
}
