import Coordinators
import KafkaProtocol
import LogStorage
import Platform
import Testing

@testable import ShareDelivery

@Suite struct StartRefusalTests {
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
        let evicted = try #require(refusal(of: "new", among: 1_000))
        let failure = try #require(evicted.failure(at: .seconds(2)))
        #expect(failure.hasPrefix("share group \"new\" cannot start in jobs-3"))
        #expect(failure.hasSuffix("it has 1000 share groups; delete unused ones"))
        #expect(evicted.failure(at: .seconds(10)) == nil)
        let full = try #require(refusal(of: "new", among: 1, memory: 0)?.failure(at: 0))
        #expect(full.hasSuffix("raise memory.bytes"))
    }

    @Test func `a reset and a partition's first group are never refused`() {
        #expect(refusal(of: "new", among: 999) == nil)
        #expect(refusal(of: "g0", among: 1_000, memory: 0) == nil)
        #expect(refusal(of: "new", among: 0, memory: 0) == nil)
    }
}
