import Bytes
import ClusterMetadata
import KafkaMessages
import KafkaProtocol
import Security
import Testing

extension MatrixRow.Need {
    static func topic(_ operation: AclOperation) -> Self {
        Self(operation: operation, resource: .topic, error: .topicAuthorizationFailed)
    }

    fileprivate static func newTopic(_ operation: AclOperation) -> Self {
        Self(operation: operation, resource: .newTopic, error: .topicAuthorizationFailed)
    }

    static func group(_ operation: AclOperation) -> Self {
        Self(operation: operation, resource: .group, error: .groupAuthorizationFailed)
    }

    fileprivate static func transaction(_ operation: AclOperation) -> Self {
        Self(
            operation: operation,
            resource: .transactionalID,
            error: .transactionalIdAuthorizationFailed
        )
    }

    static func cluster(
        _ operation: AclOperation,
        or other: AclOperation? = nil
    ) -> Self {
        Self(
            operation: operation,
            resource: .cluster,
            error: .clusterAuthorizationFailed,
            alternative: other
        )
    }

    fileprivate static func toList(_ resource: MatrixRow.Resource) -> Self {
        Self(operation: .describe, resource: resource, error: nil)
    }
}

/// A list of one element.
private func one<T>(_ empty: T, _ fill: (inout T) -> Void) -> [T] {
    var element = empty
    fill(&element)
    return [element]
}

extension MatrixRow {
    /// The needs are those of Kafka 4.3.1, in the order in which it checks them.
    static let all =
        records + topics + configs + groups + shareGroups + offsets + transactions + cluster
        + security

    private static let records: [MatrixRow] = [
        MatrixRow(3...13, needs: [.topic(.write)], effect: .write, ProduceRequest()) {
            request,
            scene,
            _ in
            request = ProduceRequest(ByteSlice([2]), to: scene.topic, 0)
            request.topicData[0].topicId = scene.topicID
        },
        MatrixRow(4...18, needs: [.topic(.read)], FetchRequest()) { request, scene, _ in
            request = FetchRequest(scene.topic, 0, from: 0)
            request.topics[0].topicId = scene.topicID
        },
        MatrixRow(
            4...18,
            needs: [
                Need(
                    operation: .clusterAction,
                    resource: .cluster,
                    error: .topicAuthorizationFailed
                )
            ],
            FetchRequest()
        ) { request, scene, version in
            request = FetchRequest(scene.topic, 0, from: 0)
            request.topics[0].topicId = scene.topicID
            if version < 15 { request.replicaId = 2 } else { request.replicaState.replicaId = 2 }
        },
        MatrixRow(
            1...2,
            needs: [.group(.read), .topic(.read)],
            responses: [.unknownTopicOrPartition],
            ShareFetchRequest()
        ) { request, scene, _ in request = .init(opening: scene.group, topics: [scene.topicID]) },
        MatrixRow(
            1...2,
            needs: [.group(.read), .topic(.read)],
            responses: [.unknownTopicOrPartition],
            ShareAcknowledgeRequest()
        ) { request, scene, _ in
            let opening = ShareFetchRequest(opening: scene.group, topics: [scene.topicID])
            _ = try? scene.secured.ask(opening, version: 1)
            request = .init(opening, epoch: 1, 0...0, [1])
        },
        MatrixRow(0...11, needs: [.topic(.describe)], ListOffsetsRequest()) { request, scene, _ in
            request.replicaId = -1
            request.topics = one(.init()) {
                ($0.name, $0.partitions) = (scene.topic, one(.init()) { $0.timestamp = -1 })
            }
        },
        MatrixRow(2...4, needs: [.topic(.describe)], OffsetForLeaderEpochRequest()) {
            request,
            scene,
            _ in
            request.topics = one(.init()) { ($0.topic, $0.partitions) = (scene.topic, [.init()]) }
        },
        MatrixRow(0...2, needs: [.topic(.delete)], effect: .change, DeleteRecordsRequest()) {
            request,
            scene,
            _ in
            request.topics = one(.init()) {
                ($0.name, $0.partitions) = (scene.topic, one(.init()) { $0.offset = 1 })
            }
        },
        MatrixRow(0...0, needs: [.topic(.read)], DescribeProducersRequest()) { request, scene, _ in
            request.topics = one(.init()) { ($0.name, $0.partitionIndexes) = (scene.topic, [0]) }
        },
    ]

