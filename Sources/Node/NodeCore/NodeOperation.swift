/// The calls between nodes; the numbers are on the wire, and a ``NodeCall`` has the messages.
package enum NodeOperation: UInt8, Sendable {
    // MARK: Since release 0.1.0

    /// Decides and commits a metadata command.
    case forwardWrite = 1
    /// The position at which an image has every acknowledged change.
    case queryMetadata = 2
    /// What the cluster knows about the calling node.
    case introduce = 3
    /// The node's disk and log status, and on request its replicas.
    case nodeStatus = 8
    /// Transfers the leadership of a partition.
    case transferLeadership = 9
    /// Appends a client's batches to partitions that the node leads.
    case forwardProduce = 10

    // MARK: Later calls without a feature level

    /// The state of the metadata's Raft group; release 0.1.0 refuses it.
    case describeQuorum = 4
    /// The node's release; release 0.1.0 refuses it.
    case release = 5
    /// A ``DirectoryStamp`` each way; only to a peer that sent one in its handshake.
    case exchangeStamps = 70
    /// See ``EmptyDiskReplacement``; releases before 0.3.0 refuse it.
    case replaceEmptyDisk = 91
    /// The node's clock; only to a process that supports feature level 4.
    case clock = 190
    /// How much of its log a replica has on its disk; releases up to 0.5.0 refuse it.
    case replicaFill = 192
    /// What a planned configuration would delete from led partitions; releases up to 0.5.0 refuse it.
    case plannedLoss = 130
    /// A client's request that has reached a former coordinator; releases up to 0.5.0 refuse it.
    case forwardGroupRequest = 42
    /// The calling node's disk has failed; releases up to 0.5.0 refuse it.
    case diskFailure = 244

    // MARK: Since feature level 2

    /// How far replicas are compacted.
    case cleanedOffsets = 12
    /// How many offsets of a replica are damaged.
    case replicaDamage = 13
    /// Batches for a repair.
    case readRange = 14
    /// Whether partitions are in a transaction.
    case verifyTransaction = 15
    /// Appends transaction markers.
    case writeMarkers = 16
    /// A partition's extents in the bucket.
    case remoteLog = 19
    /// Performs a step of a cut.
    case cutStep = 20
    /// Asks the metadata leader for a recovery point, or for their status.
    case recoveryPoint = 21
    /// Moves extents out of some objects.
    case repack = 30
    /// A Kafka request of a console's user, below feature level 6.
    case consoleRequest = 40
    /// The node's recent load.
    case nodeActivity = 41
    /// Sizes, traffic and lag.
    case statistics = 50

    // MARK: Since feature level 3

    /// Uploads the records of some objects again.
    case lostObjects = 78
    /// The state of replicas whose partition may lack a majority.
    case survivingReplicas = 90
    /// Starts or deletes a share group in partitions.
    case changeShareState = 100
    /// The progress of a share group in partitions.
    case describeShareState = 101
    /// Appends a batch of dead letters.
    case appendDeadLetters = 102
    /// The clients that push metrics to the node.
    case clientMetrics = 115
    /// Performs a step on the mirrored partitions that the node leads.
    case mirrors = 125
    /// Moves groups' positions forward for a link.
    case importPositions = 126
    /// Batches of `_schemas`, from its leader.
    case readSchemas = 160
    /// Appends to `_schemas` if it ends at an offset.
    case appendSchemas = 161

    // MARK: Since feature level 4

    /// Describes or reveals kept records.
    case keptRecords = 170
    /// The positions that coordinators have saved for an undo.
    case savedPositions = 175
    /// A share group's whole state in partitions.
    case readShareState = 176
    /// Describes or completes the copy of a compacted partition.
    case compactionCopies = 180
    /// Erases what a purge has deleted.
    case erase = 185
    /// Where a replica's log starts.
    case replicaStart = 191
    /// The differences that the metadata leader last found in a link.
    case linkFindings = 200
    /// The positions that groups have on a link's topics.
    case readMirroredPositions = 205
    /// Changes those positions.
    case changeMirroredPositions = 206
    /// Which share groups are in use.
    case shareGroupUses = 210
    /// Replaces a share group's delivery state for a link.
    case importDeliveries = 211
    /// A share group's waiting jobs in a partition.
    case waitingJobs = 220
    /// A follower lacks the space for held jobs.
    case spaceShortage = 221
    /// The recent traffic of topics.
    case topicHistory = 230
    /// The recent commits of a group.
    case groupHistory = 231
    /// The node's Kafka connections.
    case connections = 235

    // MARK: Since feature level 5

    /// Like ``keptRecords``, and reports the kept jobs that compaction may have removed.
    case keptRecordsAndJobs = 171
    /// Saves the positions that a log start passes, or takes groups back to them.
    case rewindPositions = 177
    /// The errors that the node's clients got in the last minutes.
    case recentErrors = 249
    /// The node's recent traffic between racks, and its requests to the object store.
    case trafficRates = 239
    /// Whether the node has the disk space or memory to keep a planned act.
    case capacityForActs = 240
    /// Whether the node could start again with its files as they are now.
    case startCheck = 247
    /// The node's disk, and the size and traffic of each of its replicas.
    case replicaLoads = 241
    /// What the balancer is doing, from the metadata's leader.
    case balancerStatus = 242
    /// The traffic of the partitions, as the balancer has averaged it.
    case balancerTraffic = 243
    /// What fills the node's disks.
    case diskUsage = 251
    /// Where a follower's appends are in the bucket, and their key.
    case replicationObject = 245

    // MARK: Since feature level 6

    /// Appends that could not go through the bucket.
    case replicationBacklog = 246
    /// How far a leader has deleted records, for a follower whose disk is full.
    case deletedOffsets = 136
    /// A part of a request or a response that may wait for long, or its cancellation.
    case longCall = 43
    /// Whether a node has stopped writing to tables that are being erased.
    case tableWrites = 44
    /// The state of the tables that a node writes.
    case tableWriters = 45
}
