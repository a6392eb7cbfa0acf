import ClusterMetadata
import ControlPlane
import KafkaMessages
import KafkaProtocol
import KafkaServer
import NodeCore
import Partitions
import Platform
import RecordAPIs

/// ListOffsets: earliest, latest, by timestamp, and of the largest timestamp.
struct ListOffsetsHandler: RequestHandler {
    static let versions: ClosedRange<Int16> = 0...11
    let cache: MetadataCache
    let hasObjectStore: Bool

    /// How long searches wait for the object store, unless the request says; Kafka's default.
    private static let defaultTimeoutMilliseconds: Int32 = 30_000
    /// Lookups overlap if they may wait for the object store or for other replicas.
    private static let concurrentSearches = 64

    /// An entry of the request, and its place in the response.
    private struct Lookup {
        let topic: MetadataImage.Topic?
        let asked: ListOffsetsRequest.ListOffsetsPartition
        let position: (topic: Int, partition: Int)
    }

    func handle(
        _ request: ListOffsetsRequest,
        _ context: RequestContext
    ) async -> ListOffsetsResponse? {
        var response = ListOffsetsResponse()
        let image = cache.image
        var mentions: [TopicPartition: Int] = [:]
        for topic in request.topics {
            for partition in topic.partitions {
                let id = TopicPartition(topic: topic.name, partition: partition.partitionIndex)
                mentions[id, default: 0] += 1
            }
        }
        var lookups: [Lookup] = []
        for topic in request.topics {
            var reply = ListOffsetsResponse.ListOffsetsTopicResponse()
            reply.name = topic.name
            let known = image.topic(topic.name)
            for partition in topic.partitions {
                let id = TopicPartition(topic: topic.name, partition: partition.partitionIndex)
                // A repeated partition gets one error, so that no request repeats a search.
                guard let count = mentions.removeValue(forKey: id) else { continue }
                var entry = ListOffsetsResponse.ListOffsetsPartitionResponse()
                entry.partitionIndex = partition.partitionIndex
                if count > 1 {
                    entry.take(OffsetLookup(error: .invalidRequest), version: context.apiVersion)
                } else {
                    let slot = (response.topics.count, reply.partitions.count)
                    lookups.append(Lookup(topic: known, asked: partition, position: slot))
                }
                reply.partitions.append(entry)
            }
            response.topics.append(reply)
        }
        await perform(lookups, of: request, context, into: &response)
        return response
    }

    private func perform(
        _ lookups: [Lookup],
        of request: ListOffsetsRequest,
        _ context: RequestContext,
        into response: inout ListOffsetsResponse
    ) async {
        let version = context.apiVersion
        let timeout = request.timeoutMs > 0 ? request.timeoutMs : Self.defaultTimeoutMilliseconds
        let deadline =
            context.client.loop.clock.monotonic + .milliseconds(Int64(timeout))
        @Sendable func result(of lookup: Lookup) async -> (Lookup, OffsetLookup) {
            let found = await look(
                up: lookup.asked,
                in: lookup.topic,
                of: request,
                version: version,
                until: deadline
            )
            return (lookup, found)
        }
        func take(_ result: (lookup: Lookup, found: OffsetLookup)) {
            let (topic, partition) = result.lookup.position
            response.topics[topic].partitions[partition].take(result.found, version: version)
        }
        await withTaskGroup(of: (Lookup, OffsetLookup).self) { group in
            var started = 0
            for lookup in lookups {
                guard mayWait(OffsetQuery(timestamp: lookup.asked.timestamp, version: version))
                else {
                    take(await result(of: lookup))
                    continue
                }
                started += 1
                if started > Self.concurrentSearches, let done = await group.next() { take(done) }
                group.addTask { await result(of: lookup) }
            }
            for await done in group { take(done) }
        }
    }

    private func mayWait(_ query: OffsetQuery?) -> Bool {
        if case .earliest = query { return true }
        return hasObjectStore && query?.isSearch == true
    }

