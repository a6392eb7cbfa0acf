import Coordinators
import KafkaProtocol
import LogStorage
import Platform
import TestSupport
import Testing

@testable import ShareDelivery

struct StartRefusalTests {
    private func refusal(of group: String, among count: Int, memory: Int = .max) -> StartRefusal? {
        var table = ShareTable()
        for number in 0..<count {
            table.apply(ShareCommand(group: "g\(number)", stateEpoch: 1, .start(at: 0)))
        }
        return StartRefusal(
            of: group,
            in: TopicPartition(topic: "jobs", partition: 3),
            table,
            memory: MemoryShare(limit: memory),
            now: 0
        )
    }

    @Test func `a group that finds no capacity is reported with the remedy, while it asks`() throws
    {
        let evicted = try unwrap(refusal(of: "new", among: 1_000))
        let failure = try unwrap(evicted.failure(at: MonotonicTime(.seconds(2))))
        expectTrue(failure.hasPrefix("share group \"new\" cannot start in jobs-3"))
        expectTrue(failure.hasSuffix("it has 1000 share groups; delete unused ones"))
        expectNil(evicted.failure(at: MonotonicTime(.seconds(10))))
        let full = try unwrap(refusal(of: "new", among: 1, memory: 0)?.failure(at: 0))
        expectTrue(full.hasSuffix("raise memory.bytes"))
    }

    @Test func `a reset and a partition's first group are never refused`() {
        expectNil(refusal(of: "new", among: 999))
        expectNil(refusal(of: "g0", among: 1_000, memory: 0))
        expectNil(refusal(of: "new", among: 0, memory: 0))
    }
}
