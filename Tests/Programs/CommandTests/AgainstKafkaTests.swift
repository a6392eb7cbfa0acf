import TestSupport
import Testing

@testable import chronik

struct AgainstKafkaTests {
    private static let rate = "leader.replication.throttled.rate"
    private static let move = "cluster reassign t --to 1 --throttle 1MiB --yes"

    @Test func `a move is throttled on every broker, and the earlier values return`() throws {
        let before = MockKafka.State(configs: ["4/2": [Self.rate: "77"]])
        let kafka = MockKafka(before)
        try expectEqual(kafka.chronik(Self.move).output, "{\"reassigned\":1}\n")
        let during = try unwrap(kafka.history.first { $0.state.target != nil }).state.configs
        expectEqual(
            (0..<3).map { during["4/\($0)"]?[Self.rate] },
            ["1048576", "1048576", "1048576"]
        )
        expectEqual(during["2/t"]?["follower.replication.throttled.replicas"], "*")
        expectEqual(kafka.state, MockKafka.State(configs: before.configs, replicas: [1]))
    }

    @Test func `the next run does not take a removed throttle for the operator's`() throws {
        let kafka = MockKafka()
        try kafka.chronik(Self.move)
        try kafka.chronik("cluster reassign t --to 2 --yes")
        expectEqual(kafka.state, MockKafka.State(replicas: [2]))
    }

    @Test func `a move that someone cancels is reported, and leaves no throttle`() throws {
        let kafka = MockKafka()
        kafka.endOfMove = { $0.replicas = [0] }
        let error = #expect(throws: CommandError.self) { try kafka.chronik(Self.move) }
        expectEqual(
            error?.message,
            "t-0 is on nodes 0, not on 1: its move was cancelled or changed"
        )
        expectEqual(kafka.state, MockKafka.State())
    }

    @Test func `a failed move that leaves its throttle says so`() {
        let (kafka, terminal) = (MockKafka(), RecordingTerminal())
        kafka.endOfMove = { [unowned kafka] in
            $0.replicas = [0]
            kafka.deniesConfigChanges = true
        }
        #expect(throws: CommandError.self) { try kafka.chronik(Self.move, on: terminal) }
        #expect(!kafka.state.configs.isEmpty)
        expectContains(terminal.text(of: .error), "the throttle may still be set")
    }

    @Test func `a broker that is down at the end loses its throttle in a later run`() throws {
        let kafka = MockKafka()
        kafka.endOfMove = { [unowned kafka] in
            $0.replicas = [1]
            kafka.down = [2]
        }
        expectTrue(try kafka.chronik(Self.move).notes.contains("broker 2 is down and keeps"))
        expectEqual(Array(kafka.state.configs.keys), ["4/2"])
        kafka.down = []
        try kafka.chronik("cluster reassign --cancel")
        #expect(kafka.state.configs.isEmpty)
    }

    @Test(arguments: ["--topic t", "--broker 1"])
    func `config set and unset print the new value`(resource: String) throws {
        let (kafka, key) = (MockKafka(), "min.cleanable.dirty.ratio")
        let set = try kafka.chronik("config set \(resource) \(key)=0.250")
        expectTrue(set.output.contains(#""old_value":"0.5","value":"0.25""#))
        let unset = try kafka.chronik("config unset \(resource) \(key)")
        expectTrue(unset.output.contains(#""old_value":"0.25","value":"0.5""#))
        expectEqual(set.notes + unset.notes, "")
    }

    @Test func `quota set and unset print the new quota`() throws {
        let kafka = MockKafka()
        let set = try kafka.chronik("quota set --user alice producer_byte_rate=1024")
        expectTrue(set.output.contains(#""producer_byte_rate":1024"#))
        let unset = try kafka.chronik("quota unset --user alice")
        expectTrue(unset.output.contains(#""producer_byte_rate":null"#))
    }
}
