import Bytes
import ClusterMetadata
import KafkaProtocol
import NodeCore
import Partitions
import Raft
import RaftRuntime

/// The reads and writes that the node offers to callers on its Raft port.
package final class ClusterNode: Sendable {
    package let clusterID: String
    private let peers: ClusterPeers
    /// The replicas of each loop.
    package let managers: [RaftReplicaManager]
    private let shards: [PartitionShard]
    private let metadata: MetadataService

    package init(
        _ settings: ClusterSettings,
        peers: ClusterPeers,
        shards: [PartitionShard],
        metadata: MetadataService
    ) {
        clusterID = settings.clusterID
        self.peers = peers
        self.shards = shards
        self.metadata = metadata
        managers = shards.map(\.manager)
    }

    /// The nodes that may call this one as cluster members.
    package var members: Set<ReplicaID> {
        Set(peers.table.addresses.keys.map(ReplicaID.init(node:)))
    }

    /// The topic and partition whose log is the metadata.
    package static var metadataPartition: TopicPartition { MetadataPartition.id }

    /// Returns the index in `managers` of the manager that hosts a group.
    package func loopIndex(of group: UInt64) -> Int { Placement.loop(of: group, of: shards.count) }

    // MARK: Metadata

    /// The metadata, and the state of its group on this node when it was read.
    package struct View: Sendable {
        package let image: MetadataImage
        /// `nil` while the group is not started.
        package let group: PartitionReplica.Info?
        /// The metadata leader, as far as this node knows.
        package let leader: NodeID?
    }

    /// The metadata that this node has applied.
    package var image: MetadataImage { metadata.image }

    package func localView() async -> View { await metadata.view() }

    /// A view that shows everything acknowledged before the call.
    package func linearizableView() async throws(MetadataError) -> View {
        _ = try await metadata.linearizableImage()
        return await metadata.view()
    }

    // MARK: Writing

    /// The result of a write.
    package struct Written: Sendable {
        /// The write is visible on any node that has applied this entry.
        package let index: LogIndex
        package let term: Term
        package let response: ByteSlice
    }

    /// Submits a ``MetadataCommand`` to the metadata leader, which may be another node.
    ///
    /// The response is a ``MetadataResult``.
    package func decide(_ command: ByteSlice) async throws(MetadataError) -> Written {
        guard let command = try? MetadataCommand(decoding: command) else {
            throw MetadataError(.invalidRequest, "the request is not a metadata command")
        }
        let response = try await metadata.write(command)
        if case .refused = response { throw response.failure }
        let group = await metadata.view().group
        return Written(
            index: group?.applied ?? LogIndex(0),
            term: group?.term ?? Term(0),
            response: response.encoded()
        )
    }

    /// Appends a record batch to a partition that this node leads; returns when it is committed.
    ///
    /// The response is the base offset and the append time (-1 unless the topic stamps its
    /// records), each 8 bytes, big-endian.
    package func append(
        _ records: ByteSlice,
        to topicPartition: MetadataImage.PartitionKey
    ) async throws(MetadataError) -> Written {
        guard let partition = image.partition(topicPartition),
            image.topic(topicPartition.topicID) != nil
        else {
            throw MetadataError(
                .unknownTopicOrPartition,
                "\(topicPartition.topic)-\(topicPartition.index)"
            )
        }
        guard image.topic(topicPartition.topic)?.isInternal == false else {
            throw MetadataError(
                .invalidTopicException,
                "'\(topicPartition.topic)' is the broker's own topic"
            )
        }
        let batch: RecordBatch
        do {
            batch = try RecordBatch.validated(records)
        } catch {
            throw MetadataError(error.errorCode, "\(error)")
        }
        let shard = shards[self.loopIndex(of: partition.groupID)]
        let id = TopicPartition(topic: topicPartition.topic, partition: topicPartition.index)
        let results = await shard.append(
            [AppendItem(partition: id, groupID: partition.groupID, batch: batch)],
            timeoutMilliseconds: Self.timeoutMilliseconds
        )
        let result = results[0]
        guard result.error == .none else {
            throw MetadataError(result.error, result.message ?? "\(id) rejected the batch")
        }
        let group = await Self.group(partition.groupID, on: shard)
        var response = ByteWriter(capacity: 16)
        response.write(result.baseOffset.rawValue)
        response.write(result.logAppendTime)
        return Written(
            index: group?.applied ?? LogIndex(0),
            term: group?.term ?? Term(0),
            response: response.finishContiguous()
        )
    }

    /// Only a node with security settings makes sure that no client can call its Raft port.
    package func checkCallersAreKnown() throws(MetadataError) {
        let authorizer = metadata.authorizer
        guard authorizer.published.restrictsClients, !authorizer.own.wanted.has(.acls),
            !authorizer.own.wanted.has(.login),
            authorizer.own.omits(.login) || authorizer.enforcesAcls
        else { return }
        throw MetadataError(
            .clusterAuthorizationFailed,
            "this node lacks the cluster's security settings; call another"
        )
    }

    private static let timeoutMilliseconds: Int32 = 30_000

    /// The state of a partition's group on this node; `nil` if there is no replica of it.
    package func group(of id: MetadataImage.PartitionKey) async -> PartitionReplica.Info? {
        guard let partition = image.partition(id) else { return nil }
        return await Self.group(
            partition.groupID,
            on: shards[self.loopIndex(of: partition.groupID)]
        )
    }

    private static func group(
        _ groupID: UInt64,
        on shard: isolated PartitionShard
    ) -> PartitionReplica.Info? {
        shard.partition(ofGroup: groupID)?.replica.info
    }
}
