import ClusterMetadata
import ControlPlane
import KafkaMessages
import KafkaProtocol
import LogStorage
import NodeCore
import Partitions
import Platform
import Raft
import WriteAheadLog

/// Verifies every file in the data directory of a stopped node; blocks, and changes nothing.
///
/// It holds the directory's lock until it is deallocated.
package final class DirectoryInspection {
    /// Values from the node's configuration, used where the directory has lost them.
    package struct Defaults: Sendable {
        package var nodeID: NodeID = 1
        package var offsetsPartitions: Int32 = 1
        package var transactionPartitions: Int32 = 1
        package var hasPeers = false
        /// Generates the ids that must be replaced.
        package var generator = SeededGenerator(seed: 0)

        package init() {}
    }

    package private(set) var findings: [Finding] = []
    /// Whether other nodes share, or may share, the node's Raft groups.
    package private(set) var isClusterMember = false

    let path: String
    let files: FileSystem
    /// `nil` if the file is missing or damaged.
    private(set) var properties: DirectoryProperties?
    let wal: WALContents
    private(set) var metadata: MetadataContents
    /// The metadata partition first, then the others by topic and number.
    private(set) var partitions: [PartitionInspection] = []
    private(set) var defaults: Defaults
    private let lock: AnyObject?

    /// Whether nothing is damaged or missing.
    package var isSound: Bool { !findings.contains { $0.severity == .damage } }

    var nodeID: NodeID {
        let registered = metadata.image.brokers.count == 1 ? metadata.image.brokers[0].id : nil
        return (isClusterMember ? nil : registered) ?? properties?.nodeID ?? defaults.nodeID
    }

    var propertiesPath: String { path + "/" + DirectoryLayout.propertiesName }

    /// - Throws: If a node uses the directory, it is no data directory or a later version wrote it,
    ///   or for an I/O error that is not damage.
    package convenience init(
        _ path: String,
        files: FileSystem,
        defaults: Defaults = Defaults()
    ) throws {
        try self.init(path, files: files, defaults: defaults, lock: Self.lock(path, files))
    }

    init(_ path: String, files: FileSystem, defaults: Defaults, lock: AnyObject?) throws {
        self.path = path
        self.files = files
        self.defaults = defaults
        self.lock = lock
        let properties = try Self.readProperties(path, files)
        self.properties = properties
        let wal = try WALContents(directory: path + "/wal", files: files)
        self.wal = wal
        if wal.groups[DirectoryLayout.metadataGroup] == nil, !wal.isDamaged,
            try Self.needsMetadataInWAL(path, files, properties)
        {
            wal.loseEnd(because: "the write-ahead log is gone: it has no record of the metadata")
        }
        var first = try Self.inspectMetadata(path, files, wal)
        metadata = try MetadataContents(first, wal)
        isClusterMember = hasPeers
        try inspectPartitions(after: first)
        // Only a snapshot from another node puts a checkpoint ahead of the WAL.
        if !isClusterMember, !wal.isDamaged, let ahead = partitions.first(where: \.isAheadOfWAL) {
            wal.loseEnd(because: "its end is missing: the checkpoint of \(ahead.id) is newer")
            first = try Self.inspectMetadata(path, files, wal)
            metadata = try MetadataContents(first, wal)
            try inspectPartitions(after: first)
        }
        findings = propertiesFindings + wal.findings + partitions.flatMap(\.findings)
        findings += try otherFindings()
    }

    /// Locks the directory; one without a lock file was never used, and gets one only with
    /// `creating`.
    static func lock(
        _ path: String,
        _ files: FileSystem,
        creating: Bool = false
    ) throws
        -> AnyObject?
    {
        let names = [DirectoryLayout.propertiesName, "wal", "topics"]
        guard names.contains(where: { files.exists(path + "/" + $0) }) else {
            throw InspectionError("\(path) is not a data directory; name one with --data-dir")
        }
        guard !DirectoryLayout.isOfKafka(path, files) else {
            throw InspectionError("\(path) is a data directory of Apache Kafka")
        }
        let lockPath = path + "/" + DirectoryLayout.lockName
        guard creating || files.exists(lockPath) else { return nil }
        do {
            return try files.lock(lockPath)
        } catch {
            guard error.reason == .locked else { throw error }
            throw InspectionError("another process uses \(path); stop the node first")
        }
    }

    // MARK: Identity

    private static func readProperties(
        _ path: String,
        _ files: FileSystem
    ) throws -> DirectoryProperties? {
        guard
            let properties = try DirectoryProperties.readUnlessDamaged(
                path + "/" + DirectoryLayout.propertiesName,
                files
            )
        else { return nil }
        guard properties.featureLevel <= .newest else {
            throw InspectionError(
                "\(path) has feature level \(properties.featureLevel); use the later version of this"
                    + " program that wrote it"
            )
        }
        try TopicsVolume(in: path, files: files).checkOwner(properties)
        return properties
    }

    /// Only a new directory and a freshly repaired one have an empty WAL.
    private static func needsMetadataInWAL(
        _ path: String,
        _ files: FileSystem,
        _ properties: DirectoryProperties?
    ) throws(FileError) -> Bool {
        guard properties?.isRegistered == false else { return true }
        let topics = path + "/topics"
        guard files.exists(topics) else { return false }
        let metadata = "\(topics)/\(DirectoryLayout.metadataPartition)"
        if files.exists(PartitionDirectory(path: metadata, files: files).checkpointPath) {
            return false
        }
        return try files.list(topics).contains { DirectoryLayout.partition(ofDirectory: $0) != nil }
    }

    private var hasPeers: Bool {
        let brokers = metadata.image.brokers
        if defaults.hasPeers || brokers.count > 1 { return true }
        if wal.groups.values.contains(where: { $0.members.count > 1 }) { return true }
        if wal.groups[DirectoryLayout.metadataGroup]?.members.count == 1 { return false }
        // A standalone node has no Raft address, and a random cluster id.
        if let broker = brokers.first { return broker.registration.raft.port != 0 }
        return properties.map { KafkaUUID($0.clusterID) == nil } ?? false
    }

    /// Whether the properties file can be read, and agrees with the node's registration.
    var hasIntactProperties: Bool { propertiesFindings.isEmpty }

    private var propertiesFindings: [Finding] {
        guard let properties else {
            let message = files.exists(propertiesPath) ? "is damaged" : "is missing"
            return [Finding(.damage, propertiesPath, "the file \(message)")]
        }
        // `otherFindings` throws if the volume cannot be listed.
        if let marker = try? TopicsVolume(in: path, files: files).missingMarker(properties) {
            let message = "the file is missing; make sure that this is the node's own volume"
            return [Finding(.damage, marker, message)]
        }
        // The file of release 0.1.0 has no checksum.
        guard !isClusterMember, let registration = metadata.image.brokers.first?.registration,
            registration.id != properties.nodeID
                || ![.zero, properties.directoryID].contains(registration.directoryID)
        else { return [] }
        return [
            Finding(.damage, propertiesPath, "its ids differ from the ids that the node registered")
        ]
    }

    // MARK: Partitions

    private static func inspectMetadata(
        _ path: String,
        _ files: FileSystem,
        _ wal: WALContents
    ) throws -> PartitionInspection {
        let id = DirectoryLayout.metadataPartition
        return try PartitionInspection(
            id,
            topicID: .zero,
            directory: PartitionDirectory(path: "\(path)/topics/\(id)", files: files),
            log: wal.groups[DirectoryLayout.metadataGroup],
            walKnowsEnd: wal.knowsEnd(of: DirectoryLayout.metadataGroup)
        )
    }

    private func directory(of id: TopicPartition) -> PartitionDirectory {
        PartitionDirectory(path: "\(path)/topics/\(id)", files: files)
    }

    private func inspectPartitions(after first: PartitionInspection) throws {
        let nodeID = nodeID
        if !metadata.isComplete {
            let ids = try names(in: path + "/topics").compactMap(DirectoryLayout.partition)
            var generator = defaults.generator
            try metadata.adopt(
                Dictionary(uniqueKeysWithValues: ids.map { ($0, directory(of: $0)) }),
                wal: wal,
                nodeID: nodeID,
                coordinatorPartitions: [
                    .consumerOffsets: defaults.offsetsPartitions,
                    .transactionState: defaults.transactionPartitions,
                ],
                generator: &generator
            )
            defaults.generator = generator
        }
        partitions = [first]
        for topic in metadata.image.storedTopics {
            for partition in topic.partitions where partition.assignment.isHosted(on: nodeID) {
                let id = topic.directory(of: partition.index)
                let group = partition.groupID
                let inspection = try PartitionInspection(
                    id,
                    topicID: topic.id,
                    directory: directory(of: id),
                    log: wal.groups[group],
                    walKnowsEnd: group < metadata.firstAdoptedGroup && wal.knowsEnd(of: group)
                )
                partitions.append(inspection)
            }
        }
    }

    // MARK: All other files

    /// The entries of a directory, except those of the file system and the quarantine.
    func names(in directory: String) throws(FileError) -> [String] {
        guard files.exists(directory) else { return [] }
        return try files.list(directory).filter {
            $0 != "lost+found" && $0 != Quarantine.directoryName
        }
    }

    private func otherFindings() throws(FileError) -> [Finding] {
        var all: [Finding] = []
        let journal = path + "/" + DirectoryLayout.repairJournalName
        if files.exists(journal) {
            let message = "a repair was interrupted; finish it with `chronik-server repair --apply`"
            all.append(Finding(.damage, journal, message))
        }
        if !metadata.isComplete, !partitions[0].isDamaged, !wal.isDamaged {
            let path = partitions[0].survey.directory.path
            all.append(Finding(.damage, path, "records of the metadata are missing"))
        }
        let entries = try names(in: path) + names(in: wal.directory).map { "wal/" + $0 }
        for entry in entries where !DirectoryLayout.isOwn(entry) {
            all.append(.foreignFile("\(path)/\(entry)"))
        }
        let hosted = Set(partitions.map { "\($0.id)" })
        for name in try names(in: path + "/topics")
        where !hosted.contains(name) && !TopicsVolume.isOwnFile(name) {
            let message = "the metadata has no such partition on this node"
            all.append(Finding(.note, "\(path)/topics/\(name)", message))
        }
        for parent in [path, path + "/topics", wal.directory] {
            let quarantine = parent + "/" + Quarantine.directoryName
            guard try !names(in: quarantine).isEmpty else { continue }
            all.append(Finding(.note, quarantine, "has files that were set aside; not verified"))
        }
        return all
    }
}
