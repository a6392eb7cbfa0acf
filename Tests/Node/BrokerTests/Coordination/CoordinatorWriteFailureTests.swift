import KafkaMessages
import KafkaProtocol
import Platform
import Raft
import RaftRuntime
import ServerDefaults
import TestSupport
import Testing

@testable import Broker
@testable import NodeCore
@testable import Partitions

/// A coordinator whose partition refuses writes at once, while it still leads.
struct CoordinatorWriteFailureTests {
    @Test(arguments: [false, true])
    func `fencing a transaction during a leadership transfer is refused for now`(
        bumpsEpoch: Bool
    ) throws {
        let cluster = try NodeCluster(3, seed: 1) { $0.broker.options.transactionPartitions = 1 }
        let zombie = try TransactionalProducer(cluster, bumpsEpoch: bumpsEpoch)
        let coordinator = try zombie.coordinator()
        try cluster.createTopic("a", on: [[coordinator.id]])
        try zombie.send("1", to: "a")

        // The transfer lasts until Raft gives it up, since its target is down.
        let target = NodeID(coordinator.id.rawValue % 3 + 1)
        cluster.machine(target).kill()
        let shards = try unwrap(coordinator.node).admin.shards
        try cluster.perform { _ in
            for shard in shards { try await shard.transferTransactionState(to: target) }
        }
        var request = InitProducerIdRequest()
        (request.transactionalId, request.transactionTimeoutMs) = (zombie.id, 1_000)
        let response = try cluster.ask(request, version: 5, of: coordinator)
        expectEqual(response.errorCode, ErrorCode.concurrentTransactions.rawValue)

        let successor = try TransactionalProducer(cluster, bumpsEpoch: bumpsEpoch)
        try expectEqual(successor.stableLog(of: "a"), ["1", "abort"])
    }
}

extension PartitionShard {
    fileprivate func transferTransactionState(to node: NodeID) throws {
        let id = TopicPartition(topic: "__transaction_state", partition: 0)
        try partition(id)?.replica.transferLeadership(to: ReplicaID(UInt64(node.rawValue)))
    }
}
