import Arguments
import KafkaProtocol
import Security
import TestSupport
import Testing

@testable import KafkaClient
@testable import chronik

struct OffsetPlanTests {
    private let bounds = OffsetBounds(start: 10, end: 20)
    private let first = TopicPartition(topic: "t", partition: 0)
    private let second = TopicPartition(topic: "t", partition: 1)

    @Test func `a target stays within the log`() {
        let cases: [(OffsetTarget, Int64)] = [
            (.start, 10), (.end, 20), (.offset(3), 10), (.offset(12), 12), (.offset(99), 20),
            (.shift(-2), 13), (.shift(-9), 10), (.shift(9), 20), (.shift(.max), 20),
            (.shift(.min), 10),
        ]
        for (target, offset) in cases {
            expectEqual(target.offset(in: bounds, committed: 15), offset)
        }
    }

    @Test func `a time after the last record is the end`() {
        expectEqual(OffsetTarget.time(5).offset(in: bounds), 20)
        expectEqual(
            OffsetTarget.time(5).offset(in: OffsetBounds(start: 10, end: 20, atTime: 14)),
            14
        )
    }

    @Test func `a shift needs an offset in every partition`() throws {
        let seek = try Seek([(first, bounds)], from: [first: 15], to: .shift(-1))
        expectEqual(seek.steps, [.init(partition: first, old: 15, new: 14, lag: 6)])
        #expect(throws: CommandError.self) {
            try Seek([(first, bounds), (second, bounds)], from: [first: 15], to: .shift(-1))
        }
    }

    @Test func `a truncation neither moves a start back nor passes an end`() throws {
        let logs = [(first, bounds), (second, OffsetBounds(start: 0, end: 8))]
        let truncation = try Truncation(logs, before: .offset(8))
        expectEqual(truncation.newStarts, [first: 10, second: 8])
        expectEqual(truncation.plan.steps.rows.map { $0[5].text }, ["0", "8"])
        #expect(throws: CommandError.self) { try Truncation(logs, before: .offset(9)) }
    }

    @Test func `a selection is a topic or some of its partitions`() {
        let parse = PartitionSelection.kind.parse
        expectEqual(parse("t"), .init(topic: "t", partitions: nil))
        expectEqual(parse("t:0,2"), .init(topic: "t", partitions: [0, 2]))
        for text in ["", ":0", "t:", "t:-1", "t:0,", "t:0:1"] { expectNil(parse(text)) }
    }

    @Test func `a total is unknown if a term is`() {
        expectEqual([Int64?]([1, 2]).total, 3)
        expectNil([Int64?]([1, nil]).total)
        expectNil([Int64?]([1, .max]).total)
    }
}

struct AclSelectionTests {
    private let alice = Principal(user: "alice")
    private let topic = AclSelection.Resource(type: .topic, name: "orders")

    @Test func `a shorthand needs its resources and no others`() throws {
        let group = AclSelection.Resource(type: .group, name: "billing")
        var selection = AclSelection(principals: [alice], resources: [topic], roles: [.consumer])
        #expect(throws: CommandError.self) { try selection.bindings() }
        selection.resources.append(group)
        try expectEqual(selection.bindings().map(\.operation), [.read, .describe, .read])
        selection.roles = [.producer]
        #expect(throws: CommandError.self) { try selection.bindings() }
    }

    @Test func `a wildcard is listed for a name but not revoked with it`() {
        let selection = AclSelection(principals: [alice], resources: [topic])
        let wider = [
            AclBinding(.allow, Principal(user: "*"), .read, on: .topic, "orders"),
            AclBinding(.allow, alice, .read, on: .topic, "*"),
            AclBinding(.allow, alice, .read, on: .topic, "orders", pattern: .prefixed),
            AclBinding(.deny, alice, .read, on: .topic, "orders"),
        ]
        expectTrue(wider.allSatisfy(selection.isAffected))
        #expect(!wider.contains(where: selection.names))
        expectTrue(
            selection.names(AclBinding(.allow, alice, host: "::1", .all, on: .topic, "orders"))
        )
        expectTrue(
            !selection.isAffected(by: AclBinding(.allow, alice, .read, on: .group, "orders"))
        )
    }

    @Test func `a password is one line of text`() throws {
        try expectEqual(NewPassword.line(Array(" a b \r\n".utf8)), Array(" a b ".utf8))
        let long = [UInt8](repeating: 0x61, count: 1_025)
        for bytes in [[], [0x0a], [0x61, 0x0a, 0x62], [0xff], [0x61, 0], long] {
            #expect(throws: CommandError.self) { try NewPassword.line(bytes) }
        }
    }
}
