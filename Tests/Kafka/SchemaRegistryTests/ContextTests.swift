import JSONParsing
import SchemaRegistry
import Schemas
import Security
import TestSupport
import Testing

extension TestRegistry {
    /// The schema's text, or the error's code.
    func served(_ path: String) -> String? {
        let response = ask("GET \(path)")
        return response["schema"]?.stringValue ?? response["error_code"]?.text
    }
}

struct `Contexts of the registry` {
    private let registry = TestRegistry()
    private let price = avro("cents")
    private let heat = avro("degrees")

    init() {
        registry.register("prices-value", price)
        registry.register(":.plant:heat-value", heat)
    }

    @Test(arguments: [
        ("/schemas/ids/1", "price"), ("/schemas/ids/1?subject=:.plant:heat-value", "heat"),
        ("/schemas/ids/1?subject=:.plant:", "heat"), ("/schemas/ids/1?subject=heat-value", "heat"),
        ("/schemas/ids/1?subject=other", "price"),
        ("/schemas/ids/1?subject=:.:heat-value", "price"),
        ("/schemas/ids/1?subject=:.plant:other", "40403"),
        ("/schemas/ids/1?subject=:.no:", "40403"),
        ("/contexts/.plant/schemas/ids/1", "heat"), ("/contexts/plant/schemas/ids/1", "heat"),
        ("/contexts/:.plant:/schemas/ids/1?subject=heat-value", "heat"),
        ("/contexts/./schemas/ids/1", "price"), ("/contexts/.no/schemas/ids/1", "40403"),
        ("/contexts/.plant/subjects/heat-value/versions/1", "heat"),
        ("/contexts/.plant/subjects/prices-value/versions/1", "40401"),
        ("/contexts/.plant/subjects/:.:prices-value/versions/1", "price"),
        ("/subjects/heat-value/versions/latest", "heat"),
        ("/subjects/:.:heat-value/versions/1", "40401"),
        ("/subjects/:.::.plant:heat-value/versions/1", "42208"),
        ("/subjects/:.__GLOBAL:a/versions/1", "42208"), ("/contexts/a:b/subjects", "42208"),
    ])
    func `a request gets its own context's schema or an error`(path: String, expected: String) {
        for node in [registry, registry.compacted] {
            expectEqual(
                node.served(path),
                ["price": price, "heat": heat][expected, default: expected]
            )
        }
    }

    @Test func `a subject that several contexts have is not guessed`() {
        expectEqual(registry.register(":.farm:heat-value", avro("other")), 1)
        expectEqual(registry.served("/schemas/ids/1?subject=heat-value"), "42201")
        expectEqual(registry.served("/subjects/heat-value/versions/1"), "40401")
        expectEqual(registry.code("POST /subjects/heat-value", body(heat)), 40401)
    }

    @Test func `only an id that its subject has is served from an old state`() throws {
        expectTrue(
            try !registry.decide("GET /schemas/ids/1?subject=prices-value").needsCurrentState
        )
        expectTrue(try !registry.decide("GET /contexts/.plant/schemas/ids/1").needsCurrentState)
        expectTrue(try registry.decide("GET /schemas/ids/1?subject=new-value").needsCurrentState)
    }