    private func look(
        up asked: ListOffsetsRequest.ListOffsetsPartition,
        in topic: MetadataImage.Topic?,
        of request: ListOffsetsRequest,
        version: Int16,
        until deadline: MonotonicTime
    ) async -> OffsetLookup {
        // Kafka's error for an isolation level that it does not know.
        guard (0...1).contains(request.isolationLevel) else {
            return OffsetLookup(error: .unknownServerError)
        }
        guard let query = OffsetQuery(timestamp: asked.timestamp, version: version) else {
            return OffsetLookup(error: .unsupportedVersion)
        }
        guard let topic, let partition = topic.partitions[checked: asked.partitionIndex] else {
            return OffsetLookup(error: .unknownTopicOrPartition)
        }
        return await cache.shard(of: partition).offset(
            of: TopicPartition(topic: topic.name, partition: partition.index),
            group: partition.groupID,
            query,
            clientEpoch: LeaderEpoch(asked.currentLeaderEpoch),
            isReadCommitted: request.isolationLevel == 1 && request.replicaId == -1,
            until: deadline
        )
    }
}

extension ListOffsetsResponse.ListOffsetsPartitionResponse {
    fileprivate mutating func take(_ found: OffsetLookup, version: Int16) {
        errorCode = found.error.rawValue
        offset = found.offset.rawValue
        timestamp = found.timestamp
        leaderEpoch = found.leaderEpoch.rawValue
        // Version 0 asks for a list, of which there is never more than one.
        if version == 0, offset >= 0 { oldStyleOffsets = [offset] }
    }
}

/// OffsetForLeaderEpoch: where an epoch ended, by which a consumer finds that the log was truncated.
struct OffsetForLeaderEpochHandler: RequestHandler {
    static let versions: ClosedRange<Int16> = 2...4
    let cache: MetadataCache

    private typealias Entry = OffsetForLeaderEpochResponse.EpochEndOffset
    /// Each takes a task, which is far larger than its entry in the request.
    private static let concurrentLookups = 1_024

    func handle(
        _ request: OffsetForLeaderEpochRequest,
        _ context: RequestContext
    ) async -> OffsetForLeaderEpochResponse? {
        var response = OffsetForLeaderEpochResponse()
        response.topics = request.topics.map { topic in
            var reply = OffsetForLeaderEpochResponse.OffsetForLeaderTopicResult()
            reply.topic = topic.topic
            reply.partitions = topic.partitions.map { _ in Entry() }
            return reply
        }
        // Each leader confirms its leadership with its followers, so many lookups run concurrently.
        await withTaskGroup(of: (topic: Int, position: Int, entry: Entry).self) { group in
            var started = 0
            for (number, topic) in request.topics.enumerated() {
                for (slot, asked) in topic.partitions.enumerated() {
                    started += 1
                    if started > Self.concurrentLookups, let found = await group.next() {
                        response.topics[found.topic].partitions[found.position] = found.entry
                    }
                    group.addTask { (number, slot, await look(up: asked, in: topic.topic)) }
                }
            }
            for await found in group {
                response.topics[found.topic].partitions[found.position] = found.entry
            }
        }
        return response
    }

    private func look(
        up asked: OffsetForLeaderEpochRequest.OffsetForLeaderPartition,
        in topic: String
    ) async -> Entry {
        var entry = Entry()
        entry.partition = asked.partition
        guard let partition = cache.image.topic(topic)?.partitions[checked: asked.partition] else {
            entry.errorCode = ErrorCode.unknownTopicOrPartition.rawValue
            return entry
        }
        let found = await cache.shard(of: partition).endOffset(
            of: TopicPartition(topic: topic, partition: asked.partition),
            group: partition.groupID,
            epoch: LeaderEpoch(asked.leaderEpoch),
            clientEpoch: LeaderEpoch(asked.currentLeaderEpoch)
        )
        entry.errorCode = found.error.rawValue
        entry.leaderEpoch = found.epoch.rawValue
        entry.endOffset = found.endOffset.rawValue
        return entry
    }
}
