import Platform

/// A node's view of itself and its cluster, which the admin server queries.
///
/// Every method is called from a task on an event loop; slow ones suspend. If a result does not
/// come within the server's deadline, the client gets a 503 and the result is dropped.
package protocol AdminView: Sendable {
    var metrics: MetricsRegistry { get }

    /// Reads the values in ``metrics`` that come from event loops; called before they are printed.
    func sampleMetrics() async

    /// Why only a restart can help; `nil` as long as the node may recover by itself.
    var reasonToRestart: String? { get }

    /// Whether the node serves clients now; asked often, so it must be cheap.
    func readiness() async -> Readiness
    /// Whether the node is ready and its replicas have caught up, so that another node may stop.
    func replicaReadiness() async -> Readiness
    func members() async -> ClusterMembers
    /// Has every node read the files that its next start needs.
    func startChecks() async -> [Int32: StartCheck]
    /// Every partition of the cluster, sorted by topic and number.
    func partitions() async -> [PartitionStatus]
    func health() async -> ClusterHealth
    /// Moves the leadership of a partition; returns once the transfer has succeeded or failed.
    func transferLeadership(
        topic: String,
        partition: Int32,
        to node: Int32
    ) async -> LeadershipTransfer
    /// A plan for each partition that has no majority.
    func survivorPlans() async -> [SurvivorPlan]
    /// Lets a partition without a majority continue from its survivor, which must be `node` if
    /// given.
    func electSurvivor(
        topic: String,
        partition: Int32,
        node: Int32?,
        isUnclean: Bool
    ) async -> LeadershipTransfer
    /// Gives up the data directory of a node that is down, so that another may take its place.
    func replaceNode(_ id: Int32) async -> NodeChangeResult
    /// A draining node gets no new replica, and hands its leaderships over.
    func setDraining(_ isDraining: Bool, of id: Int32) async -> NodeChangeResult
    /// Permanently removes a node without replicas from the cluster; it must be down or draining.
    func removeNode(_ id: Int32) async -> NodeChangeResult
    /// Fences the clusters that this one was restored or copied from.
    func takeOverBucket() async -> BucketTakeover
    /// Returns once a recovery point that began after this call is in the object store.
    func takeRecoveryPoint() async -> RecoveryPointOutcome
    func recoveryPoints() async -> RecoveryPointListing
    /// Reads and checks some of a point's objects, from the one at `position` on.
    func verifyRecoveryPoint(_ id: String, from position: Int) async -> VerificationOutcome
}

/// The result of a request to replace, drain or remove a node.
package enum NodeChangeResult: Sendable, Equatable {
    case done
    case unknownNode
    case refused(reason: String)
    case unavailable(reason: String)
    /// The node has only replicas that are kept for undo, which are moving away.
    case movingKeptReplicas(reason: String)
}

/// Whether a node serves clients.
package enum Readiness: Sendable, Equatable {
    case ready
    case notReady(reason: String)
}