    private static let topics: [MatrixRow] = [
        MatrixRow(0...13, needs: [.topic(.describe)], MetadataRequest()) { request, scene, _ in
            request.topics = one(.init()) { $0.name = scene.topic }
        },
        MatrixRow(0...13, needs: [.toList(.topic)], MetadataRequest()) { request, _, version in
            request.topics = version == 0 ? [] : nil
        },
        MatrixRow(
            0...13,
            needs: [.newTopic(.describe), .newTopic(.create)],
            effect: .change,
            MetadataRequest()
        ) { request, scene, _ in
            request.topics = one(.init()) { $0.name = scene.newTopic }
        },
        MatrixRow(0...0, needs: [.topic(.describe)], DescribeTopicPartitionsRequest()) {
            request,
            scene,
            _ in
            request.topics = one(.init()) { $0.name = scene.topic }
        },
        MatrixRow(0...0, needs: [.toList(.topic)], DescribeTopicPartitionsRequest()),
        MatrixRow(0...7, needs: [.newTopic(.create)], effect: .change, CreateTopicsRequest()) {
            request,
            scene,
            _ in
            request.topics = one(.init()) {
                ($0.name, $0.numPartitions, $0.replicationFactor) = (scene.newTopic, 1, 1)
            }
        },
        MatrixRow(0...6, needs: [.topic(.delete)], effect: .change, DeleteTopicsRequest()) {
            request,
            scene,
            version in
            if version < 6 {
                request.topicNames = [scene.topic]
            } else {
                request.topics = one(.init()) { $0.name = scene.topic }
            }
        },
        MatrixRow(6...6, needs: [.topic(.delete)], effect: .change, DeleteTopicsRequest()) {
            request,
            scene,
            _ in
            request.topics = one(.init()) { ($0.name, $0.topicId) = (nil, scene.topicID) }
        },
        MatrixRow(0...3, needs: [.topic(.alter)], effect: .change, CreatePartitionsRequest()) {
            request,
            scene,
            _ in
            request.topics = one(.init()) {
                ($0.name, $0.count, $0.assignments) = (scene.topic, 2, nil)
            }
        },
    ]

    private static let configs: [MatrixRow] =
        configRows(Need.topic, type: 2, key: "retention.ms") { $0.topic }
        + configRows(Need.group, type: 32, key: "consumer.session.timeout.ms") { $0.group }
        + configRows({ .cluster($0) }, type: 4, key: "log.retention.bytes") { _ in "" }
        + configRows({ .cluster($0) }, type: 16, key: "interval.ms") { _ in "subscription" }
        + [MatrixRow(0...1, needs: [.cluster(.describeConfigs)], ListConfigResourcesRequest())]

    private static func configRows(
        _ need: (AclOperation) -> Need,
        type: Int8,
        key: String,
        name: @escaping @Sendable (MatrixScene) -> String
    ) -> [MatrixRow] {
        [
            MatrixRow(0...4, needs: [need(.describeConfigs)], DescribeConfigsRequest()) {
                request,
                scene,
                _ in
                request.resources = one(.init()) {
                    ($0.resourceType, $0.resourceName, $0.configurationKeys) = (
                        type, name(scene), [key]
                    )
                }
            },
            MatrixRow(0...2, needs: [need(.alterConfigs)], effect: .change, AlterConfigsRequest()) {
                request,
                scene,
                _ in
                request.resources = one(.init()) {
                    ($0.resourceType, $0.resourceName) = (type, name(scene))
                    $0.configs = one(.init()) { ($0.name, $0.value) = (key, "50000") }
                }
            },
            MatrixRow(
                0...1,
                needs: [need(.alterConfigs)],
                effect: .change,
                IncrementalAlterConfigsRequest()
            ) { request, scene, _ in
                request.resources = one(.init()) {
                    ($0.resourceType, $0.resourceName) = (type, name(scene))
                    $0.configs = one(.init()) { ($0.name, $0.value) = (key, "55000") }
                }
            },
        ]
    }

