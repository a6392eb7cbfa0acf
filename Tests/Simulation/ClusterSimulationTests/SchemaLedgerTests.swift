import KafkaHistory
import Testing

@testable import ClusterSimulation

/// Each test goes on from two versions of a subject, acknowledged at the times 1 and 3.
struct SchemaLedgerTests {
    private let first = Self.entry(version: 1, id: 1, "a")
    private let second = Self.entry(version: 2, id: 2, "b")
    private var ledger = SchemaLedger()

    init() {
        ledger.see(first, during: 0...1)
        ledger.see(second, during: 2...3)
    }

    private static func entry(
        of subject: String = "s",
        version: Int64,
        id: Int64,
        _ schema: String,
        _ state: SchemaLedger.State = .live
    ) -> SchemaLedger.Entry {
        let version = SchemaLedger.Version(subject: subject, number: version)
        return SchemaLedger.Entry(version: version, id: id, schema: schema, state: state)
    }

    private mutating func expect(
        _ rules: [HistoryViolation.Rule],
        sourceLocation: SourceLocation = #_sourceLocation
    ) {
        let found = ledger.takeViolations()
        #expect(found.map(\.rule) == rules, "\(found)", sourceLocation: sourceLocation)
    }

    @Test mutating func `subjects share the id of a schema, and an id names no second one`() {
        ledger.see(Self.entry(of: "other", version: 1, id: 2, "b"), during: 4...5)
        expect([])
        ledger.see(Self.entry(of: "third", version: 1, id: 2, "c"), during: 4...5)
        expect([.twoSchemas])
    }

    @Test mutating func `each context has ids of its own`() {
        ledger.see(Self.entry(of: ":.a:s", version: 1, id: 2, "c"), during: 4...5)
        expect([])
        ledger = ledger.restored(requestedAt: 0)
        ledger.see(id: 2, in: ".a", naming: "b")
        expect([.twoSchemas])
    }

    @Test mutating func `a version agrees with its neighbours`() {
        ledger.see(Self.entry(version: 3, id: 3, "c_int"), during: 4...5)
        ledger.see(Self.entry(version: 5, id: 5, "e_string"), during: 4...5)
        expect([])
        ledger.see(Self.entry(version: 4, id: 4, "d_int"), during: 4...5)
        expect([.wrongResponse])
    }

    @Test mutating func `a version names no second schema`() {
        ledger.see(Self.entry(version: 2, id: 3, "c"), during: 2...3)
        expect([.twoSchemas])
    }

    @Test mutating func `a list lacks only what was acknowledged after it was asked for`() {
        ledger.see(all: [first], during: 2...9)
        ledger.see(all: [first, second], during: 4...9)
        expect([])
        ledger.see(all: [first], during: 4...9)
        expect([.schemaChangeLost])
    }

    @Test mutating func `a version is deleted only as far as somebody asked`() {
        ledger.see(first.version, as: .softDeleted, during: 4...5)
        expect([.schemaChangeLost])
        ledger.request(.softDeleted, of: first.version)
        ledger.see(first.version, as: .softDeleted, during: 4...5)
        expect([])
        ledger.see(all: [second], during: 6...7)
        expect([.schemaChangeLost])
    }

    @Test(arguments: [.softDeleted, .absent] as [SchemaLedger.State])
    mutating func `a deletion may be seen late, and is never undone`(state: SchemaLedger.State) {
        ledger.request(state, of: first.version)
        ledger.see(first, during: 4...5)
        ledger.see(first.version, as: state, during: 6...7)
        ledger.see(first, during: 6...9)
        expect([])
        ledger.see(first, during: 8...9)
        expect([.schemaChangeLost])
    }

    @Test mutating func `a restore may lose a later version and reuse its number, not its id`() {
        ledger = ledger.restored(requestedAt: 2)
        ledger.see(all: [first], during: 0...1)
        ledger.see(Self.entry(version: 2, id: 100_002, "c"), during: 2...3)
        expect([])
        ledger.see(id: 2, naming: "d")
        expect([.twoSchemas])
    }

    @Test mutating func `a restore keeps what was acknowledged before its point`() {
        ledger = ledger.restored(requestedAt: 4)
        ledger.see(all: [first], during: 0...1)
        expect([.schemaChangeLost])
    }
}