/// The nodes of a cluster, as one of them sees them.
package struct ClusterMembers: Sendable, Equatable {
    /// A listener and its advertised address.
    package struct Listener: Sendable, Equatable {
        package var name: String
        package var securityProtocol: String
        package var address: String

        package init(name: String, securityProtocol: String, address: String) {
            self.name = name
            self.securityProtocol = securityProtocol
            self.address = address
        }
    }

    package struct Member: Sendable, Equatable {
        package var id: Int32
        /// The address of the listener PLAINTEXT, or else of the first; known once the node has
        /// registered.
        package var kafkaAddress: String?
        package var listeners: [Listener]
        /// Where other nodes connect; a standalone node has none.
        package var raftAddress: String?
        package var rack: String?
        package var isRegistered: Bool
        /// Whether the metadata leader gets no heartbeats from the node.
        package var isFenced: Bool
        /// Whether the node has announced that it will stop.
        package var isStopping: Bool
        /// Whether the node votes in the metadata's Raft group.
        package var isVoter: Bool
        /// Whether the responding node gets heartbeats from this one.
        package var isAlive: Bool
        package var isDraining: Bool
        package var isCordoned: Bool
        /// Whether a reassignment has taken its last replica.
        package var isEmptied: Bool
        package var hasFailedDisk: Bool
        /// The node's release; unknown if the node is down or runs 0.1.0.
        package var version: String?
        /// The highest feature level that the node has registered with.
        package var maxFeatureLevel: Int16?

        package init(
            id: Int32,
            kafkaAddress: String?,
            listeners: [Listener] = [],
            raftAddress: String? = nil,
            rack: String? = nil,
            isRegistered: Bool = true,
            isFenced: Bool = false,
            isStopping: Bool = false,
            isVoter: Bool = true,
            isAlive: Bool,
            isDraining: Bool = false,
            isCordoned: Bool = false,
            isEmptied: Bool = false,
            hasFailedDisk: Bool = false,
            version: String? = nil,
            maxFeatureLevel: Int16? = nil
        ) {
            self.id = id
            self.kafkaAddress = kafkaAddress
            self.listeners = listeners
            self.raftAddress = raftAddress
            self.rack = rack
            self.isRegistered = isRegistered
            self.isFenced = isFenced
            self.isStopping = isStopping
            self.isVoter = isVoter
            self.isAlive = isAlive
            self.isDraining = isDraining
            self.isCordoned = isCordoned
            self.isEmptied = isEmptied
            self.hasFailedDisk = hasFailedDisk
            self.version = version
            self.maxFeatureLevel = maxFeatureLevel
        }
    }

    /// The cluster id that Kafka clients see.
    package var clusterID: String
    /// The random id, from feature level 3 on.
    package var clusterUUID: String?
    /// The responding node.
    package var nodeID: Int32
    /// The leader of the metadata, while there is one.
    package var metadataLeader: Int32?
    /// The finalized feature level.
    package var featureLevel: Int16
    /// Sorted by id.
    package var members: [Member]

    package init(
        clusterID: String,
        clusterUUID: String? = nil,
        nodeID: Int32,
        metadataLeader: Int32?,
        featureLevel: Int16 = 1,
        members: [Member]
    ) {
        self.featureLevel = featureLevel
        self.clusterID = clusterID
        self.clusterUUID = clusterUUID
        self.nodeID = nodeID
        self.metadataLeader = metadataLeader
        self.members = members
    }
}

/// One partition, as the responding node sees it.
package struct PartitionStatus: Sendable, Equatable {
    /// Where the records of a tiered replica are; the two ranges may overlap.
    package struct Tiering: Sendable, Equatable {
        /// Records from this offset on are on the node's disk.
        package var localStartOffset: Int64
        /// Records below this offset are in the object store.
        package var remoteEndOffset: Int64

        package init(localStartOffset: Int64, remoteEndOffset: Int64) {
            self.localStartOffset = localStartOffset
            self.remoteEndOffset = remoteEndOffset
        }
    }

    package var topic: String
    package var partition: Int32
    package var leader: Int32?
    package var leaderEpoch: Int32
    package var replicas: [Int32]
    package var inSyncReplicas: [Int32]
    /// Known only if the responding node has a replica.
    package var logStartOffset: Int64?
    package var highWatermark: Int64?
    package var tiering: Tiering?

    package init(
        topic: String,
        partition: Int32,
        leader: Int32?,
        leaderEpoch: Int32,
        replicas: [Int32],
        inSyncReplicas: [Int32],
        logStartOffset: Int64? = nil,
        highWatermark: Int64? = nil,
        tiering: Tiering? = nil
    ) {
        self.topic = topic
        self.partition = partition
        self.leader = leader
        self.leaderEpoch = leaderEpoch
        self.replicas = replicas
        self.inSyncReplicas = inSyncReplicas
        self.logStartOffset = logStartOffset
        self.highWatermark = highWatermark
        self.tiering = tiering
    }
}

