import KafkaProtocol
import Platform
import ServerDefaults
import TestSupport
import Testing

@testable import Coordinators

struct TransactionReplayTests {
    private static let ids = ["t", "u", "v"]
    private static let partitions = (0..<4).map {
        TopicPartition(topic: "p\($0 / 2)", partition: $0)
    }

    @Test(arguments: 0..<sized(10, full: 30) as Range<UInt64>)
    func `replay equals live state under random requests and faults`(seed: UInt64) throws {
        var numbers = DrawnNumbers(state: seed)
        let harness = TransactionHarness { $0.options.idExpiration = 15_000 }
        _ = try harness.initialize(at: 32_760)
        for _ in 0..<600 { Self.step(harness, &numbers) }
        let live = harness.shard.transactions
        expectEqual(harness.replayed(harness.log).transactions, live)
        let snapshot = harness.shard.snapshotKeys.flatMap { harness.shard.records(of: $0) }
        expectEqual(harness.replayed(snapshot).transactions, live)

        (harness.markerErrors, harness.hasProducerIDs) = ([:], true)
        for _ in 0..<3 {
            harness.settle()
            harness.pass(10_000)
        }
        expectTrue(harness.shard.transactions.values.allSatisfy { !$0.state.isOpen })
        expectEqual(harness.replies.count, harness.submitted)
        expectEqual(harness.observer.openTransactions, 0)
        expectEqual(harness.shard.nextDeadline, .max)
        expectTrue(harness.replies.values.allSatisfy { $0.producer?.epoch != Int16.max })
        try Self.checkTransitions(harness)
    }

    private static func step(_ harness: TransactionHarness, _ numbers: inout DrawnNumbers) {
        let id = ids[numbers.below(ids.count)]
        var producer = harness.shard.transactions[id]?.nextProducer ?? .init(id: 0, epoch: 0)
        if numbers.below(8) == 0 { producer.epoch -= 1 }
        let spoken = TransactionProtocol.both[numbers.below(2)]
        let partition = partitions[numbers.below(partitions.count)]
        switch numbers.below(100) {
        case 0..<5:
            let current = numbers.below(2) == 0 ? producer : nil
            harness.submit(.initialize(timeoutMilliseconds: 10_000, current: current), for: id)
        case 5..<22: harness.submit(.add([partition], producer, spoken), for: id)
        case 22..<32:
            harness.submit(
                .end(numbers.below(3) == 0 ? .abort : .commit, producer, spoken),
                for: id
            )
        case 32..<62 where !harness.writes.isEmpty: harness.finishWrite()
        case 62..<66 where !harness.writes.isEmpty:
            harness.finishWrite(.requestTimedOut, commits: numbers.below(2) == 0)
        case 66..<86 where !harness.actions.isEmpty:
            harness.markerErrors = numbers.below(4) == 0 ? [partition: .notLeaderOrFollower] : [:]
            harness.hasProducerIDs = numbers.below(5) > 0
            harness.performAction(at: numbers.below(harness.actions.count))
        case 86..<95: harness.pass(numbers.below(6) == 0 ? 6_000 : 60)
        case 95..<98: harness.removeExpired()
        case 98..<100:
            harness.failOver(committing: numbers.below(3), toSameNode: numbers.below(2) == 0)
        default: break
        }
    }

    /// The log follows the state machine, and each completed transaction has all its markers.
    private static func checkTransitions(_ harness: TransactionHarness) throws {
        var states: [String: TransactionMetadata] = [:]
        var completed = 0
        for record in harness.log {
            let (id, next) = try unwrap(TransactionRecords.decode(record))
            defer { states[id] = next }
            guard let last = states[id] else {
                expectEqual(next?.state, .empty)
                continue
            }
            guard let next else {
                expectTrue(!last.state.isOpen)
                continue
            }
            expectTrue(
                next.producer.id > last.producer.id || next.producer.epoch >= last.producer.epoch
            )
            if last.state == .ongoing {
                expectTrue(next.state.isOpen)
                expectTrue(last.partitions.allSatisfy { next.contains($0) })
            } else if last.state.isPrepared {
                completed += 1
                expectTrue(!next.state.isOpen)
                expectTrue(next.state.outcome == last.state.outcome)
                let marked = harness.markers.filter {
                    $0.marker.producer == last.producer && $0.marker.outcome == last.state.outcome
                }
                #expect(Set(last.partitions).isSubset(of: marked.map(\.partition)))
            } else {
                #expect([.empty, .ongoing, .prepareAbort].contains(next.state))
            }
        }
        #expect(completed > 0)
    }
}
