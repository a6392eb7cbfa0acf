import ClusterMetadata
import KafkaMessages
import KafkaProtocol
import LogStorage
import Platform
import WriteAheadLog

/// A partition's log before its replica starts.
struct OpenedPartition: Sendable {
    let directory: ClaimedDirectory
    let log: PartitionLog
    /// The loader that has replayed the segments, for a partition with a ``ReplicatedState``.
    var loader: (any StateLoader)?
}

/// Opens a partition's directory on the workers, and moves unusable files to the quarantine.
///
/// | the directory has | with other replicas | without |
/// |---|---|---|
/// | a damaged checkpoint | quarantined | refused, untouched |
/// | a damaged segment, and is loaded from its start | quarantined | refused, untouched |
/// | another or no readable topic id, and the WAL knows the replica | quarantined | refused, untouched |
/// | no readable topic id, and the replica is new | quarantined | quarantined |
/// | a deleted topic's id, and the replica is new | deleted | deleted |
/// | any other topic's id, and the replica is new | quarantined | quarantined |
///
/// After a quarantine the log is empty. The WAL or a leader refills it.
struct PartitionOpener: Sendable {
    /// Which ``Leftovers`` the Raft log explains.
    enum Explained {
        case nothing
        case obsolete
        case obsoleteAndUnflushed
    }

    /// How often a log is read again after a read error, a second apart.
    ///
    /// The error may be transient, and this replica may be needed for a majority.
    static let readRetries = 15

    let loop: EventLoop
    let start: PartitionStart
    let localNode: LocalNode
    let dataDisk: DataDisk
    let raft: ShardRaft
    let expiry: ExpirySettings
    let cache: TailCache
    let remoteStorage: (any RemoteStorage)?
    /// Whether another replica has everything that this one has committed.
    let hasPeers: Bool

    var isInternal: Bool { InternalTopic(rawValue: start.id.topic) != nil }

    private var place: PartitionDirectory { dataDisk.directory(of: start.directory) }

    func open() async throws -> OpenedPartition {
        do {
            for _ in 0..<Self.readRetries {
                do {
                    return try await read()
                } catch let damage as SegmentDamage where damage.isReadError {
                    await loop.sleep(for: .seconds(1))
                }
            }
            return try await read()
        } catch let foreign as ForeignDirectory where start.recovered == nil {
            // If the earlier WAL was lost, an existing replica looks like a new one.
            guard case .topic(let owner) = foreign.owner, let topicID = KafkaUUID(owner),
                start.deletedTopics.contains(topicID), !dataDisk.wal.isNew
            else {
                return try await startOver(because: "\(foreign)")
            }
            try await onWriter { [place] in try place.removeDurably() }
            return try await read()
        } catch let damage as LogDamage where damage.isLaterVersion {
            throw damage
        } catch let error
            where error is ForeignDirectory || error is LogDamage
            || error is SegmentDamage
        {
            guard hasPeers else { throw refusal(because: "\(error)") }
            return try await startOver(because: "\(error)")
        }
    }

    func refusal(because finding: String) -> PartitionStartError {
        PartitionStartError(
            partition: start.id,
            finding: finding,
            isStandalone: raft.transport == nil
        )
    }

    /// Moves the whole directory to the quarantine, and opens an empty log.
    func startOver(because finding: String) async throws -> OpenedPartition {
        let directories = ReplicaDirectories(localNode: localNode, dataDisk: dataDisk)
        if let error = await directories.quarantine(
            start.directory,
            .unusable(finding, group: start.groupID)
        ) {
            throw error
        }
        return try await read()
    }

    /// Deletes the leftovers that are explained and moves the others to the quarantine.
    func clear(_ log: PartitionLog, explained: Explained) async throws {
        let found = log.leftovers
        guard !found.isEmpty else { return }
        let spares = found.obsolete.filter(Leftovers.isSpare)
        let others = found.obsolete.filter { !Leftovers.isSpare($0) }
        // A checkpoint that names missing segments may be older than the files beside it.
        let (deleted, kept): ([String], [String]) =
            switch log.damage.isEmpty ? explained : .nothing {
            case .nothing: (spares, others + found.unflushed + found.unknown)
            case .obsolete: (found.obsolete, found.unflushed + found.unknown)
            case .obsoleteAndUnflushed: (found.obsolete + found.unflushed, found.unknown)
            }
        let entry: String? = try await onWriter { [place, quarantine = dataDisk.quarantine] in
            for path in deleted { try place.files.removeTree(path) }
            // Sync, so that a crash cannot bring back another topic's id next to this topic's
            // checkpoint.
            try place.files.syncDirectory(place.path)
            return kept.isEmpty ? nil : try quarantine.move(kept)
        }
        guard let entry else { return }
        localNode.log.warning(
            "files that a partition's checkpoint does not name were moved to the quarantine",
            ["partition": "\(start.id)", "files": "\(kept.count)", "quarantine": entry]
        )
    }

    private func read() async throws -> OpenedPartition {
        let directory = ClaimedDirectory(place, topicID: "\(start.topicID)")
        let configuration = LogConfiguration(
            start.configuration,
            of: start.id,
            in: localNode,
            expiry: expiry,
            remoteStorage: remoteStorage
        )
        let log = try await onWriter { [cache] in
            try PartitionLog.open(
                directory: directory,
                configuration: configuration,
                cache: cache,
                synced: start.syncedVolume
            )
        }
        let loader = start.state?.makeLoader()
        if let loader, !log.replay.isEmpty {
            let read: Result<Void, any Error> = await dataDisk.coldReader.run {
                [replay = log.replay] in
                Result { try loader.load(replay) }
            }
            try read.get()
        }
        return OpenedPartition(directory: directory, log: log, loader: loader)
    }

    func onWriter<T: Sendable>(
        _ work: @escaping @Sendable () throws -> T
    ) async throws -> T {
        let result: Result<T, any Error> = await dataDisk.segmentWriter.run {
            Result { try work() }
        }
        return try result.get()
    }
}
