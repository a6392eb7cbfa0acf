import JSONParsing
import SchemaRegistry
import Schemas
import Security
import TestSupport
import Testing

struct `Registering schemas` {
    private let registry = TestRegistry()

    @Test func `scenario 73: an unknown route's 404 has the error shape`() {
        let error = registry.ask("GET /associations/resources/-/orders")
        expectEqual(error.text, #"{"error_code":404,"message":"HTTP 404 Not Found"}"#)
        expectEqual(registry.code("PUT /subjects"), 405)
        expectEqual(registry.code("GET /subjects/a/versions/0"), 42202)
        expectEqual(registry.code("GET /subjects/:.other:/versions"), 42208)
        expectEqual(registry.code("POST /subjects/a/versions", "["), 400)
        expectEqual(registry.code("POST /subjects/a/versions", body("{")), 42201)
    }

    @Test func `scenario 74: concurrent writers never share an id`() throws {
        let other = TestRegistry()
        let first = try registry.decide("POST /subjects/a/versions", body(avro("x")))
        let stale = try other.decide("POST /subjects/b/versions", body(avro("y")))
        // Deciding reserves nothing. The log takes one; the other writer replays it and decides again.
        expectEqual(first.response["id"]?.text, stale.response["id"]?.text)
        other.append(first.records)
        expectEqual(other.register("b", avro("y")), 2)
        expectEqual(other.register("c", avro("x")), 1)
    }

    @Test func `scenario 79: text with a map is found by its descriptor`() throws {
        let text = "syntax = \"proto3\"; package p; message M { map<string, int32> counts = 1; }"
        let type = #""schemaType":"PROTOBUF""#
        expectEqual(registry.register("a%2fb", text, type), 1)
        let served = registry.ask("GET /schemas/ids/1?format=serialized")
        let descriptor = try unwrap(served["schema"]?.stringValue)
        expectTrue(!descriptor.contains("message M"))
        let found = registry.ask("POST /subjects/a%2fb", body(descriptor, type))
        expectTrue(found["id"]?.integerValue == 1 && found["subject"]?.stringValue == "a%2fb")
    }

    @Test func `records are in Confluent's format`() throws {
        registry.register("a", #"{"type":"string"}"#)
        let guid = "095d71cf-1255-6b9d-5e33-0ad575b3df5d"
        let value =
            #"{"subject":"a","version":1,"id":1,"guid":"\#(guid)","schema":"\"string\"","deleted":false}"#
        expectEqual(registry.log, [record(schemaKey("a", 1), value)])
        expectEqual(registry.ask("GET /schemas/guids/\(guid)")["id"]?.integerValue, 1)
    }

    @Test func `an incompatible schema is refused with the field and the reason`() throws {
        registry.register("a", avro("x"))
        let strict = body(#"{"type":"record","name":"R","fields":[{"name":"y","type":"int"}]}"#)
        let error = registry.ask("POST /subjects/a/versions", strict)
        let message = try unwrap(error["message"]?.stringValue)
        expectEqual(error["error_code"]?.integerValue, 409)
        expectContains(message, "/y")
        expectContains(message, "MISSING_DEFAULT")
        let test = registry.ask(
            "POST /compatibility/subjects/a/versions/latest?verbose=True",
            strict
        )
        expectTrue(
            test["is_compatible"]?.boolValue == false && test["messages"]?.arrayValue?.count == 1
        )
        expectEqual(registry.code("GET /config/a"), 40408)
        expectEqual(registry.code("PUT /config/a", #"{"compatibility":"SOME"}"#), 42203)
        registry.ask("PUT /config/a", #"{"compatibility":"none"}"#)
        expectEqual(registry.ask("GET /config/a").text, #"{"compatibilityLevel":"NONE"}"#)
        expectEqual(registry.ask("POST /subjects/a/versions", strict)["version"]?.integerValue, 2)
    }

    @Test func `a transitive level compares with every version`() {
        registry.register("a", avro("x"))
        registry.register("a", avro())
        let changed =
            #"{"type":"record","name":"R","fields":[{"name":"x","type":"string","default":""}]}"#
        registry.ask("PUT /config", #"{"compatibility":"BACKWARD_TRANSITIVE"}"#)
        expectEqual(registry.code("POST /subjects/a/versions", body(changed)), 409)
        registry.ask("DELETE /config")
        expectEqual(registry.register("a", changed), 3)
    }

    @Test func `an import keeps its id and text, and overwrites nothing`() {
        let text = #"{ "type": "int" }"#
        expectEqual(registry.code("POST /subjects/a/versions", body(text, #""id":7"#)), 42205)
        registry.ask("PUT /mode", #"{"mode":"IMPORT"}"#)
        expectEqual(registry.register("a", text, #""id":7,"version":3"#), 7)
        expectEqual(registry.ask("GET /subjects/a/versions/3")["schema"]?.stringValue, text)
        expectEqual(registry.code("POST /subjects/b/versions", body(avro(), #""id":7"#)), 42205)
        let taken = body(avro(), #""id":8,"version":3"#)
        expectEqual(registry.code("POST /subjects/a/versions", taken), 42205)
        registry.ask("PUT /mode", #"{"mode":"READWRITE"}"#)
        expectEqual(registry.register("b", avro()), 8)
        expectEqual(registry.code("PUT /mode", #"{"mode":"IMPORT"}"#), 42205)
    }

    @Test(arguments: [true, false])
    func `a read-only registry still finds what it has`(isMirrored: Bool) {
        registry.register("a", avro())
        if !isMirrored { registry.ask("PUT /mode", #"{"mode":"READONLY"}"#) }
        registry.isMirrored = isMirrored
        expectEqual(registry.register("a", avro()), 1)
        expectEqual(registry.code("POST /subjects/a/versions", body(avro("x"))), 42205)
        expectEqual(registry.code("DELETE /subjects/a"), 42205)
        expectEqual(registry.ask("GET /mode").text, #"{"mode":"READONLY"}"#)
    }

    @Test func `a version inherits rules, and other rules make another schema`() {
        registry.register("a", avro(), #""ruleSet":{"enableAt":"ALL"}"#)
        expectEqual(registry.register("a", avro()), 1)
        expectEqual(registry.register("b", avro()), 2)
        expectEqual(registry.register("a", avro("x")), 3)
        expectEqual(registry.ask("GET /schemas/ids/3")["ruleSet"]?.text, #"{"enableAt":"ALL"}"#)
    }

    @Test func `a full registry refuses schemas until some are deleted`() {
        let small = TestRegistry(memoryBytes: 1_000)
        small.register("a", avro())
        expectEqual(small.code("POST /subjects/b/versions", body(avro("x"))), 42205)
        small.ask("DELETE /subjects/a")
        small.ask("DELETE /subjects/a?permanent=true")
        expectEqual(small.register("b", avro("x")), 2)
    }

    @Test func `a look-up parses no stored schema`() {
        for number in 0..<200 { registry.register("s\(number)", avro("f\(number)")) }
        _ = registry.core.takeAdmissionChanges()
        let before = registry.core.statistics.parsedSchemas
        expectEqual(registry.ask("POST /subjects/s77", body(avro("f77")))["id"]?.integerValue, 78)
        #expect(registry.core.statistics.parsedSchemas - before <= 2)
    }

    @Test func `topics may name the live versions of their subjects`() {
        var counts: [SchemaAdmission: Int] = [:]
        func admits(_ subject: SchemaAdmission.Subject, _ topic: String) -> Bool {
            for (key, change) in registry.core.takeAdmissionChanges() {
                counts[key, default: 0] += change
            }
            return counts[SchemaAdmission(subject, topic: topic, .id(1))] == 1
        }
        for subject in ["t-value", "R", "u-R"] { registry.register(subject, avro()) }
        expectTrue(admits(.topicValue, "t"))
        expectTrue(admits(.record, ""))
        expectTrue(admits(.topicRecord, "u"))
        expectTrue(!admits(.topicKey, "t"))
        expectTrue(!admits(.topicRecord, "t"))
        registry.ask("DELETE /subjects/t-value")
        expectTrue(!admits(.topicValue, "t"))
        expectTrue(admits(.record, ""))
    }
}

struct `Deleting schemas` {
    private let registry = TestRegistry()

    @Test func `scenario 75: a key in two spellings stays gone after compaction`() {
        let other = #"{"subject":"a","version":1,"magic":1,"keytype":"SCHEMA"}"#
        let value = #"{"id":1,"schema":"\"int\"","deleted":false}"#
        registry.append([record(other, value)])
        registry.ask("DELETE /subjects/a/versions/1")
        expectEqual(registry.ask("DELETE /subjects/a/versions/1?permanent=true").text, "1")
        expectEqual(registry.compacted.ask("GET /subjects?deleted=true").text, "[]")

        // Another registry has deleted it under one spelling only.
        let adopted = TestRegistry([record(other, value), record(schemaKey("a", 1), nil)])
        adopted.append(adopted.core.repairs)
        #expect(adopted.core.repairs.isEmpty)
        expectEqual(adopted.compacted.ask("GET /subjects?deleted=true").text, "[]")
        expectEqual(adopted.compacted.register("b", avro()), 2)
    }

    @Test func `scenario 76: an id resolves when only its soft deletion survives compaction`() {
        registry.register("a", avro())
        registry.ask("DELETE /subjects/a/versions/latest")
        let compacted = registry.compacted
        expectEqual(compacted.log.count, 1)
        expectEqual(compacted.ask("GET /schemas/ids/1")["schema"]?.stringValue, avro())
        expectEqual(compacted.code("GET /subjects/a/versions/1"), 40401)
    }

    @Test func `scenario 77: a subject that is registered, deleted and registered is listed`() {
        registry.register("a", avro())
        expectEqual(registry.ask("DELETE /subjects/a").text, "[1]")
        expectEqual(registry.register("a", avro()), 1)
        for node in [registry, registry.compacted] {
            expectEqual(node.ask("GET /subjects").text, #"["a"]"#)
            expectEqual(node.ask("GET /subjects/a/versions").text, "[2]")
            expectEqual(node.ask("GET /subjects/a/versions?deleted=true").text, "[1,2]")
        }
    }

    @Test func `a permanent deletion needs a soft one, and frees no id`() {
        registry.register("a", avro())
        expectEqual(registry.code("DELETE /subjects/a?permanent=true"), 40405)
        expectEqual(registry.code("DELETE /subjects/a/versions/1?permanent=true"), 40407)
        registry.ask("DELETE /subjects/a")
        expectEqual(registry.code("DELETE /subjects/a"), 40404)
        expectEqual(registry.code("DELETE /subjects/a/versions/1"), 40406)
        registry.ask("DELETE /subjects/a?permanent=true")
        let compacted = registry.compacted
        expectEqual(compacted.code("GET /schemas/ids/1"), 40403)
        expectEqual(compacted.register("a", avro("x")), 2)
        expectEqual(compacted.compacted.ask("GET /subjects/a/versions").text, "[1]")
    }

    @Test func `what a schema refers to stays for as long as its id resolves`() throws {
        let references = #""references":[{"name":"R","subject":"a","version":1}]"#
        expectEqual(registry.code("POST /subjects/b/versions", body(#"["R"]"#, references)), 42201)
        registry.register("a", avro())
        expectEqual(registry.register("b", #"["R"]"#, references), 2)
        expectEqual(registry.ask("GET /subjects/a/versions/1/referencedby").text, "[2]")
        expectEqual(registry.code("DELETE /subjects/a"), 42206)
        registry.ask("DELETE /subjects/b")
        expectEqual(registry.ask("DELETE /subjects/a/versions/1").text, "1")
        expectEqual(registry.code("DELETE /subjects/a?permanent=true"), 42206)
        // Compaction has left the reference behind the schema that uses it.
        let core = registry.compacted.core
        let resolved = try core.complete { try core.schema(.id(2), registry.access) }
        expectEqual(resolved.schema.references.map(\.name), ["R"])
    }

    @Test func `an adopted log keeps what is not understood, and its ids`() throws {
        registry.append([
            record(schemaKey("a", 1), #"{"id":4,"schema":"{ }","schemaType":"JSON","ts":1.50}"#),
            record(schemaKey(":.other:a", 1), #"{"id":9,"schema":"\"int\""}"#),
            record(#"{"keytype":"CONTEXT","magic":0}"#, "{}"), record("noise", "noise"),
        ])
        expectEqual(registry.core.statistics.skippedRecords, 2)
        expectEqual(registry.register("b", avro()), 5)
        expectEqual(registry.register(":.other:b", avro()), 10)
        registry.ask("DELETE /subjects/a/versions/1")
        let rewritten = String(decoding: try unwrap(registry.log.last?.value), as: UTF8.self)
        expectTrue(rewritten.hasSuffix(#""schema":"{ }","ts":1.50,"deleted":true}"#))
    }
}

struct `The ACLs of subjects` {
    private let registry = TestRegistry()

    init() {
        registry.register("open-value", avro())
        registry.register("secret-value", avro("x", name: "S"))
        registry.ask("PUT /config/open-value", #"{"compatibility":"NONE"}"#)
        registry.ask("PUT /mode/open-value", #"{"mode":"READWRITE"}"#)
    }

    @Test(arguments: [
        ("GET /subjects/open-value/versions", "", AclOperation.describe),
        ("GET /subjects/open-value/versions/1/schema", "", .describe),
        ("GET /schemas/ids/1", "", .describe), ("GET /config/open-value", "", .describe),
        ("GET /mode/open-value", "", .describe),
        ("POST /subjects/open-value", body(avro()), .describe),
        ("POST /compatibility/subjects/open-value/versions", body(avro()), .describe),
        ("POST /subjects/open-key/versions", body(avro()), .write),
        ("DELETE /subjects/open-value", "", .delete),
        ("DELETE /subjects/open-value/versions/1", "", .delete),
        ("PUT /config/open-value", #"{"compatibility":"FULL"}"#, .alterConfigs),
        ("PUT /mode/open-value", #"{"mode":"READONLY"}"#, .alterConfigs),
        ("DELETE /config/open-value", "", .alterConfigs),
        ("DELETE /mode/open-value", "", .alterConfigs),
    ])
    func `each request needs its operation on the topic`(
        line: String,
        body: String,
        operation: AclOperation
    ) {
        registry.access = RegistryAccess { $0.operation != operation || $0.name != "open" }
        expectEqual(registry.code(line, body), 40301)
        registry.access = RegistryAccess { $0.operation == operation && $0.name == "open" }
        expectNil(registry.code(line, body))
    }

    @Test func `another Unicode form of a name does not reach its subject`() {
        registry.register("Keys", avro())
        registry.register("caf\u{E9}", avro())
        expectEqual(registry.code("DELETE /subjects/\u{212A}eys"), 42208)
        expectEqual(registry.code("DELETE /subjects/cafe\u{301}"), 42208)
    }

    @Test func `other subjects are not listed, read or referred to`() {
        registry.access = RegistryAccess { $0.type == .topic && $0.name == "open" }
        expectEqual(registry.ask("GET /subjects").text, #"["open-value"]"#)
        expectEqual(registry.ask("GET /schemas").arrayValue?.count, 1)
        let error = registry.ask("GET /schemas/ids/2/subjects").text
        expectContains(error, "40301")
        expectTrue(!error.contains("secret"))
        let stolen = body(
            #"["S"]"#,
            #""references":[{"name":"S","subject":"secret-value","version":1}]"#
        )
        expectEqual(registry.code("POST /subjects/open-value/versions", stolen), 40301)
        expectEqual(registry.code("PUT /config", #"{"compatibility":"NONE"}"#), 40301)
        registry.ask("PUT /mode/open-key", #"{"mode":"IMPORT"}"#)
        expectEqual(
            registry.code("POST /subjects/open-key/versions", body(avro(), #""id":9"#)),
            40301
        )
    }
}

struct `After a restore or a lost response` {
    @Test func `no restored cluster gives out the ids of a lost one`() {
        let original = TestRegistry()
        expectEqual(original.register("a", avro("x")), 1)
        let (second, third) = (TestRegistry(original.log), TestRegistry(original.log))
        (second.losses.incarnation, third.losses.incarnation) = (2, 3)
        expectEqual(second.register("b", avro("x")), 1)
        expectEqual(second.register("c", avro("y")), 200_002)
        expectEqual(third.register("c", avro("z")), 300_002)

        // The gap is left once, also after a permanent deletion and compaction.
        expectNil(second.code("DELETE /subjects/c"))
        expectNil(second.code("DELETE /subjects/c?permanent=true"))
        let (restarted, fourth) = (second.compacted, second.compacted)
        (restarted.losses.incarnation, fourth.losses.incarnation) = (2, 4)
        expectEqual(restarted.register("d", avro("z")), 200_003)
        expectEqual(fourth.register("d", avro("z")), 400_003)
    }

    @Test func `a failover skips ids once, wherever the log goes next`() throws {
        let primary = TestRegistry()
        expectEqual(primary.register("a", avro("x")), 1)
        let standby = TestRegistry(primary.log)
        standby.losses.events = ["failover-1-west"]
        standby.append([try unwrap(standby.core.skip(after: standby.losses))])
        expectNil(standby.core.skip(after: standby.losses))

        // A planned switch back, to a cluster that knows of no loss.
        let first = try unwrap(standby.compacted.register("b", avro("y")))
        #expect((100_002...1_000_002).contains(first))
        let restarted = standby.compacted
        restarted.losses = standby.losses
        expectEqual(restarted.register("b", avro("y")), first)
        expectNil(restarted.code("DELETE /subjects/b"))
        expectNil(restarted.code("DELETE /subjects/b?permanent=true"))
        expectEqual(restarted.register("c", avro("z")), first + 1)

        restarted.losses.events = ["recovery-1-west", "failover-1-west"]
        expectTrue(try unwrap(restarted.register("d", avro("w"))) > first + 100_000)
        expectNil(restarted.core.skip(after: restarted.losses))
    }

    @Test func `a failover that has lost the skip of an earlier one gives other ids`() {
        let primary = TestRegistry()
        primary.register("a", avro("x"))
        let ids = (1...20).map { time in
            let standby = TestRegistry(primary.log)
            standby.losses.events = ["failover-\(time)-west"]
            return standby.register("b", avro("y"))
        }
        expectEqual(Set(ids).count, 20)
    }

    @Test func `a deletion of the latest version is not repeated on the one before`() throws {
        let registry = TestRegistry()
        registry.register("a", avro("x"))
        registry.register("a", avro("x", "y"))
        let line = "DELETE /subjects/a/versions/latest"
        let request = RegistryRequest("DELETE", ["subjects", "a", "versions", "latest"])
        let first = try registry.decide(line)
        let ifLost = try registry.decide(line)
        registry.append(first.records)
        let ifCommitted = try registry.decide(line)
        expectTrue(ifLost.mayRepeat(first, of: request))
        expectTrue(!ifCommitted.mayRepeat(first, of: request))
    }
}