    private static let groups: [MatrixRow] = [
        MatrixRow(0...6, needs: [.group(.describe)], FindCoordinatorRequest()) {
            request,
            scene,
            version in
            if version < 4 {
                request.key = scene.group
            } else {
                request.coordinatorKeys = [scene.group]
            }
        },
        // Its session timeout is refused, so that no member is left to expire during later rows.
        MatrixRow(
            0...9,
            needs: [.group(.read)],
            responses: [.invalidSessionTimeout],
            JoinGroupRequest()
        ) { request, scene, _ in
            (request.groupId, request.protocolType) = (scene.group, "consumer")
            request.protocols = one(.init()) { $0.name = "range" }
        },
        MatrixRow(0...5, needs: [.group(.read)], responses: [.unknownMemberId], SyncGroupRequest())
        {
            request,
            scene,
            version in
            (request.groupId, request.memberId) = (scene.group, "m")
            if version >= 5 { (request.protocolType, request.protocolName) = ("consumer", "range") }
        },
        MatrixRow(0...4, needs: [.group(.read)], responses: [.unknownMemberId], HeartbeatRequest())
        {
            request,
            scene,
            _ in
            (request.groupId, request.memberId) = (scene.group, "m")
        },
        MatrixRow(0...5, needs: [.group(.read)], responses: [.unknownMemberId], LeaveGroupRequest())
        {
            request,
            scene,
            version in
            request.groupId = scene.group
            if version < 3 {
                request.memberId = "m"
            } else {
                request.members = one(.init()) { $0.memberId = "m" }
            }
        },
        MatrixRow(
            0...1,
            needs: [.group(.read), .topic(.describe)],
            effect: .write,
            ConsumerGroupHeartbeatRequest()
        ) { request, scene, _ in
            request = ConsumerGroupHeartbeatRequest(joining: scene.group, for: [scene.topic])
        },
        MatrixRow(
            0...1,
            needs: [.group(.describe), .topic(.describe)],
            prepare: { scene in
                let join = ConsumerGroupHeartbeatRequest(joining: scene.group, for: [scene.topic])
                try #require(scene.secured.cluster.ask(join, version: 1).errors == [])
            },
            ConsumerGroupDescribeRequest()
        ) { request, scene, _ in request.groupIds = [scene.group] },
        MatrixRow(
            0...1,
            needs: [.group(.read), .topic(.describe)],
            effect: .write,
            StreamsGroupHeartbeatRequest()
        ) { request, scene, _ in request = .init(joining: scene.group, reading: scene.topic) },
        MatrixRow(
            0...1,
            needs: [.group(.describe), .topic(.describe)],
            prepare: { scene in
                let join = StreamsGroupHeartbeatRequest(joining: scene.group, reading: scene.topic)
                try #require(scene.secured.cluster.ask(join, version: 0).errors == [])
            },
            StreamsGroupDescribeRequest()
        ) { request, scene, _ in request.groupIds = [scene.group] },
        MatrixRow(0...6, needs: [.group(.describe)], DescribeGroupsRequest()) { request, scene, _ in
            request.groups = [scene.group]
        },
        MatrixRow(0...5, needs: [.toList(.group)], ListGroupsRequest()),
        MatrixRow(0...2, needs: [.group(.delete)], effect: .change, DeleteGroupsRequest()) {
            request,
            scene,
            _ in
            request.groupsNames = [scene.group]
        },
    ]

    private static let offsets: [MatrixRow] = [
        MatrixRow(
            2...10,
            needs: [.group(.read), .topic(.read)],
            effect: .write,
            OffsetCommitRequest()
        ) {
            request,
            scene,
            _ in
            request = OffsetCommitRequest(offset: 0, of: [scene.topic], in: scene.group)
            request.topics[0].topicId = scene.topicID
        },
        MatrixRow(1...10, needs: [.group(.describe), .topic(.describe)], OffsetFetchRequest()) {
            request,
            scene,
            version in
            if version < 8 {
                request.groupId = scene.group
                request.topics = one(.init()) {
                    ($0.name, $0.partitionIndexes) = (scene.topic, [0])
                }
            } else {
                request.groups = one(.init()) {
                    $0.groupId = scene.group
                    $0.topics = one(.init()) {
                        ($0.name, $0.topicId, $0.partitionIndexes) = (
                            scene.topic, scene.topicID, [0]
                        )
                    }
                }
            }
        },
        MatrixRow(
            0...0,
            needs: [.group(.delete), .topic(.read)],
            effect: .change,
            OffsetDeleteRequest()
        ) {
            request,
            scene,
            _ in
            request.groupId = scene.group
            request.topics = one(.init()) { ($0.name, $0.partitions) = (scene.topic, [.init()]) }
        },
    ]

