import JSONParsing
import SchemaRegistry
import TestSupport
import Testing

struct `Parsing and comparing in jobs` {
    private let registry = TestRegistry()
    private let findings = SchemaFindings()

    private static func large(_ field: String) -> String {
        let doc = String(repeating: "x", count: SchemaJob.smallBytes)
        return #"{"doc":"\#(doc)","# + avro(field).dropFirst()
    }

    /// Without the jobs that index them.
    private func replay(_ records: [RegistryRecord]) {
        for (position, record) in records.enumerated() {
            registry.core.apply(record, at: Int64(registry.log.count + position))
        }
    }

    /// The kinds of the jobs that a request needs until it is decided.
    private func jobs(
        _ method: String,
        _ path: String,
        _ schema: String? = nil,
        knowing findings: SchemaFindings = SchemaFindings()
    ) throws -> [SchemaJob.Kind] {
        let request = RegistryRequest(
            method,
            path.split(separator: "/").map(String.init),
            body: schema.map { Array(body($0).utf8) } ?? []
        )
        var kinds: [SchemaJob.Kind] = []
        while case .needs(let jobs) = try registry.core.attempt(
            knowing: findings,
            { try registry.core.decide(request, registry.access) }
        ) {
            for job in jobs { job.run() }
            kinds += jobs.map(\.kind)
        }
        return kinds
    }

    @Test func `reads need no job for a large schema that has not been parsed yet`() throws {
        registry.register("small", avro("a"))
        let added = try registry.decide("POST /subjects/large/versions", body(Self.large("b")))
        let parsed = registry.core.statistics.parsedSchemas
        replay(added.records)
        for path in ["schemas/ids/1", "schemas/ids/2", "schemas", "subjects/large/versions/1"] {
            try expectEqual(jobs("GET", path), [])
        }
        expectEqual(registry.core.statistics.parsedSchemas, parsed)
        for path in ["subjects/small", "subjects/small/versions"] {
            try expectEqual(Set(jobs("POST", path, avro("a"))), [.smallParse])
        }
        expectEqual(registry.core.nextIndexJob()?.kind, .largeParse)
    }

    @Test func `a new schema gets the id of an equal one that has not been parsed yet`() throws {
        let added = try registry.decide("POST /subjects/one/versions", body(avro("a")))
        replay(added.records)
        expectEqual(registry.register("other", " " + avro("a")), 1)
    }

    @Test func `a comparison is large if an earlier version is`() throws {
        registry.register("small", avro("a"))
        registry.register("large", Self.large("a"))
        expectTrue(
            try jobs("POST", "subjects/small/versions", avro("b")).contains(.smallComparison)
        )
        expectTrue(
            try jobs("POST", "subjects/large/versions", avro("b")).contains(.largeComparison)
        )
    }

    @Test func `a verdict holds until the version that it depends on changes`() throws {
        let path = "subjects/s/versions"
        registry.register("s", avro())
        expectTrue(try jobs("POST", path, avro("a"), knowing: findings).contains(.smallComparison))
        registry.register("other", avro("b"))
        try expectEqual(jobs("POST", path, avro("a"), knowing: findings), [])
        // Another schema under the same version number.
        registry.ask("DELETE /subjects/s")
        registry.ask("DELETE /subjects/s?permanent=true")
        registry.register("s", #""string""#)
        let error = #expect(throws: RegistryError.self) {
            try jobs("POST", path, avro("a"), knowing: findings)
        }
        expectEqual(error?.code, 409)
    }

    @Test func `a verdict does not hold at another level`() throws {
        let path = "subjects/s/versions"
        registry.register("s", #""int""#)
        _ = try jobs("POST", path, #""long""#, knowing: findings)
        registry.ask("PUT /config/s", #"{"compatibility":"FORWARD"}"#)
        let error = #expect(throws: RegistryError.self) {
            try jobs("POST", path, #""long""#, knowing: findings)
        }
        expectEqual(error?.code, 409)
    }

    @Test func `a comparison parses each version once, and keeps none that is large`() throws {
        let registry = TestRegistry(memoryBytes: 4 << 20)
        registry.ask("PUT /config/s", #"{"compatibility":"FULL_TRANSITIVE"}"#)
        for number in 0..<8 { registry.register("s", Self.large("f\(number)")) }
        let before = registry.core.statistics.parsedSchemas
        let verdict = registry.ask("POST /compatibility/subjects/s/versions", body(avro("g")))
        expectEqual(verdict["is_compatible"]?.boolValue, true)
        // Besides them, the request's schema as it was sent and as it is printed.
        #expect((9...10).contains(registry.core.statistics.parsedSchemas - before))
    }

    @Test func `a soft deletion parses nothing`() {
        registry.register("s", Self.large("a"))
        let small = TestRegistry(registry.log, memoryBytes: 1 << 20)
        small.ask("DELETE /subjects/s")
        expectEqual(small.core.statistics.parsedSchemas, 1)
    }
}
