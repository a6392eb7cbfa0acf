import ClusterMetadata
import ControlPlane
import Coordinators
import KafkaProtocol
import Partitions
import Platform

/// The group and transaction coordinators of a node.
package struct NodeCoordinators: InternalTopicOwners {
    let groups: GroupService
    let transactions: TransactionService

    package init(groups: GroupService, transactions: TransactionService) {
        self.groups = groups
        self.transactions = transactions
    }

    package func makeState(
        of id: TopicPartition,
        on loop: EventLoop
    ) async -> (any ReplicatedState)? {
        switch InternalTopic(rawValue: id.topic) {
        case .consumerOffsets: await groups.makeState(partition: id.partition, on: loop)
        case .transactionState: await transactions.makeState(partition: id.partition, on: loop)
        case .clusterMetadata, nil: nil
        }
    }

    package func topicDeleted(_ topic: MetadataImage.Topic) async {
        await groups.broadcast { $0.topicDeleted(topic.name, id: topic.id, now: $1) }
    }

    package func topicsGrew() async {
        await groups.broadcast { $0.shares.topicsGrew(now: $1) }
    }
}
