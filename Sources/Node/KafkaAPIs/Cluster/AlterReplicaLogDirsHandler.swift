import ClusterMetadata
import ControlPlane
import KafkaMessages
import KafkaProtocol
import KafkaServer
import Partitions
import Platform
import RecordAPIs

/// AlterReplicaLogDirs: a node has one data directory, so naming it succeeds and nothing moves.
struct AlterReplicaLogDirsHandler: RequestHandler {
    static let versions: ClosedRange<Int16> = 1...2

    let cache: MetadataCache
    let dataDisk: DataDisk

    func handle(
        _ request: AlterReplicaLogDirsRequest,
        _ context: RequestContext
    ) async -> AlterReplicaLogDirsResponse? {
        let (files, directory) = (dataDisk.files, dataDisk.dataDirectory)
        let own = await dataDisk.coldReader.run { try? files.absolutePath(directory) }
        let image = cache.image
        return request.response { path, name, index in
            guard let own else { return .kafkaStorageError }
            guard path == own else { return .logDirNotFound }
            // A long name is not hashed once per partition.
            guard name.utf8.count < 256, let topic = image.topic(name),
                topic.partitions.indices.contains(Int(index))
            else { return .unknownTopicOrPartition }
            // kafka-reassign-partitions asks again until the reassignment has reached this node.
            let isHosted = topic.partitions[Int(index)].assignment.isHosted(on: cache.nodeID)
            return isHosted ? .none : .replicaNotAvailable
        }
    }
}

extension AlterReplicaLogDirsRequest {
    /// One result per partition; of a repeated one the last directory counts, as in Kafka.
    func response(
        _ error: (_ path: String, _ topic: String, _ partition: Int32) -> ErrorCode
    ) -> AlterReplicaLogDirsResponse {
        var errors: [String: [Int32: ErrorCode]] = [:]
        for directory in dirs {
            for topic in directory.topics {
                var codes = errors.removeValue(forKey: topic.name) ?? [:]
                for index in topic.partitions {
                    codes[index] = error(directory.path, topic.name, index)
                }
                errors[topic.name] = codes
            }
        }
        var response = AlterReplicaLogDirsResponse()
        response.results = errors.sorted { $0.key < $1.key }.map { name, codes in
            var topic = AlterReplicaLogDirsResponse.AlterReplicaLogDirTopicResult()
            topic.topicName = name
            topic.partitions = codes.sorted { $0.key < $1.key }.map { index, code in
                var partition = AlterReplicaLogDirsResponse.AlterReplicaLogDirPartitionResult()
                (partition.partitionIndex, partition.errorCode) = (index, code.rawValue)
                return partition
            }
            return topic
        }
        return response
    }
}
