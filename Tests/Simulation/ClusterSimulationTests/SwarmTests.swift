import ClusterMetadata
import KafkaProtocol
import KafkaWire
import TestSupport
import Testing

@testable import ClusterSimulation

struct SwarmTests {
    private let day = SwarmPlan.day

    /// Records of one key, at the offsets of their ids.
    private func ledger(_ topic: String, _ states: SwarmLedger.State...) -> SwarmLedger {
        var ledger = SwarmLedger(groups: ["billing", SwarmPlan.shareGroup])
        for (id, state) in states.enumerated() {
            let partition = TopicPartition(topic: topic, partition: 0)
            ledger.send(
                .init(
                    id: id,
                    partition: partition,
                    topicID: .zero,
                    key: "k",
                    isTombstone: false,
                    isTransactional: false,
                    time: 0
                )
            )
            ledger.place(id, at: Int64(id))
            ledger.complete(id, as: state)
        }
        return ledger
    }

    @Test func `retention excuses a consumer group but not a queue`() {
        var ledger = ledger("orders", .acknowledged, .sent)
        let rest = "never got record 0 at 0 of orders-0, of 1"
        expectEqual(ledger.firstUndelivered(at: 6 * day), #"["billing", "workers"] "# + rest)
        expectEqual(ledger.firstUndelivered(at: 7 * day), #"["workers"] "# + rest)
        ledger.deliver(0, to: "workers")
        expectNil(ledger.firstUndelivered(at: 7 * day))
    }

    @Test func `only a record that may be committed supersedes another`() {
        let ledger = ledger("changelog", .acknowledged, .acknowledged, .aborted)
        expectNil(ledger.firstMissing(in: [1: 1], at: 30 * day))
        for found in [[0: 0], [1: 5]] as [[Int: Int64]] {
            expectEqual(
                ledger.firstMissing(in: found, at: 30 * day),
                "a new reader lacks record 1 at 1 of changelog-0, of 1"
            )
        }
    }

    @Test func `a loss that is named for one group excuses nothing else`() {
        var ledger = ledger("orders", .acknowledged)
        ledger.excuse(for: "billing") { _ in true }
        expectEqual(ledger.entries[0]?.awaited, ["workers"])
        #expect(ledger.firstMissing(in: [:], at: 0) != nil)
        ledger.excuse { _ in true }
        expectNil(ledger.firstMissing(in: [:], at: 0) ?? ledger.firstUndelivered(at: 0))
    }

    @Test func `an accepted job returns neither to a later request nor for a second acceptance`() {
        var accepted = AcceptedJobs()
        let job = AcceptedJobs.Job(id: 3, offset: 7)
        for time: Int64 in [5, 9] {
            expectNil(accepted.confirm(job, by: "a", askedAt: 1, at: time))
        }
        expectNil(accepted.flaw(ofDelivering: job, askedAt: 4))
        expectEqual(
            accepted.flaw(ofDelivering: job, askedAt: 5),
            "job 3 at 7 returns after its acceptance"
        )
        expectEqual(
            accepted.confirm(job, by: "b", askedAt: 4, at: 9),
            "job 3 at 7 is accepted twice"
        )
    }

    @Test func `a job from before the queue may have moved back is not judged`() {
        var accepted = AcceptedJobs()
        let job = AcceptedJobs.Job(id: 3, offset: 7)
        expectNil(accepted.confirm(job, by: "a", askedAt: 1, at: 2))
        accepted.suspend()
        expectNil(accepted.confirm(job, by: "b", askedAt: 3, at: 4))
        accepted.resume(at: 6)
        expectNil(accepted.confirm(job, by: "c", askedAt: 5, at: 7))
        expectNil(accepted.flaw(ofDelivering: job, askedAt: 8))
        expectNil(accepted.confirm(job, by: "d", askedAt: 8, at: 9))
        expectTrue(accepted.flaw(ofDelivering: job, askedAt: 10) != nil)
    }

    @Test func `every topic key and group key has a simulated change, or a reason to have none`() {
        expectEqual(KeyChange.ofTopics.keys.sorted(), ConfigurationKey.all.map(\.name).sorted())
        expectEqual(
            KeyChange.ofGroups.keys.sorted(),
            GroupConfigurationKey.all.map(\.definition.name)
        )
        let definitions = ConfigurationKey.all + GroupConfigurationKey.all.map(\.definition)
        for key in definitions {
            switch KeyChange.ofTopics[key.name] ?? KeyChange.ofGroups[key.name] {
            case .value(let value, _, _):
                let stored = try? key.validated(value, at: .newest)
                expectEqual(stored, value)
                let current = SwarmPlan.queueConfigs.first { $0.name == key.name }?.value
                expectTrue(value != current ?? key.defaultValue, "\(key.name) does not change")
            case .never(let reason): expectTrue(!reason.isEmpty, "\(key.name) has no reason")
            case .by, nil: break
            }
        }
    }

    @Test func `a weekly sawtooth is level, and steady growth or an unknown figure is not`() {
        func growth(_ bytes: (Int) -> Int?) -> String? {
            UsageSeries(days: (0..<30).map { [1, bytes($0), 0] }).growth
        }
        expectNil(growth { 7 + $0 % 7 })
        expectEqual(growth { $0 }, "disk grew from 19 to 26 bytes in the last week")
        expectEqual(
            UsageSeries(days: (0..<30).map { [1, 1, $0] }).growth,
            "bucket grew from 19 to 26 bytes in the last week"
        )
        expectEqual(growth { _ in nil }, "disk cannot be measured")
    }
}
