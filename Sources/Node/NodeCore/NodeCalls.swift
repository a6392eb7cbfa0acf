import Bytes
import ClusterMetadata
import KafkaProtocol
import RaftRuntime

/// What nodes ask one another; the numbers are on the wire.
package enum NodeOperation: UInt8, Sendable {
    /// Decide and commit a metadata command: a ``MetadataCommand``, answered by an attempt.
    case forwardWrite = 1
    /// How far an image must be to hold all that was acknowledged; nothing, answered by an attempt.
    case queryMetadata = 2
    /// What the cluster knows of the asking node: nothing, answered by an ``Introduction``.
    case introduce = 3
    /// The state of the metadata's group: nothing, answered by a ``QuorumDescription``, or by
    /// nothing if the node does not lead. Release 0.1.0 refuses it.
    case describeQuorum = 4
    /// The node's release: nothing, answered by its text. Release 0.1.0 refuses it.
    case release = 5
    /// A ``DirectoryStamp`` each way; only to a peer that sent one in its handshake.
    case exchangeStamps = 70
    /// How the node is; nothing, answered by a ``NodeStatus``.
    case nodeStatus = 8
    /// Hand a leadership over: a ``TransferRequest``, answered by what became of it.
    case transferLeadership = 9
    /// See ``SurvivingReplica``. Since feature level 3.
    case survivingReplicas = 90
    /// See ``EmptyDiskReplacement``. Releases before 0.3.0 refuse it.
    case replaceEmptyDisk = 91
    /// Append batches to partitions that the asked node leads: a ``ForwardedProduce``, answered by
    /// what became of them.
    case forwardProduce = 10
    /// How far replicas are compacted: see ``CleanedOffsets``. From feature level 2 on.
    case cleanedOffsets = 12
    /// How many offsets of a replica are damaged: a ``PartitionReference``, answered by an i64.
    /// Since feature level 2.
    case replicaDamage = 13
    /// Batches for a repair: a ``RangeRequest``, answered by a ``RangeResponse``. Since feature
    /// level 2.
    case readRange = 14
    /// Whether partitions are in a transaction: ``VerificationRequest``s. Since feature level 2.
    case verifyTransaction = 15
    /// Append transaction markers: ``MarkerRequest``s. Since feature level 2.
    case writeMarkers = 16
    /// A step of a cut: a ``CutRequest``, answered by a ``CutResponse``. Since feature level 2.
    case cutStep = 20
    /// A ``PointRequest`` to the metadata leader, answered by a ``PointStatus``. Since feature
    /// level 2.
    case recoveryPoint = 21
    /// Move extents out of some objects: see ``RepackCall``. Since feature level 2.
    case repack = 30
    /// Upload the records of some objects again: see ``LostObjectsCall``. Since feature level 3.
    case lostObjects = 78
    /// What the bucket has of a partition: a ``PartitionReference``, answered by a ``RemoteLog``.
    /// Since feature level 2.
    case remoteLog = 19
    /// A Kafka request of a console's user: a ``ForwardedRequest``. Since feature level 2.
    case consoleRequest = 40
    /// Nothing, answered by a ``NodeActivity``. Since feature level 2.
    case nodeActivity = 41
    /// Sizes, traffic and lag: a ``StatisticsRequest``. Since feature level 2.
    case statistics = 50
    /// Start or delete share groups in partitions: see ``ShareStateClient``. Since feature level 3.
    case changeShareState = 100
    /// The progress of a share group in partitions: see ``ShareStateClient``. Since feature level 3.
    case describeShareState = 101
    /// Append a batch of dead letters: see ``DeadLetterSink``. Since feature level 3.
    case appendDeadLetters = 102
    /// A ``MirrorCall`` for the partitions that the node leads. Since feature level 3.
    case mirrors = 125
    /// A link's ``GroupImport``s for the node's coordinators. Since feature level 3.
    case importPositions = 126
    /// What the metadata leader last found to differ: see ``FindingsCall``. Since feature level 4.
    case linkFindings = 200
    /// The clients that push metrics to the node: see ``ClientMetricsCall``. Since feature level 3.
    case clientMetrics = 115
    /// Batches of `_schemas`, from its leader: see ``SchemaLog``. Since feature level 3.
    case readSchemas = 160
    /// Append to `_schemas` if it ends at an offset: see ``SchemaLog``. Since feature level 3.
    case appendSchemas = 161
    /// Describe or reveal kept records: see ``KeptRecords``. Since feature level 4.
    case keptRecords = 170
    /// The positions that coordinators have saved: see ``SavedPositions``. Since feature level 4.
    case savedPositions = 175
    /// A share group's whole state in partitions: see ``ShareStateClient``. Since feature level 4.
    case readShareState = 176
    /// Describe or complete a copy: see ``CompactionCopies``. Since feature level 4.
    case compactionCopies = 180
    /// Erase what a purge has deleted: see ``Eraser``. Since feature level 4.
    case erase = 185
    /// Nothing, answered by a ``ClockReading``; only to a process that supports feature level 4.
    case clock = 190
    /// Where a replica's log starts: see ``ReplicaStart``. Since feature level 4.
    case replicaStart = 191
    /// A link's ``PositionQuery`` for the node's coordinators. Since feature level 4.
    case readMirroredPositions = 205
    /// A link's ``PositionImport`` for the node's coordinators. Since feature level 4.
    case changeMirroredPositions = 206
    /// Who uses share groups: see ``DeliveryImporter``. Since feature level 4.
    case shareGroupUses = 210
    /// A link's ``DeliveryImport`` for a group's coordinator. Since feature level 4.
    case importDeliveries = 211
    /// A share group's waiting jobs in a partition: see ``WaitingJobsCall``. Since feature level 4.
    case waitingJobs = 220
    /// A follower lacks the space for held jobs: see ``SpaceShortageCall``. Since feature level 4.
    case spaceShortage = 221
    /// The recent traffic of topics: see ``TrafficHistory``. Since feature level 4.
    case topicHistory = 230
    /// The recent commits of a group: see ``GroupHistory``. Since feature level 4.
    case groupHistory = 231
    /// A ``ConnectionQuery``, answered by a ``ConnectionSelection``. Since feature level 4.
    case connections = 235
}