    private static let transactions: [MatrixRow] = [
        MatrixRow(1...6, needs: [.transaction(.describe)], FindCoordinatorRequest()) {
            request,
            scene,
            version in
            request.keyType = 1
            let id = scene.transactionalID
            if version < 4 { request.key = id } else { request.coordinatorKeys = [id] }
        },
        MatrixRow(0...5, needs: [.cluster(.idempotentWrite)], InitProducerIdRequest()) {
            request,
            _,
            _ in
            request.transactionalId = nil
        },
        MatrixRow(
            0...5,
            needs: [Need(operation: .write, resource: .topic, error: .clusterAuthorizationFailed)],
            InitProducerIdRequest()
        ) { request, _, _ in request.transactionalId = nil },
        MatrixRow(0...5, needs: [.transaction(.write)], effect: .write, InitProducerIdRequest()) {
            request,
            scene,
            _ in
            (request.transactionalId, request.transactionTimeoutMs) = (
                scene.transactionalID, 300_000
            )
        },
        MatrixRow(
            3...13,
            needs: [.transaction(.write), .topic(.write)],
            effect: .write,
            prepare: { try $0.producer.send("first", to: $0.topic) },
            ProduceRequest()
        ) { request, scene, _ in
            var builder = RecordBatchBuilder(baseTimestamp: 1_750_000_000_000)
            let producer = scene.producer.identity
            (builder.producerID, builder.producerEpoch) = (producer.id, producer.epoch)
            (builder.baseSequence, builder.kind) = (1, .transactional)
            builder.append(key: nil, value: ByteSlice([2]))
            request = ProduceRequest(ByteSlice(), to: scene.topic, 0)
            request.transactionalId = scene.transactionalID
            request.topicData[0].topicId = scene.topicID
            request.topicData[0].partitionData[0].records = ByteRope(builder.finish().bytes)
        },
        MatrixRow(
            0...3,
            needs: [.transaction(.write), .topic(.write)],
            effect: .write,
            AddPartitionsToTxnRequest()
        ) { request, scene, _ in
            request = scene.producer.addRequest([scene.topic])
            request.v3AndBelowTransactionalId = scene.transactionalID
        },
        MatrixRow(
            4...5,
            needs: [.cluster(.clusterAction)],
            effect: .write,
            AddPartitionsToTxnRequest()
        ) {
            request,
            scene,
            _ in
            request.transactions = one(.init()) {
                $0.transactionalId = scene.transactionalID
                ($0.producerId, $0.producerEpoch) = (
                    scene.producer.identity.id, scene.producer.identity.epoch
                )
                $0.topics = scene.producer.addRequest([scene.topic]).v3AndBelowTopics
            }
        },
        MatrixRow(
            0...4,
            needs: [.transaction(.write), .group(.read)],
            effect: .write,
            AddOffsetsToTxnRequest()
        ) { request, scene, _ in
            (request.transactionalId, request.groupId) = (scene.transactionalID, scene.group)
            (request.producerId, request.producerEpoch) = (
                scene.producer.identity.id, scene.producer.identity.epoch
            )
        },
        MatrixRow(
            0...5,
            needs: [.transaction(.write), .group(.read), .topic(.read)],
            effect: .write,
            TxnOffsetCommitRequest()
        ) { request, scene, _ in
            (request.transactionalId, request.groupId) = (scene.transactionalID, scene.group)
            (request.producerId, request.producerEpoch) = (
                scene.producer.identity.id, scene.producer.identity.epoch
            )
            request.topics = one(.init()) { ($0.name, $0.partitions) = (scene.topic, [.init()]) }
        },
        MatrixRow(
            0...5,
            needs: [.transaction(.write)],
            effect: .write,
            prepare: { try $0.producer.send("first", to: $0.topic) },
            EndTxnRequest()
        ) { request, scene, _ in
            request = scene.producer.endRequest(commits: true)
            request.transactionalId = scene.transactionalID
        },
        markerRow(.cluster(.alter, or: .clusterAction)),
        markerRow(.cluster(.clusterAction, or: .alter)),
        MatrixRow(0...0, needs: [.transaction(.describe)], DescribeTransactionsRequest()) {
            request,
            scene,
            _ in
            request.transactionalIds = [scene.transactionalID]
        },
        MatrixRow(0...2, needs: [.toList(.transactionalID)], ListTransactionsRequest()),
    ]