    @Test func `lists cover the contexts that their prefix names`() {
        expectEqual(registry.ask("GET /contexts").text, #"[".",".plant"]"#)
        expectEqual(registry.ask("GET /contexts?contextPrefix=.p").text, #"[".plant"]"#)
        expectEqual(registry.ask("GET /subjects").text, #"[":.plant:heat-value","prices-value"]"#)
        for path in [
            "/contexts/.plant/subjects", "/subjects?subjectPrefix=:*:h",
            "/subjects?subjectPrefix=:.pl",
        ] {
            expectEqual(registry.ask("GET \(path)").text, #"[":.plant:heat-value"]"#)
        }
        expectEqual(registry.ask("GET /contexts/./subjects").text, #"["prices-value"]"#)
        expectEqual(registry.ask("GET /schemas").arrayValue?.count, 1)
        expectEqual(registry.ask("GET /schemas?subjectPrefix=:*:").arrayValue?.count, 2)
    }

    @Test func `a schema has one GUID, and an id in each context`() throws {
        expectEqual(registry.register(":.plant:prices-value", price), 2)
        let guid = try unwrap(registry.ask("GET /schemas/ids/1")["guid"]?.stringValue)
        expectEqual(
            registry.ask("GET /schemas/guids/\(guid)/ids").text,
            #"[{"context":".","id":1},{"context":".plant","id":2}]"#
        )
    }

    @Test func `a reference is in its schema's context, and says so where that matters`() throws {
        func referring(to subject: String) -> String {
            #""references":[{"name":"R","subject":"\#(subject)","version":1}]"#
        }
        func written(_ path: String) -> String? {
            registry.ask("GET \(path)")["references"]?.arrayValue?.first?["subject"]?.stringValue
        }
        expectNil(registry.register(":.plant:a", #"["R"]"#, referring(to: "prices-value")))
        expectEqual(registry.register(":.plant:a", #"["R"]"#, referring(to: "heat-value")), 2)
        expectEqual(registry.register(":.plant:b", #"["R"]"#, referring(to: ":.:prices-value")), 3)
        expectEqual(registry.code("DELETE /subjects/prices-value"), 42206)
        let path = "/schemas/ids/2?subject=:.plant:a"
        expectEqual(written(path), "heat-value")
        expectEqual(written(path + "&referenceFormat=qualified"), ":.plant:heat-value")
        registry.register("heat-value", price)
        expectEqual(written(path), ":.plant:heat-value")
        expectEqual(written("/contexts/.plant/schemas/ids/2"), "heat-value")
    }

    @Test func `a context that is deleted and compacted gives out no id again`() {
        let key = #"{"keytype":"CONTEXT","tenant":"default","context":".plant","magic":0}"#
        expectTrue(registry.log.contains(record(key, #"{"tenant":"default","context":".plant"}"#)))
        registry.ask("DELETE /subjects/:.plant:heat-value")
        expectEqual(registry.code("DELETE /contexts/.plant"), 42211)
        registry.ask("DELETE /subjects/:.plant:heat-value?permanent=true")
        expectNil(registry.code("DELETE /contexts/.plant"))
        let compacted = registry.compacted
        expectEqual(compacted.ask("GET /contexts").text, #"["."]"#)
        expectEqual(compacted.register(":.plant:heat-value", price), 2)
        expectEqual(compacted.register(":.new:a", price), 1)
    }

    @Test func `after a loss every context skips, also one that was lost`() throws {
        expectEqual(registry.register(":.plant:b", price), 2)
        registry.losses.incarnation = 1
        let skip = try unwrap(registry.core.skip(after: registry.losses))
        // Release 0.3.0 reads this key, and its id.
        let key = #"{"keytype":"NOOP","subject":"__chronik_highest_id","magic":0}"#
        expectEqual(skip, record(key, #"{"id":100002,"floor":100002,"incarnation":1}"#))
        expectEqual(registry.register(":.plant:c", avro("c")), 100_003)
        registry.ask("DELETE /subjects/prices-value")
        registry.ask("DELETE /subjects/prices-value?permanent=true")
        let old = TestRegistry([record(key, #"{"id":100002,"incarnation":1}"#)])
        for node in [registry.compacted, old] {
            expectEqual(node.register(":.lost:a", price), 100_003)
            expectEqual(node.register("a", avro("a")), 100_003)
        }
    }

    @Test func `a context needs feature level 4, and there is a limit`() {
        registry.allowsLevel4 = false
        expectEqual(registry.code("POST /subjects/:.plant:b/versions", body(price)), 42205)
        expectEqual(registry.code("PUT /config/:.__GLOBAL:", #"{"compatibility":"NONE"}"#), 42205)
        expectNil(registry.code("PUT /config/:.:", #"{"compatibility":"NONE"}"#))
        expectEqual(registry.register(":.plant:heat-value", heat), 1)
        registry.allowsLevel4 = true
        registry.append(
            (3...1_000).map { record(#"{"keytype":"CONTEXT","context":".\#($0)"}"#, "{}") }
        )
        expectEqual(registry.code("POST /subjects/:.more:a/versions", body(price)), 42205)
        expectEqual(registry.register(":.plant:b", price), 2)
    }

    @Test func `an alias redirects requests, but not the config`() {
        registry.ask("PUT /config/oven-value", #"{"alias":":.plant:heat-value"}"#)
        expectEqual(registry.served("/subjects/oven-value/versions/1"), heat)
        expectEqual(registry.served("/schemas/ids/1?subject=oven-value"), heat)
        expectEqual(registry.register("oven-value", avro("degrees", "x")), 2)
        expectEqual(registry.ask("GET /subjects/:.plant:heat-value/versions").text, "[1,2]")
        #expect(registry.ask("GET /config/oven-value")["alias"] != nil)
        let listed = registry.ask("GET /schemas?subjectPrefix=oven&aliases=true&latestOnly=true")
        expectEqual(listed.arrayValue?.map { $0["aliases"]?.text }, [#"["oven-value"]"#])
    }

    @Test func `an alias does not change what an id of the subject means`() throws {
        registry.ask("PUT /config/prices-value", #"{"alias":":.plant:heat-value"}"#)
        expectEqual(registry.served("/schemas/ids/1?subject=prices-value"), "42201")
        #expect(throws: RegistryError.self) {
            try registry.core.complete {
                try registry.core.schema(.id(1), subject: "prices-value", registry.access)
            }
        }
        // Another node may have changed the alias.
        registry.ask("PUT /config/oven-value", #"{"alias":":.plant:heat-value"}"#)
        expectTrue(try registry.decide("GET /schemas/ids/1?subject=oven-value").needsCurrentState)
    }

    private func referring(to subject: String, name: String = "R") -> String {
        #""references":[{"name":"\#(name)","subject":"\#(subject)","version":1}]"#
    }

    private let user = #"{"type":"record","name":"U","fields":[{"name":"r","type":"R"}]}"#

    @Test func `an alias does not change what a reference means`() {
        let alias = #"{"alias":":.plant:heat-value"}"#
        expectEqual(registry.register("top", user, referring(to: "prices-value")), 2)
        expectEqual(registry.code("PUT /config/prices-value", alias), 42206)
        registry.append([record(#"{"keytype":"CONFIG","subject":"prices-value","magic":0}"#, alias)]
        )
        expectEqual(registry.core.statistics.warnings.named.first?.hasPrefix("subject 'top'"), true)
        expectEqual(registry.register("top", user, referring(to: "prices-value")), 2)
        let other = body(user, referring(to: "prices-value"))
        expectEqual(registry.code("POST /subjects/other/versions", other), 42201)
    }

    @Test func `a reference names its context to a client of another`() throws {
        let top = registry.ask(
            "POST /subjects/top/versions",
            body(user, referring(to: "prices-value"))
        )
        let guid = try unwrap(top["guid"]?.stringValue)
        let subjects = ["", "/contexts/.", "/contexts/.plant"].map {
            registry.ask("GET \($0)/schemas/guids/\(guid)")["references"]?.arrayValue?
                .first?["subject"]?.stringValue
        }
        expectEqual(subjects, ["prices-value", "prices-value", ":.:prices-value"])
    }

    @Test func `a reference in another Unicode form keeps its context`() {
        registry.register("\u{e9}", price)
        expectEqual(registry.register(":.plant:u", user, referring(to: ":.:e\u{301}")), 2)
        let resolved = registry.compacted.served("/subjects/:.plant:u/versions/1?format=resolved")
        expectEqual(resolved?.contains("cents"), true)
    }

    @Test func `writing out references needs their ACLs`() {
        registry.register("middle", user, referring(to: "prices-value"))
        registry.register("top", #"["null","U"]"#, referring(to: "middle", name: "U"))
        registry.access = RegistryAccess { $0.name != "prices" }
        expectNil(registry.code("GET /subjects/top/versions/1"))
        expectEqual(registry.code("GET /subjects/top/versions/1?format=resolved"), 40301)
    }

    @Test func `a read-only registry gets no context that has no mode`() {
        registry.ask("PUT /mode", #"{"mode":"READONLY"}"#)
        expectEqual(registry.code("POST /subjects/:.new:a/versions", body(price)), 42205)
        expectEqual(registry.register(":.plant:a", price), 2)
        registry.ask("PUT /mode/:.new:", #"{"mode":"READWRITE"}"#)
        expectEqual(registry.register(":.new:a", price), 1)
    }

    @Test func `neither a context nor an alias leads past a topic's ACLs`() {
        registry.ask("PUT /config/mine-value", #"{"alias":"prices-value"}"#)
        registry.ask("PUT /mode/:.own:", #"{"mode":"READWRITE"}"#)
        registry.access = RegistryAccess { $0.type == .topic && $0.name == "mine" }
        for line in [
            "GET /subjects/:.plant:heat-value/versions", "GET /contexts/.plant/schemas/ids/1",
            "POST /subjects/:.mine:prices-value/versions", "GET /subjects/mine-value/versions/1",
            "DELETE /subjects/mine-value", "GET /schemas/ids/1?subject=mine-value",
            "DELETE /contexts/.mine", "DELETE /config/:.mine:", "DELETE /mode/:.__GLOBAL:",
            "POST /subjects/:.new:mine-value/versions",
        ] {
            expectEqual(registry.code(line, body(price)), 40301, "\(line)")
        }
        expectEqual(registry.register(":.own:mine-key", price), 1)
        expectEqual(registry.ask("GET /contexts").text, #"[".",".own"]"#)
        expectEqual(registry.ask("GET /schemas?aliases=true").text, "[]")
    }

    @Test func `a topic admits the ids of one context, and those of its alias`() {
        var counts: [SchemaAdmission: Int] = [:]
        func admits(_ topic: String, in context: String) -> Bool {
            for (key, change) in registry.core.takeAdmissionChanges() {
                counts[key, default: 0] += change
            }
            let own = SchemaAdmission(.topicValue, topic: topic, context: context, .id(1))
            return counts[own.following(registry.core.aliases) ?? own] == 1
        }
        expectTrue(admits("heat", in: ".plant"))
        expectTrue(!admits("heat", in: "."))
        registry.ask("PUT /config/oven-value", #"{"alias":"prices-value"}"#)
        expectTrue(admits("oven", in: "."))
        registry.ask("DELETE /config/oven-value")
        expectTrue(!admits("oven", in: "."))
        expectTrue(admits("prices", in: "."))
    }
}
