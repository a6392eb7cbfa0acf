import ClusterMetadata
import ControlPlane
import KafkaMessages
import KafkaProtocol
import KafkaServer
import LogStorage
import Partitions
import Platform
import RecordAPIs

/// DescribeLogDirs: the data directory's volume, and the sizes of this node's replicas.
struct DescribeLogDirsHandler: RequestHandler {
    static let versions: ClosedRange<Int16> = 1...5

    let cache: MetadataCache
    let dataDisk: DataDisk

    private typealias Directory = DescribeLogDirsResponse.DescribeLogDirsResult

    func handle(
        _ request: DescribeLogDirsRequest,
        _ context: RequestContext
    ) async -> DescribeLogDirsResponse? {
        let (files, path) = (dataDisk.files, dataDisk.dataDirectory)
        var directory = await dataDisk.coldReader.run { Self.volume(path, files) }
        if directory.errorCode == ErrorCode.none.rawValue {
            directory.topics = await topics(request.topics)
        }
        directory.isCordoned = cache.image.entityConfigs.isCordoned(cache.nodeID)
        var response = DescribeLogDirsResponse()
        response.results = [directory]
        return response
    }

    /// Blocks on the file system.
    private static func volume(_ path: String, _ files: FileSystem) -> Directory {
        var directory = Directory()
        directory.logDir = path
        do {
            directory.logDir = try files.absolutePath(path)
            let space = try DiskSpace(at: DiskSpace.segmentsPath(under: path, in: files), in: files)
            (directory.totalBytes, directory.usableBytes) = (Int64(space.size), Int64(space.free))
        } catch {
            directory.errorCode = ErrorCode.kafkaStorageError.rawValue
        }
        return directory
    }

    /// The replicas on this node among those asked for; `nil` asks for all.
    private func topics(
        _ asked: [DescribeLogDirsRequest.DescribableLogDirTopic]?
    ) async -> [DescribeLogDirsResponse.DescribeLogDirsTopic] {
        var sizes: [TopicPartition: Int] = [:]
        for shard in cache.shards {
            // Batches that are not in a segment yet count: they are on disk in the write-ahead log.
            // So do the deleted records that are kept for undo.
            sizes.merge(await shard.readEach { $0.log.byteCount }) { first, _ in first }
        }
        var wanted: Set<TopicPartition> = []
        for topic in asked ?? [] {
            for index in topic.partitions {
                wanted.insert(TopicPartition(topic: topic.topic, partition: index))
            }
        }
        return cache.image.sortedTopics.compactMap { topic in
            var response = DescribeLogDirsResponse.DescribeLogDirsTopic()
            response.name = topic.name
            response.partitions = topic.partitions.compactMap { partition in
                let id = TopicPartition(topic: topic.name, partition: partition.index)
                guard let size = sizes[id], asked == nil || wanted.contains(id) else { return nil }
                // The offset lag stays 0: a log holds only committed records, so its end is the
                // replica's high watermark.
                var entry = DescribeLogDirsResponse.DescribeLogDirsPartition()
                entry.partitionIndex = partition.index
                entry.partitionSize = Int64(size)
                return entry
            }
            return response.partitions.isEmpty ? nil : response
        }
    }
}
