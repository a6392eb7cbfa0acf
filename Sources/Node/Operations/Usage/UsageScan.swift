import ClusterMetadata
import KafkaProtocol
import KafkaWire
import LogStorage
import NodeCore
import Partitions
import Platform
import Undo

/// What a node's logs say about their own bytes.
struct LogSizes: Sendable {
    private struct Sizes {
        var all = 0
        var undo = 0
        var heldJobs = 0
    }

    /// By the prefix of the directories' names, which the metadata's own log has too.
    private var sizes: [String: Sizes] = [:]

    init(on shards: [PartitionShard], in image: MetadataImage) async {
        for (id, bytes) in await KeptBytes(on: shards, in: image).byTopic {
            if let topic = image.storedTopic(id) { sizes[topic.directoryName] = Sizes(undo: bytes) }
        }
        for shard in shards { self = await adding(shard) }
    }

    private func adding(_ shard: isolated PartitionShard) -> Self {
        var sum = self
        for partition in shard.partitions.values {
            let held = shard.features.recordHolds.map { $0.heldBytes(in: partition) }
            var sizes = sum.sizes[partition.directory.topic] ?? Sizes()
            sizes.all += partition.log.byteCount
            sizes.undo += held.map(\.forUndo).max() ?? 0
            sizes.heldJobs += held.map(\.forJobs).max() ?? 0
            sum.sizes[partition.directory.topic] = sizes
        }
        return sum
    }

    /// Divides the bytes of a topic's files, which lack the records that are only in the WAL so far.
    func divide(_ fileBytes: Int, ofDirectories name: String) -> NodeUsage.TopicBytes {
        let sizes = sizes[name] ?? Sizes()
        let stored = min(sizes.all, fileBytes)
        let undo = min(sizes.undo, stored)
        let heldJobs = min(sizes.heldJobs, stored - undo)
        return .init(
            records: stored - undo - heldJobs,
            undo: undo,
            heldJobs: heldJobs,
            overhead: fileBytes - stored
        )
    }
}

/// One walk over a data directory; it blocks, and opens no file.
struct UsageScan {
    private let root: String
    private let files: FileSystem
    /// By device; a hard-linked file counts where it is seen first, and live topics come first.
    private var seenInodes: [UInt64: Set<UInt64>] = [:]

    init(of root: String, files: FileSystem) {
        self.root = root
        self.files = files
    }

    mutating func run(
        _ logs: LogSizes,
        in image: MetadataImage,
        at time: WallTime
    ) throws(FileError) -> NodeUsage {
        let topics = try topics(logs, in: image)
        var usage = NodeUsage(time: time, topics: Array(topics.prefix(NodeUsage.maxTopics)))
        var devices: [UInt64?] = []
        let rootDevice = try device(of: root)
        let tablesName = "/" + DirectoryLayout.tablesName
        let tables = try bytes(in: root + tablesName)
        for name in ["/topics", "/wal", ""] + (tables > 0 ? [tablesName] : []) {
            let path = root + name
            let quarantine = try bytes(of: "\(path)/\(Quarantine.directoryName)")
            // The data directory's own volume matters only if it has data.
            if name.isEmpty, quarantine == 0 { continue }
            let device = try device(of: path) ?? rootDevice
            let index = devices.firstIndex(of: device) ?? devices.count
            if index == devices.count {
                devices.append(device)
                let shown = try files.absolutePath(device == rootDevice ? root : path)
                usage.disks.append(.init(path: shown))
            }
            usage.disks[index].quarantine += quarantine
            if name == "/wal" { usage.disks[index].wal = try bytes(in: path) }
            if name == tablesName { usage.disks[index].tables = tables }
        }
        for topic in topics { usage.disks[0].topics.add(topic.bytes) }
        for index in usage.disks.indices {
            let space = try DiskSpace(at: usage.disks[index].path, in: files)
            (usage.disks[index].total, usage.disks[index].free) = (space.total, space.free)
        }
        return usage
    }

    /// Largest first; what undo keeps of a topic counts under the topic's former name.
    private mutating func topics(
        _ logs: LogSizes,
        in image: MetadataImage
    ) throws(FileError) -> [NodeUsage.Topic] {
        let partitions = try names(in: root + "/topics").compactMap(TopicPartition.init(directory:))
        let directories = Dictionary(grouping: partitions, by: \.topic).map {
            (prefix: $0, partitions: $1, stored: image.topics.storedTopic(inDirectory: $0))
        }.sorted { $0.prefix < $1.prefix }
        var formerNames: [KafkaUUID?: String] = [:]
        for act in image.undo.all { formerNames[act.holdingTopicID] = act.topic }
        var sums: [String: NodeUsage.TopicBytes] = [:]
        for isKept in [false, true] {
            for (prefix, partitions, stored) in directories
            where (stored?.isKept == true) == isKept {
                var size = 0
                for id in partitions {
                    size += try bytes(of: "\(root)/topics/\(prefix)-\(id.partition)")
                }
                let name = isKept ? formerNames[stored?.id] : stored?.name
                sums[name ?? String(prefix.prefix { $0 != "~" }), default: .init()]
                    .add(isKept ? .init(undo: size) : logs.divide(size, ofDirectories: prefix))
            }
        }
        let topics = sums.map { name, bytes in
            let exists = image.topic(name) != nil || name == MetadataPartition.id.topic
            return NodeUsage.Topic(name: name, isDeleted: !exists, bytes: bytes)
        }
        return topics.sorted { ($1.bytes.total, $0.name) < ($0.bytes.total, $1.name) }
    }

    private mutating func bytes(of path: String) throws(FileError) -> Int {
        guard let entry = try footprint(of: path) else { return 0 }
        switch entry.kind {
        case .file: return entry.bytes
        case .directory: return try entry.bytes + bytes(in: path)
        case .hardLinked(let inode):
            return seenInodes[entry.device, default: []].insert(inode).inserted ? entry.bytes : 0
        }
    }

    private mutating func bytes(in directory: String) throws(FileError) -> Int {
        var sum = 0
        for name in try names(in: directory)
        where name != Quarantine.directoryName && name != "lost+found" {
            sum += try bytes(of: "\(directory)/\(name)")
        }
        return sum
    }

    /// The directory may be a symbolic link to another volume.
    private func device(of directory: String) throws(FileError) -> UInt64? {
        try footprint(of: directory + "/.")?.device
    }

    // The node removes files during the walk, so a missing one is no error.

    private func footprint(of path: String) throws(FileError) -> FileFootprint? {
        do { return try files.footprint(of: path) } catch {
            guard error.reason == .notFound else { throw error }
            return nil
        }
    }

    private func names(in directory: String) throws(FileError) -> [String] {
        do { return try files.list(directory) } catch {
            guard error.reason == .notFound else { throw error }
            return []
        }
    }
}
