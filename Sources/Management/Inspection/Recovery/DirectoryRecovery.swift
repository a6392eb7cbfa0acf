import Bytes
import ClusterMetadata
import ControlPlane
import Coordinators
import KafkaMessages
import KafkaProtocol
import LogStorage
import NodeCore
import Partitions
import Platform
import ShareDelivery
import WriteAheadLog

/// Prepares a stopped node to continue after its cluster has permanently lost a majority; blocks.
///
/// The chosen logs move into segments, under a new term and without their Raft membership, and the
/// WAL and all other replicas go to the quarantine. A ``RepairJournal`` makes that atomic.
package final class DirectoryRecovery {
    /// The options of a call of `recover`.
    package struct Request: Sendable {
        /// The saved states of the survivors; this node's own may be among them.
        package var stateFiles: [String] = []
        package var savePath: String?
        package var resetsLostPartitions = false
        /// The id of the plan to carry out; without one, the directory is not changed.
        package var confirmedPlan: String?
        package var bucket = BucketSurvey()

        package init() {}
    }

    private let inspection: DirectoryInspection
    private let properties: DirectoryProperties
    private let bucket: BucketSurvey
    private var files: FileSystem { inspection.files }

    /// Returns the report.
    package static func run(
        _ request: Request,
        in path: String,
        files: FileSystem,
        now: WallTime
    ) throws -> String {
        let lock = try DirectoryInspection.lock(path, files)
        if let journal = try RepairJournal.read(in: path, files) {
            guard request.confirmedPlan != nil else {
                throw InspectionError("a recovery was interrupted; repeat its command with --apply")
            }
            try journal.carryOut()
        }
        let propertiesPath = path + "/" + DirectoryLayout.propertiesName
        guard let properties = try DirectoryProperties.readUnlessDamaged(propertiesPath, files)
        else {
            throw InspectionError("\(propertiesPath) is missing or damaged; put back a copy of it")
        }
        if let done = properties.recovery?.plan, done == request.confirmedPlan {
            return "Plan \(done) is already applied to node \(properties.nodeID).\n"
        }
        let inspection = try DirectoryInspection(path, files: files, defaults: .init(), lock: lock)
        guard inspection.isClusterMember else {
            throw InspectionError("\(path) is of a standalone node; see `chronik-server repair`")
        }
        return try DirectoryRecovery(inspection, properties, request.bucket).run(request, now: now)
    }

    private init(
        _ inspection: DirectoryInspection,
        _ properties: DirectoryProperties,
        _ bucket: BucketSurvey
    ) {
        self.bucket = bucket
        self.inspection = inspection
        self.properties = properties
    }

    private func run(_ request: Request, now: WallTime) throws -> String {
        let own = SurvivorState(inspection, properties)
        if let path = request.savePath {
            try files.replaceAtomically(path, with: own.encoded())
            return "The state of node \(own.nodeID) is in \(path). Pass it to every survivor with"
                + " --with.\n"
        }
        let plan = try RecoveryPlan(
            try states(in: request.stateFiles, beside: own),
            resetsLostPartitions: request.resetsLostPartitions
        )
        let text = plan.text + bucket.text(for: plan)
        guard let confirmed = request.confirmedPlan else {
            return text + "Nothing was changed. To accept these losses, repeat the command on"
                + " every survivor with --apply \(plan.id)\n"
        }
        guard confirmed == plan.id else {
            throw InspectionError(
                "the plan here is \(plan.id), not \(confirmed): a node has run since, or the options"
                    + " differ. Nothing was changed; look at the plan again without --apply"
            )
        }
        let entries = try apply(plan, now: now)
        return text + "Applied to node \(own.nodeID); the replaced files are in"
            + " \(entries.joined(separator: " and ")). Start it once every survivor has the plan.\n"
    }

    private func states(in paths: [String], beside own: SurvivorState) throws -> [SurvivorState] {
        var states = [own.nodeID: own]
        for path in paths {
            let bytes = try files.readAll(path, limit: SurvivorState.maxBytes)
            guard let state = try? SurvivorState(decoding: bytes) else {
                throw InspectionError("\(path) is damaged, or was not written by recover --save")
            }
            guard state.clusterID == own.clusterID else {
                throw InspectionError(
                    "\(path) is of cluster \(state.clusterID), not \(own.clusterID)"
                )
            }
            if let known = states[state.nodeID], known.encoded() != state.encoded() {
                throw InspectionError(
                    "\(path) is another state of node \(state.nodeID), which has run since; save it again"
                )
            }
            states[state.nodeID] = state
        }
        return states.values.sorted { $0.nodeID < $1.nodeID }
    }

    // MARK: Applying

    private func apply(_ plan: RecoveryPlan, now: WallTime) throws -> [String] {
        let path = inspection.path
        return try RepairJournal.apply(in: path, files) { staging in
            let kept = try logsThatCount(in: plan)
            let image =
                plan.metadataSource == properties.nodeID
                ? plan.applied(to: inspection.metadata.image) : nil
            for partition in kept { try stage(partition, plan, image, in: staging, now: now) }
            try stageIdentity(plan, in: staging)
            let wal = inspection.wal.directory
            let names = Set(kept.map { "\($0.id)" })
            let others = try inspection.names(in: path + "/topics").filter {
                DirectoryLayout.partition(ofDirectory: $0) != nil && !names.contains($0)
            }
            return try inspection.names(in: wal).filter(WALSurvey.isOwnFile).map { wal + "/" + $0 }
                + others.map { "\(path)/topics/\($0)" } + kept.flatMap(\.survey.unnamedFiles)
        }
    }

    private func logsThatCount(in plan: RecoveryPlan) throws -> [PartitionInspection] {
        let own = Dictionary(uniqueKeysWithValues: inspection.partitions.map { ($0.id, $0) })
        var kept = plan.metadataSource == properties.nodeID ? [inspection.partitions[0]] : []
        for partition in plan.partitions where partition.source == properties.nodeID {
            if let found = own[partition.directory], found.topicID == partition.topicID {
                kept.append(found)
                continue
            }
            let path = "\(inspection.path)/topics/\(partition.directory)"
            kept.append(
                try PartitionInspection(
                    partition.directory,
                    topicID: partition.topicID,
                    directory: PartitionDirectory(path: path, files: files),
                    log: nil,
                    walKnowsEnd: true
                )
            )
        }
        return kept
    }

    private func stage(
        _ partition: PartitionInspection,
        _ plan: RecoveryPlan,
        _ image: MetadataImage?,
        in staging: StagedFiles,
        now: WallTime
    ) throws {
        let rebuild = try partition.rebuild(from: inspection.wal, in: staging, now: now)
        try rebuild.skip(to: partition.endOffset)
        if partition.id == DirectoryLayout.metadataPartition, let image {
            let snapshot = MetadataContents.snapshotBatch(
                at: partition.endOffset,
                epoch: plan.epoch,
                now: now,
                in: image
            )
            try rebuild.append(snapshot)
            rebuild.moveStart(to: snapshot.baseOffset)
        }
        if partition.id.topic == InternalTopic.consumerOffsets.rawValue {
            try rewindOffsets(in: partition, plan, rebuild, now: now)
        }
        if let saved = bucket.manifest(ofTopic: partition.topicID, partition.id.partition, in: plan)
        {
            rebuild.adoptExtents(of: saved)
        }
        rebuild.forgetMembership()
        try rebuild.finish(
            topicID: "\(partition.topicID)",
            raftIndex: max(partition.lastEntry.index, GroupLog.initialIndex) + 1,
            raftTerm: plan.epoch
        )
    }

    private func rewindOffsets(
        in partition: PartitionInspection,
        _ plan: RecoveryPlan,
        _ rebuild: PartitionRebuild,
        now: WallTime
    ) throws {
        var rewind = OffsetRewind(to: plan.shortenedLogs)
        try partition.forEachBatch(inspection.wal) { rewind.replay($0) }
        var end = partition.endOffset
        for record in rewind.records(truncating: Self.truncate) {
            var builder = RecordBatchBuilder(baseTimestamp: now.rawValue)
            builder.append(
                key: record.key,
                value: record.value,
                headers: record.headers.map { ($0.key, $0.value) }
            )
            let batch = builder.finish()
            batch.assign(baseOffset: end, leaderEpoch: plan.epoch)
            try rebuild.append(batch)
            end = batch.nextOffset
        }
    }

    private static func truncate(_ state: SavedDelivery, at end: Offset) -> SavedDelivery {
        // An undo refuses a state that it cannot read.
        let saved = state.progress.flatMap { try? ShareProgress(decoding: $0) }
        let progress = saved.map { $0.restarted(in: $0.stateEpoch, end: end).encoded() }
        return SavedDelivery(start: min(state.start, end), progress: progress ?? state.progress)
    }

    /// An unregistered directory is the only one that may start with data and an empty WAL.
    private func stageIdentity(_ plan: RecoveryPlan, in staging: StagedFiles) throws {
        var new = properties
        new.directoryID = plan.survivors[new.nodeID] ?? new.directoryID
        new.isRegistered = false
        new.featureLevel = max(new.featureLevel, .level2)
        new.recovery = .init(plan: plan.id, metadataSource: plan.metadataSource)
        try new.write(staging)
        let factor = ClusterDescription.read(in: inspection.path, files)?.defaultReplicationFactor
        try ClusterDescription(
            clusterID: plan.clusterID,
            defaultReplicationFactor: factor ?? 3,
            list: plan.members
        ).write(in: inspection.path, staging)
    }
}
