import ClusterMetadata
import KafkaProtocol
import KafkaWire
import LogStorage
import NodeCore
import Partitions
import Platform

/// Finds a topic's files that no running replica accounts for, the quarantine's too; blocks.
struct StrayFiles: Sendable {
    /// The topic and records to look for.
    struct Subject: Sendable {
        let topicID: KafkaUUID
        /// The names that its directories may have, for those that have lost their topic id.
        let names: Set<String>
        /// By partition, where the purged records end, if that is known; `nil`: the whole topic goes.
        let ends: [Int32: Offset]?
        /// Set if the topic's id is forgotten: any topic of its name that this image lacks may be it.
        var knownTopics: MetadataImage?
    }

    struct Findings: Sendable {
        /// Directories that hold nothing but the purged topic.
        var own: [String] = []
        /// Directories that may hold purged records beside others.
        var mixed: [String] = []
    }

    private static let recordSuffixes = [".log", ".spare.tmp", ".unflushed"]

    private let files: FileSystem
    private let dataDirectory: String
    private let quarantine: Quarantine

    init(_ dataDisk: DataDisk) {
        files = dataDisk.files
        dataDirectory = dataDisk.dataDirectory
        quarantine = dataDisk.quarantine
    }

    private var topics: String { dataDirectory + "/topics" }

    func path(of directory: TopicPartition) -> String {
        "\(topics)/\(directory.topic)-\(directory.partition)"
    }

    /// The files of a partition's directory whose records begin below `end`.
    ///
    /// A file that it does not return stays removed after a power cut.
    func syncedRecordFiles(in directory: String, below end: Offset) throws -> [String] {
        let found = try recordFiles(in: directory, below: end)
        for folder in try folders(of: directory) { try files.syncDirectory(folder) }
        return found
    }

    private func recordFiles(in directory: String, below end: Offset) throws -> [String] {
        try folders(of: directory).flatMap { folder in
            try list(folder).filter { name in
                Self.recordSuffixes.contains { name.hasSuffix($0) }
                    && Int64(name.prefix { $0 != "." }) ?? 0 < end.rawValue
            }.map { "\(folder)/\($0)" }
        }
    }

    private func folders(of directory: String) throws -> [String] {
        guard files.exists(directory) else { return [] }
        let snapshots = try list(directory).filter { $0.hasPrefix("snapshot-") }
        return [directory] + snapshots.map { "\(directory)/\($0)" }
    }

    private func list(_ directory: String) throws -> [String] {
        files.exists(directory) ? try files.list(directory).sorted() : []
    }

    /// Returns the topic's directories in `topics`, except the running replicas'; makes earlier
    /// removals durable.
    func leftDirectories(of subject: Subject, running: Set<TopicPartition>) throws -> [String] {
        var found = Findings()
        try search(topics, for: subject, except: running, &found)
        if files.exists(topics) { try files.syncDirectory(topics) }
        return found.own + found.mixed
    }

    func quarantined(of subject: Subject) throws -> Findings {
        var found = Findings()
        for root in quarantine.roots {
            for entry in try list(root).filter({ UInt32($0) != nil }).map({ "\(root)/\($0)" }) {
                try search(entry + "/topics", for: subject, except: [], &found)
                // A WAL file has the records of all topics.
                let wal = entry + "/wal"
                if try list(wal).contains(where: { $0.hasSuffix(".wal") || $0.hasSuffix(".free") })
                {
                    found.mixed.append(wal)
                }
            }
        }
        return found
    }

    private func search(
        _ parent: String,
        for subject: Subject,
        except running: Set<TopicPartition>,
        _ found: inout Findings
    ) throws {
        for name in try list(parent) {
            guard let id = TopicPartition(directory: name), !running.contains(id) else { continue }
            let path = "\(parent)/\(name)"
            var isOwn = id.topic.hasSuffix("~\(subject.topicID)")
            var isNamed = subject.names.contains(id.topic)
            if case .topic(let owner) = try PartitionDirectory(path: path, files: files).owner() {
                if let image = subject.knownTopics, let ownerID = KafkaUUID(owner) {
                    guard image.storedTopic(ownerID) == nil else { continue }
                    isNamed =
                        isNamed
                        || subject.names.contains { id.topic == "\($0.prefix(200))~\(owner)" }
                    // Without a recorded deletion, the directory may be the last copy of a topic.
                    isOwn = isNamed && image.topics.removed.contains(ownerID)
                } else {
                    guard owner == "\(subject.topicID)" else { continue }
                    isOwn = true
                }
            }
            guard isOwn || isNamed else { continue }
            let end = subject.ends?[id.partition] ?? .max
            if isOwn, subject.ends == nil {
                found.own.append(path)
            } else if try !recordFiles(in: path, below: end).isEmpty {
                found.mixed.append(path)
            }
        }
    }

    /// Removes directories from the quarantine, and the entries that are then empty.
    func removeQuarantined(_ directories: [String]) throws {
        defer { quarantine.measure() }
        for directory in directories {
            // The topic id is removed last, or a crash would leave files that belong to no topic.
            let identity = PartitionDirectory(path: directory, files: files).identityPath
            for path in try list(directory).map({ "\(directory)/\($0)" }) where path != identity {
                try files.removeTree(path)
            }
            try files.syncDirectory(directory)
            try files.removeTree(directory)
            let parent = FileSystem.parent(of: directory)
            let entry = FileSystem.parent(of: parent)
            if try list(parent).isEmpty, try list(entry).count == 1 { try files.removeTree(entry) }
        }
    }
}
