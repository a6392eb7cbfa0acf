import KafkaProtocol
import Platform
import Raft
import Simulator
import TestSupport
import Testing

@testable import NodeCore
@testable import Partitions

/// Produces between their append and their response.
struct ProducePurgatoryTests {
    private final class Wait: ProduceWait {
        var done: (AppendResult) -> Void = { _ in }

        override func completed() { done(results[0]) }
    }

    private final class Responses {
        var all: [String] = []

        func produce(
            _ lastOffset: Offset,
            deadline: MonotonicTime = .max,
            then next: @escaping () -> Void = {}
        ) -> ProducePurgatory.Produce {
            let wait = Wait(count: 1, deadline: deadline)
            wait.expect(0, AppendResult(error: .none))
            wait.done = { [self] result in
                all.append(result.error == .none ? "\(lastOffset)" : "\(lastOffset) failed")
                next()
            }
            wait.release()
            return .init(wait: wait, slot: 0, lastOffset: lastOffset, deadline: deadline)
        }
    }

    private let purgatory = ProducePurgatory()
    private let responses = Responses()

    @Test func `a retry is acknowledged with its batch and not with later ones`() {
        for offset: Offset in [0, 1, 2] { purgatory.awaitCommit(responses.produce(offset)) }
        purgatory.awaitCommit(ofRetry: responses.produce(0))
        purgatory.committed(below: 1)
        expectEqual(responses.all, ["0", "0"])
        purgatory.committed(below: 3)
        expectTrue(responses.all == ["0", "0", "1", "2"])
        expectTrue(purgatory.isEmpty)
    }

    @Test func `each produce waits for its own condition`() {
        purgatory.awaitReplicas(responses.produce(0), at: LogIndex(10))
        purgatory.awaitDisk(responses.produce(1), at: LogIndex(11))
        purgatory.awaitDisk(responses.produce(2), at: LogIndex(12))
        purgatory.awaitReplicas(responses.produce(3), at: LogIndex(13))
        purgatory.persisted(through: LogIndex(11))
        expectEqual(responses.all, ["1"])
        purgatory.committed(below: 3)
        expectEqual(responses.all, ["1", "2"])
        purgatory.replicated(through: LogIndex(13), committedBelow: 3)
        expectTrue(responses.all == ["1", "2", "0"])
        expectTrue(purgatory.awaitsReplicas)
    }

    @Test func `only produces past their deadline expire`() {
        purgatory.awaitCommit(responses.produce(0, deadline: 30))
        purgatory.awaitCommit(responses.produce(1, deadline: 10))
        purgatory.awaitDisk(responses.produce(2, deadline: 20), at: LogIndex(2))
        purgatory.awaitCommit(responses.produce(3, deadline: 30))
        purgatory.expire(at: 9)
        #expect(responses.all.isEmpty)
        purgatory.expire(at: 10)
        expectEqual(responses.all, ["1 failed"])
        purgatory.expire(at: 20)
        purgatory.committed(below: 4)
        expectEqual(responses.all, ["1 failed", "2 failed", "0", "3"])
    }

    @Test func `a produce added by a response waits for its own commit`() {
        let next = responses.produce(2)
        purgatory.awaitCommit(responses.produce(0) { purgatory.awaitCommit(next) })
        purgatory.awaitCommit(responses.produce(1))
        purgatory.committed(below: 2)
        expectEqual(responses.all, ["0", "1"])
        purgatory.failAll(with: .notLeaderOrFollower)
        expectTrue(responses.all == ["0", "1", "2 failed"])
        expectTrue(purgatory.isEmpty)
    }

    @Test(arguments: [(1, AppendPoint.written), (1, .committed), (3, .written)])
    func `a stalled disk gets five seconds beyond the timeout once`(
        replicas: Int,
        point: AppendPoint
    ) throws {
        let cluster = try PartitionCluster(replicas)
        let leader = try cluster.leader()
        try cluster.settle()
        cluster.run(1_000)
        for node in cluster.nodes { node.platform?.holdUp(workers: "wal", for: .seconds(30)) }
        // Too large to be written on the loop itself.
        let batch = RecordBatch.of(String(repeating: "x", count: 100 << 10))
        let response = leader.beginProduce(batch, until: point, timeout: 1_000)
        cluster.run(5_900)
        expectNil(response.value)
        cluster.run(300)
        expectEqual(response.value?.error, .requestTimedOut)
    }
}
