import Bytes
import ClusterMetadata
import ControlPlane
import KafkaProtocol
import NodeCore
import Partitions
import Platform
import RaftRuntime

/// Appends dead letters to their topic, through its leader on this node or another.
final class DeadLetterSink: NodeCallHandler {
    struct Target: Sendable {
        let topic: String
        let partition: MetadataImage.Partition
        let configuration: EffectiveTopicConfiguration
        /// The largest batch; smaller if another node leads the partition.
        let maxBatchBytes: Int

        /// Returns the remedy for a refusal that is not temporary.
        func remedy(for error: ErrorCode) -> String? {
            switch error {
            case .invalidRecord:
                let compaction = configuration.compaction.map { _ in
                    "set its cleanup.policy=delete, since a compacted topic needs keys"
                }
                let schemas = configuration.schemaValidation.map { _ in
                    "turn its schema validation off, since a letter may fit no schema"
                }
                let remedies = [compaction, schemas].compactMap(\.self)
                return remedies.isEmpty ? nil : remedies.joined(separator: "; ")
            case .messageTooLarge, .invalidTimestamp:
                return "upgrade the leader of its partition: only releases before 0.4.0 refuse that"
            case .notEnoughReplicas: return "start its replicas, or lower its min.insync.replicas"
            case .kafkaStorageError: return "free space on its nodes, or repair their disks"
            default: return nil
            }
        }
    }

    /// The request is a Raft group and a batch.
    private static let call = NodeCall(
        .appendDeadLetters,
        request: .pair(UInt64.layout, batch),
        response: .anyErrorCode.ignoringTrailingBytes
    )
    private static let batch = Layout<ByteSlice>.rest.map(
        { try? RecordBatch.validated($0.copied()) },
        encoding: \.bytes,
        else: { .invalidLength(Int64($0.count)) }
    )
    private static let timeoutMilliseconds: Int32 = 5_000
    private static let acceptanceKey = TopicConfigurationKey.acceptsDeadLetters

    let metadata: MetadataService
    let incidents: DeadLetterIncidents
    /// A round holds about 3 MiB, unless a record is larger.
    let rounds = RoundLimit(8)
    private let localNode: LocalNode
    private let shards: [PartitionShard]
    private let staticConfigs: [String: String]

    init(_ cluster: ClusterState, staticConfigs: [String: String], metrics: MetricsRegistry) {
        localNode = cluster.localNode
        incidents = DeadLetterIncidents(localNode, clock: cluster.loop.clock, metrics: metrics)
        shards = cluster.shards
        metadata = cluster.metadata
        self.staticConfigs = staticConfigs
    }

    /// Where the letters of a source partition go; creates the topic if the cluster allows that.
    func target(named name: String, forPartition source: Int32) async throws(ShareError) -> Target {
        if localNode.published.read({
            $0.topic(name) == nil && DeadLetterSettings($0).createsTopics
        }) {
            try await create(name)
        }
        let image = localNode.published.current
        guard let topic = image.topic(name), !topic.partitions.isEmpty else {
            throw ShareError(
                .unknownTopicOrPartition,
                "the topic \(name) does not exist; create it with \(Self.acceptanceKey)=true"
            )
        }
        let configuration = ConfigurationLookup(
            topic: topic.configs,
            on: localNode.leaders.nodeID,
            in: image,
            staticBroker: staticConfigs
        ).effective
        guard configuration.acceptsDeadLetters else {
            throw ShareError(
                .policyViolation,
                "set \(Self.acceptanceKey)=true on the topic \(name)"
            )
        }
        guard !topic.isReadOnly else {
            throw ShareError(
                .policyViolation,
                "the topic \(name) is a read-only mirror; promote it, or give the group another"
                    + " errors.deadletterqueue.topic.name"
            )
        }
        let partition = topic.partitions[Int(source) % topic.partitions.count]
        let leader = localNode.leaders.leader(of: partition, in: image)
        guard leader != nil else {
            throw ShareError(.leaderNotAvailable, "a partition of the topic \(name) has no leader")
        }
        return Target(
            topic: name,
            partition: partition,
            configuration: configuration,
            maxBatchBytes: leader == localNode.leaders.nodeID
                ? RecordRules.longestBatch : QueueWarning.maxRemoteLetterBytes
        )
    }

    private func create(_ name: String) async throws(ShareError) {
        let topic = MetadataCommand.TopicCreation(
            id: await metadata.newTopicID(),
            name: name,
            configs: [.init(Self.acceptanceKey, "true")]
        )
        do {
            _ = try await metadata.write(
                MetadataCommand(.createTopics([topic], validateOnly: false))
            )
        } catch {
            throw ShareError(error.code, "the topic \(name) cannot be created: \(error.message)")
        }
    }

    /// Returns once the batch is committed; after an error it may still be committed.
    func append(_ batch: RecordBatch, to target: Target) async throws(ShareError) {
        let (leaders, groupID) = (localNode.leaders, target.partition.groupID)
        var error = ErrorCode.leaderNotAvailable
        let leader = leaders.leader(of: target.partition, in: localNode.published.current)
        if leader == leaders.nodeID {
            error = await append(batch, toGroup: groupID)
        } else if let leader {
            let timeout = Nanoseconds.milliseconds(Int64(Self.timeoutMilliseconds) + 500)
            let response = try? await localNode.calls()?.send(
                Self.call,
                (groupID, batch),
                to: leader,
                within: timeout
            )
            error = response ?? .requestTimedOut
        }
        guard error == .none else {
            let hint = target.remedy(for: error).map { "; " + $0 } ?? ""
            throw ShareError(error, "the topic \(target.topic) returns \(error.name)\(hint)")
        }
    }

    var routes: [any NodeCallRoute] {
        [Self.call.route { request, _ in await self.append(request.1, toGroup: request.0) }]
    }

    private func append(_ batch: RecordBatch, toGroup groupID: UInt64) async -> ErrorCode {
        await Self.append(
            batch,
            toGroup: groupID,
            on: shards[Placement.loop(of: groupID, of: shards.count)]
        )
    }

    private static func append(
        _ batch: RecordBatch,
        toGroup groupID: UInt64,
        on shard: isolated PartitionShard
    ) async -> ErrorCode {
        guard let partition = shard.partition(ofGroup: groupID), !partition.isKept else {
            return .notLeaderOrFollower
        }
        guard partition.configuration.acceptsDeadLetters, !partition.isInternal else {
            return .policyViolation
        }
        var item = AppendItem(partition: partition.id, groupID: groupID, batch: batch)
        item.isFromDeadLetterWriter = true
        return await shard.append([item], timeoutMilliseconds: timeoutMilliseconds)[0].error
    }
}
