import KafkaProtocol

@testable import Broker
@testable import ControlPlane
@testable import LogMaintenance
@testable import NodeCore
@testable import Operations
@testable import Partitions

extension NodeAdmin {
    var shards: [PartitionShard] { cluster.shards }
    var metadata: MetadataService { cluster.metadata }
    var published: PublishedImage { cluster.published }

    func metadataLeader() async -> NodeID? { await cluster.metadataLeader() }
}

extension Node {
    var maintenance: [ShardMaintenance] { partitions.maintenance }
}
