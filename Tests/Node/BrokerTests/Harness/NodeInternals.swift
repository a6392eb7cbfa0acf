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

// Unchecked: the simulator runs all loops on one thread, so a test may read a shard's counts.
extension PartitionFetches: @unchecked Sendable {}

extension Node {
    var maintenance: [ShardMaintenance] { partitions.maintenance }
}