    private static func markerRow(_ need: Need) -> MatrixRow {
        MatrixRow(
            1...2,
            needs: [need],
            effect: .change,
            prepare: { try $0.producer.send("first", to: $0.topic) },
            WriteTxnMarkersRequest()
        ) { request, scene, _ in
            request.markers = one(.init()) {
                ($0.producerId, $0.producerEpoch) = (
                    scene.producer.identity.id, scene.producer.identity.epoch
                )
                $0.topics = one(.init()) { ($0.name, $0.partitionIndexes) = (scene.topic, [0]) }
            }
        }
    }

    private static let cluster: [MatrixRow] = [
        MatrixRow(0...5, needs: [], ApiVersionsRequest()) { request, _, _ in
            (request.clientSoftwareName, request.clientSoftwareVersion) = ("test", "1")
        },
        MatrixRow(0...2, needs: [], DescribeClusterRequest()),
        MatrixRow(0...0, needs: [], GetTelemetrySubscriptionsRequest()),
        MatrixRow(0...0, needs: [], responses: [.invalidRequest], PushTelemetryRequest()),
        MatrixRow(1...2, needs: [.toList(.cluster)], DescribeLogDirsRequest()) {
            request,
            scene,
            _ in
            request.topics = one(.init()) { ($0.topic, $0.partitions) = (scene.topic, [0]) }
        },
        MatrixRow(3...5, needs: [.cluster(.describe)], DescribeLogDirsRequest()),
        MatrixRow(
            1...2,
            needs: [.cluster(.alter)],
            responses: [.logDirNotFound],
            AlterReplicaLogDirsRequest()
        ) { request, scene, _ in
            request.dirs = one(.init()) {
                $0.topics = one(.init()) { ($0.name, $0.partitions) = (scene.topic, [0]) }
            }
        },
        MatrixRow(
            0...0,
            needs: [.cluster(.alter)],
            responses: [.brokerIdNotRegistered],
            UnregisterBrokerRequest()
        ),
        MatrixRow(0...2, needs: [.cluster(.describe)], DescribeQuorumRequest()) { request, _, _ in
            request.topics = one(.init()) {
                ($0.topicName, $0.partitions) = ("__cluster_metadata", [.init()])
            }
        },
        MatrixRow(
            0...2,
            needs: [.cluster(.alter)],
            responses: [.electionNotNeeded],
            ElectLeadersRequest()
        ) { request, scene, _ in
            request.topicPartitions = one(.init()) {
                ($0.topic, $0.partitions) = (scene.topic, [0])
            }
        },
        MatrixRow(
            0...1,
            needs: [.cluster(.alter)],
            effect: .audit,
            AlterPartitionReassignmentsRequest()
        ) {
            request,
            scene,
            _ in
            request.topics = one(.init()) {
                ($0.name, $0.partitions) = (scene.topic, one(.init()) { $0.replicas = [1] })
            }
        },
        MatrixRow(0...0, needs: [.cluster(.describe)], ListPartitionReassignmentsRequest()),
        MatrixRow(0...2, needs: [.cluster(.alter)], effect: .audit, UpdateFeaturesRequest()) {
            request,
            _,
            _ in
            request.featureUpdates = one(.init()) {
                ($0.feature, $0.maxVersionLevel) = (
                    FeatureLevel.featureName, FeatureLevel.newest.rawValue
                )
            }
        },
    ]
}
