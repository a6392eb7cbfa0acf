import ClusterMetadata
import KafkaMessages
import KafkaProtocol
import LogStorage
import NodeCore
import PartitionStates
import Platform
import WriteAheadLog

/// Salvages what is readable in the data directory of a stopped standalone node; blocks.
///
/// It holds the directory's lock until it is deallocated. Only ``apply(now:)`` changes files.
package final class DirectoryRepair {
    package enum Proposal {
        case nothingToRepair
        /// An earlier repair has committed its changes and did not finish them.
        case finishInterrupted
        case plan(RepairPlan)
        /// A repair would give a replica other records than its peers have.
        case refuseClusterMember
    }

    /// More restarts than the lost end of a WAL can hide, so that no leader epoch is used again.
    private static let skippedEpochs: UInt64 = 1_000

    package let proposal: Proposal
    /// `nil` for an interrupted repair, whose files are not consistent yet.
    package let inspection: DirectoryInspection?
    private let journal: RepairJournal?
    private let path: String
    private let files: FileSystem
    private let lock: AnyObject?

    package init(
        _ path: String,
        files: FileSystem,
        defaults: DirectoryInspection.Defaults = .init()
    ) throws {
        self.path = path
        self.files = files
        lock = try DirectoryInspection.lock(path, files, creating: true)
        journal = try RepairJournal.read(in: path, files)
        guard journal == nil else {
            inspection = nil
            proposal = .finishInterrupted
            return
        }
        let found = try DirectoryInspection(path, files: files, defaults: defaults, lock: lock)
        inspection = found
        if found.isClusterMember {
            proposal = .refuseClusterMember
        } else {
            proposal = found.isSound ? .nothingToRepair : .plan(RepairPlan(found))
        }
    }

    /// Carries out the proposal, and returns the quarantine entries with the original files.
    ///
    /// After a crash or an error, make a new repair and apply it.
    @discardableResult
    package func apply(now: WallTime) throws -> [String] {
        if let journal { try journal.carryOut() }
        guard case .plan(let plan) = proposal, let inspection else { return [] }
        return try RepairJournal.apply(in: path, files) {
            try stage(plan, inspection, in: $0, now: now)
        }
    }

    /// Stages all new files beside their targets; returns the files to remove without a
    /// replacement.
    private func stage(
        _ plan: RepairPlan,
        _ inspection: DirectoryInspection,
        in staging: StagedFiles,
        now: WallTime
    ) throws -> [String] {
        var removed = inspection.wal.dispensable
        if plan.replacesWAL {
            let directory = inspection.wal.directory
            removed = try inspection.names(in: directory).filter(WALSurvey.isOwnFile)
                .map { directory + "/" + $0 }
        }
        for partition in plan.partitions {
            try stage(partition, plan, inspection, in: staging, now: now)
            removed += partition.survey.unnamedFiles
        }
        if plan.rewritesProperties {
            var properties = newProperties(inspection, keepingWAL: !plan.replacesWAL)
            properties.topicsID = try TopicsVolume(in: path, files: files).owners().first
            try properties.write(staging)
        }
        return removed
    }

    private func stage(
        _ partition: PartitionInspection,
        _ plan: RepairPlan,
        _ inspection: DirectoryInspection,
        in staging: StagedFiles,
        now: WallTime
    ) throws {
        let (survey, wal) = (partition.survey, inspection.wal)
        let rebuild = try partition.rebuild(from: wal, in: staging, now: now)
        try rebuild.skip(to: RepairPlan.newEnd(of: partition))
        var position = (index: survey.raftIndex, term: UInt64(max(1, rebuild.latestEpoch.rawValue)))
        if let last = partition.log?.last, last.index >= position.index { position = last }
        if plan.replacesWAL {
            position.term = max(position.term, wal.highestTerm) + Self.skippedEpochs
        }
        let epoch = LeaderEpoch(Int32(clamping: position.term))
        // The log's start may be lost, and only a snapshot at the start is replayed.
        if partition.id == DirectoryLayout.metadataPartition {
            var image = inspection.metadata.image
            image.replay(.featureLevel(inspection.properties?.featureLevel ?? .initial))
            let snapshot = MetadataContents.snapshotBatch(
                at: partition.endOffset,
                epoch: max(rebuild.latestEpoch, epoch),
                now: now,
                in: image
            )
            try rebuild.append(snapshot)
            rebuild.moveStart(to: snapshot.baseOffset)
        }
        try rebuild.finish(
            topicID: "\(partition.topicID)",
            raftIndex: max(position.index, GroupLog.initialIndex),
            raftTerm: epoch
        )
    }

    /// An unregistered directory is the only one that may start with data and an empty WAL.
    private func newProperties(
        _ inspection: DirectoryInspection,
        keepingWAL: Bool
    ) -> DirectoryProperties {
        var generator = inspection.defaults.generator
        let (old, image) = (inspection.properties, inspection.metadata.image)
        let registered = image.brokers.first?.registration.directoryID
        return DirectoryProperties(
            path: inspection.propertiesPath,
            clusterID: old?.clusterID ?? "\(KafkaUUID(from: &generator))",
            nodeID: inspection.nodeID,
            // With a new id, a cluster refuses a member that was mistaken for a standalone node.
            directoryID: registered.flatMap { $0 == .zero ? nil : $0 }
                ?? KafkaUUID(from: &generator),
            isRegistered: keepingWAL && inspection.wal.groups[DirectoryLayout.metadataGroup] != nil,
            featureLevel: max(image.featureLevel, old?.featureLevel ?? .initial)
        )
    }
}

extension PartitionInspection {
    /// Stages the log with all records of its segments and the WAL; the caller finishes it.
    func rebuild(
        from wal: WALContents,
        in staging: StagedFiles,
        now: WallTime
    ) throws -> PartitionRebuild {
        let rebuild = try PartitionRebuild(
            survey,
            staging: staging,
            features: RegisteredStates.all,
            // A stopped node has only its system clock.
            now: ClusterTime(now.rawValue)
        )
        for state in survey.segments where !survey.isRepairedFromBucket(state) {
            if needsRewrite(state) {
                try rebuild.rewrite(state.segment) { append in
                    try forEachBatch(in: state.segment, wal, append)
                }
            } else if survey.needsNewIndexes(state) {
                try rebuild.rebuildIndexes(of: state.segment)
            }
        }
        for entry in unflushed {
            if case .change(let change) = entry.content {
                try rebuild.apply(
                    change,
                    raftIndex: entry.index,
                    term: entry.leaderEpoch,
                    logEnd: endOffset
                )
            } else {
                try rebuild.append(try batch(of: entry, wal))
            }
        }
        return rebuild
    }
}