/// Asks other nodes of the cluster.
package protocol NodeCalls: Sendable {
    /// The nodes that are heard, and the incarnation of each.
    var livePeers: [Int32: UInt64] { get }

    func call(
        _ node: Int32,
        _ operation: NodeOperation,
        _ payload: ByteRope,
        within nanoseconds: Int64
    ) async throws(PeerCallError) -> ByteSlice
}

extension NodeCalls {
    package func call(
        _ node: Int32,
        _ operation: NodeOperation,
        _ payload: ByteSlice,
        within nanoseconds: Int64
    ) async throws(PeerCallError) -> ByteSlice {
        try await call(node, operation, ByteRope(payload), within: nanoseconds)
    }
}

/// What came of asking the metadata's leader once.
///
/// Layout: kind u8, then
///
///     1 answered    position i64, the answer
///     2 refused     code i16, message as u16 length and bytes
///     3 not leading as refused
///     4 unknown     as refused
package enum MetadataAttempt: Sendable {
    /// Done, and part of every image that reaches `position`, an offset of the metadata's log.
    case responded(MetadataResult, position: Int64)
    /// Not done, and not to be tried again.
    case refused(MetadataError)
    /// Not done: to be tried with another node.
    case notLeading(MetadataError)
    /// Perhaps done: to be sent again as a retry.
    case unknown(MetadataError)

    package func encoded() -> ByteSlice {
        var writer = ByteWriter(capacity: 64)
        switch self {
        case .responded(let response, let position):
            writer.write(UInt8(1))
            writer.write(position)
            writer.write(response.encoded())
        case .refused(let failure): Self.write(2, failure, &writer)
        case .notLeading(let failure): Self.write(3, failure, &writer)
        case .unknown(let failure): Self.write(4, failure, &writer)
        }
        return writer.finishContiguous()
    }

    private static func write(_ kind: UInt8, _ failure: MetadataError, _ writer: inout ByteWriter) {
        writer.write(kind)
        writer.write(failure.code.rawValue)
        let message = failure.message.utf8.prefix(Int(UInt16.max))
        writer.write(UInt16(message.count))
        writer.write(ByteSlice(Array(message)))
    }

    package init(decoding slice: ByteSlice) throws(MalformedBytes) {
        var reader = ByteReader(slice)
        let kind: UInt8 = try reader.read()
        if kind == 1 {
            let position: Int64 = try reader.read()
            let rest = try reader.readSlice(reader.remaining)
            self = .responded(try MetadataResult(decoding: rest), position: position)
            return
        }
        let code = ErrorCode(rawValue: try reader.read()) ?? .unknownServerError
        let length: UInt16 = try reader.read()
        let failure = MetadataError(
            code == .none ? .unknownServerError : code,
            try reader.readUTF8(Int(length))
        )
        switch kind {
        case 2: self = .refused(failure)
        case 3: self = .notLeading(failure)
        case 4: self = .unknown(failure)
        default: throw .unsupportedVersion(Int16(kind))
        }
    }
}
