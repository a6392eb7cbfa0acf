import BucketReplication
import ClusterMetadata
import Coordinators
import LogStorage
import NodeCore
import ObjectStorage
import Platform
import RaftRuntime
import Registry
import ShareDelivery
import Simulator
import Tables
import WriteAheadLog
import WriteCaching

extension CoverageMark {
    /// How often each mark was hit, always in the same order.
    static var tally: [(mark: CoverageMark, count: Int)] {
        let modules = [
            writeAheadLogMarks, raftRuntimeMarks, logStorageMarks, clusterMetadataMarks,
            coordinatorsMarks, objectStorageMarks, nodeMarks, shareDeliveryMarks, registryMarks,
            simulatorMarks, undoWorkloadMarks, writeCachingMarks, bucketReplicationMarks,
            tableMarks,
        ]
        return modules.joined().map { ($0, $0.count) }
    }
}