/// Records of a replica that cannot be read from their segment, and are not repaired yet.
package struct DamagedRecords: Sendable, Hashable {
    package var topic: String
    package var partition: Int32
    /// The name of the segment's file.
    package var file: String
    package var offsets: Range<Int64>

    package init(topic: String, partition: Int32, file: String, offsets: Range<Int64>) {
        self.topic = topic
        self.partition = partition
        self.file = file
        self.offsets = offsets
    }
}

/// All issues of a cluster, which is healthy when it has none.
package struct ClusterHealth: Sendable, Equatable {
    package enum Issue: Sendable, Hashable {
        case leaderless(topic: String, partition: Int32)
        case underReplicated(topic: String, partition: Int32, missing: [Int32])
        case nodeDown(Int32)
        case diskFull(node: Int32)
        /// The node's replica could not be started, or has failed.
        case offline(node: Int32, topic: String, partition: Int32)
        case damaged(node: Int32, DamagedRecords)
        /// A node cannot use the object store; without a node, the issue concerns recovery points.
        case objectStore(node: Int32?, String)
        /// A condition that a component of a node reports; `kind` is in snake case.
        case condition(node: Int32, kind: String, message: String, subject: String? = nil)
        /// Partitions of the topic have one replica, in a cluster of several; `nodes` could take more.
        case oneReplica(topic: String, nodes: [Int32])
        /// Partitions of the topic have two replicas, and so need both.
        case twoReplicas(topic: String)
        /// The partition has no leader, and a replica that lost cached writes votes only together
        /// with all others.
        case awaitsReplicas(topic: String, partition: Int32)
        case cachedWriteLoss(topic: String, partition: Int32, CachedWrites.Losses)
        /// The topic's data that is kept for undo has replicas that are not in sync, offline or
        /// damaged.
        case keptTopic(topic: String, description: String)
        /// An act on the topic became final before its time was over.
        case endedEarly(topic: String, act: Int64, reason: String)
        /// The write-ahead log of the responding node has failed, or is full.
        case logFailed(node: Int32), logFull(node: Int32)
        /// A node of release 0.1.0 has offline replicas, which it does not name.
        case hasOffline(node: Int32)
        /// An issue without a case of its own, as a sentence.
        case other(String)
    }

    package static let endedEarlyKind = "undo_ended_early"
    package static let failedLog =
        "the write-ahead log could not be written; nothing is acknowledged until a restart"

    package var issues: [Issue]
    /// For each issue of a missing leader, the nodes that could elect one if all were working.
    ///
    /// The list is empty if even then too few replicas are intact.
    package var dependencies: [Issue: [Int32]] = [:]
    /// Risks that leave the cluster healthy.
    package var warnings: [Issue]
    /// The number of damaged ranges beyond those that each node lists.
    package var unlistedDamage: Int
    /// The state of each partition that has recorded a loss, or whose topic sets `write.caching`.
    package var cachedWrites: [CachedWrites] = []

    package init(_ issues: [Issue] = [], warnings: [Issue] = [], unlistedDamage: Int = 0) {
        self.warnings = warnings
        self.issues = issues
        self.unlistedDamage = unlistedDamage
    }

    package var isHealthy: Bool { issues.isEmpty }

    /// Advice on raising a topic from one replica to three; `nodes` are up to three that take
    /// replicas.
    package static func replicationRemedy(topic: String, nodes: [Int32]) -> String {
        guard nodes.count >= 3 else {
            return "add nodes until three take replicas, then run `chronik cluster reassign`"
        }
        let list = nodes.map { "\($0)" }.joined(separator: ",")
        return "add replicas, as in `chronik cluster reassign \(topic) --to \(list)`, and then"
            + " spread them with `chronik cluster rebalance`"
    }
}

/// The result of a request to transfer a leadership.
package enum LeadershipTransfer: Sendable, Equatable {
    case transferred
    case alreadyLeader
    case unknownPartition
    /// The node holds no replica of the partition; `replicas` are the nodes that do.
    case notAReplica(replicas: [Int32])
    case leaderless
    /// The target node is down or too far behind.
    case targetUnavailable(reason: String)
    /// Another change of the same partition is under way.
    case busy
    case timedOut
    case failed(reason: String)
}
