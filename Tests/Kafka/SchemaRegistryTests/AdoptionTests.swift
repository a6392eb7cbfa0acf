import JSONParsing
import SchemaRegistry
import TestSupport
import Testing

struct `Adopting the log of another registry` {
    private static func version(
        _ subject: String,
        _ number: Int = 1,
        id: Int,
        _ schema: String,
        seq: Int? = nil,
        _ more: String = ""
    ) -> RegistryRecord {
        let key =
            schemaKey(subject, number).dropLast() + (seq.map { #","seq":\#($0),"node":0"# } ?? "")
        return record(key + "}", body(schema, #""id":\#(id)\#(more)"#))
    }

    private static let string = #""string""#
    private static let bytes = #""bytes""#

    /// The second lost to the first, and its writer tried again.
    private static func race(from first: Int) -> [RegistryRecord] {
        let lost = version("a", id: 1, bytes, seq: first)
        let key = String(decoding: lost.key, as: UTF8.self).dropLast(2) + "1}"
        return [
            version("a", id: 1, string, seq: first),
            RegistryRecord(key: Array(key.utf8), value: lost.value),
            version("a", 2, id: 2, bytes, seq: first + 2),
        ]
    }

    /// In the original, and in copies that have closed gaps.
    @Test(arguments: [0, 1, 50])
    func `a record that lost a race counts for nothing`(first: Int) {
        let registry = TestRegistry(Self.race(from: first))
        expectEqual(registry.served("/schemas/ids/1"), Self.string)
        expectEqual(registry.served("/subjects/a/versions/1"), Self.string)
        expectEqual(registry.served("/schemas/ids/2"), Self.bytes)
        expectEqual(registry.core.statistics.warnings.count, 0)

        // The loser goes with the winner, and what is written here counts after compaction.
        registry.ask("DELETE /subjects/a/versions/2")
        registry.ask("DELETE /subjects/a/versions/1")
        registry.ask("DELETE /subjects/a/versions/1?permanent=true")
        expectEqual(registry.register("b", avro()), 3)
        let compacted = registry.compacted
        expectEqual(compacted.served("/schemas/ids/1"), "40403")
        expectEqual(compacted.ask("GET /subjects").text, #"["b"]"#)
        expectEqual(compacted.core.statistics.warnings.count, 0)
    }

    @Test func `a lost record that no attempt replaced is kept and named, and keeps its id`() {
        let registry = TestRegistry([
            Self.version("a", id: 1, Self.string, seq: 0),
            Self.version("b", id: 2, Self.bytes, seq: 0),
        ])
        expectTrue(registry.core.repairs.allSatisfy { $0.value != nil })
        expectEqual(registry.register("b", Self.bytes), 3)
        let named = registry.core.statistics.warnings.named
        expectEqual(named.map { $0.hasPrefix("subject 'b', version 1, id 2: ") }, [true])
        registry.ask("PUT /mode?force=true", #"{"mode":"IMPORT"}"#)
        expectEqual(registry.code("POST /subjects/c/versions", body(avro(), #""id":2"#)), 42205)
        expectEqual(registry.register("b", Self.bytes, #""id":2"#), 2)
        expectEqual(registry.served("/schemas/ids/2"), Self.bytes)
        expectEqual(registry.core.statistics.warnings.count, 0)
    }

    @Test func `the subject of a lost record does not get the winner's schema for its id`() {
        let registry = TestRegistry([
            Self.version("a", id: 1, Self.string, seq: 0),
            Self.version("b", id: 1, Self.bytes, seq: 0),
        ])
        expectEqual(registry.served("/schemas/ids/1?subject=a"), Self.string)
        expectEqual(registry.served("/schemas/ids/1?subject=b"), "42201")
        registry.append([Self.version("b", id: 2, Self.bytes, seq: 2)])
        expectEqual(registry.core.statistics.warnings.count, 0)
    }

    @Test func `a record that may have lost is named, and keeps its id`() {
        let registry = TestRegistry()
        registry.append(Self.version("a", id: 7, Self.string, seq: 3), at: 4)
        expectEqual(registry.served("/schemas/ids/7"), "40403")
        expectEqual(
            registry.core.statistics.warnings.named,
            [
                "subject 'a', version 1, id 7: the record at offset 4 is ignored, since its seq is another offset"
            ]
        )
        expectEqual(registry.register("b", avro()), 8)
        registry.ask("PUT /mode/a", #"{"mode":"IMPORT"}"#)
        expectEqual(registry.register("a", Self.string, #""id":7"#), 7)
        expectEqual(registry.core.statistics.warnings.count, 0)
    }

    @Test func `the settings and deletions of Redpanda have their effect`() {
        func config(_ seq: Int, _ level: String?) -> RegistryRecord {
            record(
                #"{"keytype":"CONFIG","seq":\#(seq),"node":\#(level?.count ?? 4),"magic":0}"#,
                level.map { #"{"compatibilityLevel":"\#($0)"}"# }
            )
        }
        let registry = TestRegistry([
            Self.version("a", id: 1, Self.string, seq: 0), config(1, "NONE"), config(1, "FORWARD"),
            record(#"{"keytype":"DELETE_SUBJECT","seq":3,"subject":"a"}"#, #"{"subject":"a"}"#),
        ])
        expectEqual(registry.ask("GET /config")["compatibilityLevel"]?.stringValue, "NONE")
        expectEqual(registry.ask("GET /subjects?deletedOnly=true").text, #"["a"]"#)
        // A tombstone has the seq of the record that it removes.
        registry.append([config(1, nil)])
        expectEqual(registry.ask("GET /config")["compatibilityLevel"]?.stringValue, "BACKWARD")
        expectEqual(registry.core.statistics.warnings.count, 0)
    }

    @Test func `an id with two schemas is served only for a subject`() {
        let registry = TestRegistry([
            Self.version("a", id: 1, Self.string), Self.version("b", id: 1, Self.bytes),
        ])
        expectEqual(registry.served("/schemas/ids/1"), "42201")
        expectEqual(registry.served("/schemas/ids/1?subject=c"), "42201")
        expectEqual(registry.served("/schemas/ids/1?subject=a"), Self.string)
        expectEqual(registry.served("/schemas/ids/1?subject=b"), Self.bytes)
        expectEqual(registry.core.statistics.warnings.count, 2)
        // Confluent's leader takes the second back.
        registry.append([record(schemaKey("b", 1), nil)])
        expectEqual(registry.served("/schemas/ids/1"), Self.string)
        expectEqual(registry.core.statistics.warnings.count, 0)
    }

    @Test func `a version that gets another schema under its id is refused until it is restored`() {
        let first = Self.version("a", id: 1, #"{"type":"fixed","name":"F","size":1}"#)
        let registry = TestRegistry([first, Self.version("a", id: 1, Self.bytes)])
        expectEqual(registry.served("/schemas/ids/1?subject=a"), "42201")
        let sorted = #"{"name": "F", "size": 1, "type": "fixed"}"#
        registry.append([Self.version("a", id: 1, sorted)])
        expectEqual(registry.served("/schemas/ids/1"), sorted)
        expectEqual(registry.core.statistics.warnings.count, 0)
    }

    @Test func `of the schemas that Redpanda gave an id, the last is served`() {
        let registry = TestRegistry([
            Self.version("a", id: 1, Self.string, seq: 0),
            Self.version("b", id: 1, Self.bytes, seq: 1),
        ])
        expectEqual(registry.served("/schemas/ids/1"), Self.bytes)
    }

    @Test func `the health names each schema that cannot be served in full`() {
        let registry = TestRegistry([
            Self.version("a", id: 1, "{"),
            Self.version("b", id: 2, "<a/>", #","schemaType":"XML""#),
            Self.version(
                "c",
                id: 3,
                #""R""#,
                #","references":[{"name":"R","subject":"r","version":1}]"#
            ),
            Self.version("d", id: 4, Self.bytes, #","ruleSet":{"domainRules":7}"#),
            record(schemaKey("e", 1), #"{"id":5}"#),
            record(#"{"keytype":"ASSOC","subject":"f"}"#, "{}"),
            Self.version("g", id: 6, Self.string),
        ])
        let names = registry.core.statistics.warnings.named.map { String($0.prefix { $0 != ":" }) }
        let versions = ["a", "b", "c", "d", "e"].enumerated().map {
            "subject '\($1)', version 1, id \($0 + 1)"
        }
        expectEqual(names, versions + ["subject 'f'"])
        registry.register("r", avro())
        expectEqual(registry.core.statistics.warnings.count, 5)
        registry.append((1...20).map { record("noise \($0)", "") })
        let warnings = registry.core.statistics.warnings
        expectEqual(warnings.count, 25)
        expectEqual(warnings.named.count, 10)
    }

    @Test func `the highest id of an adopted context outlives its deletion`() {
        let registry = TestRegistry([
            Self.version(":.c:a", id: 9, Self.string, #","deleted":true"#),
            Self.version("a", id: 1, Self.string, #","deleted":true"#),
            record(#"{"keytype":"CLEAR_SUBJECT","subject":":.c:"}"#, "{}"),
        ])
        expectEqual(registry.ask("GET /subjects?deleted=true").text, #"["a"]"#)
        let repairs = registry.core.repairs
        expectEqual(TestRegistry(repairs).register(":.c:b", avro()), 10)
        registry.append(repairs)
        #expect(registry.core.repairs.isEmpty)
    }

    @Test func `repairs with long keys are split into several batches`() {
        let padding = String(repeating: " ", count: 180 << 10)
        let versions = (1...3).map { number in
            record(
                "\(schemaKey("a", number).dropLast())\(padding)}",
                body(Self.string, #""id":1,"deleted":true"#)
            )
        }
        let clear = record(#"{"keytype":"CLEAR_SUBJECT","subject":"a"}"#, "{}")
        let registry = TestRegistry(versions + [clear])
        for tombstones in [2, 1] {
            let repairs = registry.core.repairs
            expectEqual(repairs.count { $0.value == nil }, tombstones)
            registry.append(repairs)
        }
        #expect(registry.core.repairs.isEmpty)
    }
}
