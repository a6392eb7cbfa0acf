import Bytes
import ClusterMetadata
import KafkaMessages
import KafkaProtocol
import Platform

/// The content of `meta.properties`.
///
/// | key | |
/// |---|---|
/// | `checksum` | CRC-32C of all lines after it; first, so that it survives a cut; release 0.1.0 ignores it |
/// | `version` | 1; 2 with `feature.level`, so that release 0.1.0 refuses the directory |
/// | `cluster.id`, `node.id`, `directory.id` | whose directory it is |
/// | `cluster.uuid` | the cluster's random id, from feature level 3 on |
/// | `topics.id` | the id in the marker of the ``TopicsVolume``, once that is durable |
/// | `registered` | `true` before the node first serves |
/// | `feature.level` | the finalized level, once it is above the initial one |
/// | `recovery.plan`, `recovery.source` | the last plan of `recover`, and whose metadata it kept |
package struct DirectoryProperties: Sendable, Equatable {
    package struct Recovery: Sendable, Equatable {
        package let plan: String
        /// The node that begins as the metadata's only voter.
        package let metadataSource: NodeID

        package init(plan: String, metadataSource: NodeID) {
            self.plan = plan
            self.metadataSource = metadataSource
        }
    }

    static let formatVersions = 1...2
    private static let checksumKey = "checksum="
    private static let maxBytes = 64 << 10

    /// The path of the file.
    let path: String
    package let clusterID: String
    package var clusterUUID: KafkaUUID?
    package let nodeID: NodeID
    package var directoryID: KafkaUUID
    /// The directory id when `topics` was marked; `recover` may have changed that id since.
    package var topicsID: KafkaUUID?
    /// Whether the cluster has registered the node with this directory, which has had a log since
    /// then.
    package var isRegistered: Bool
    package var featureLevel: FeatureLevel
    package var recovery: Recovery?
    /// Whether the file had a checksum when it was read; one is always written.
    package var hasChecksum: Bool

    package init(
        path: String,
        clusterID: String,
        nodeID: NodeID,
        directoryID: KafkaUUID,
        isRegistered: Bool = false,
        featureLevel: FeatureLevel = .initial,
        hasChecksum: Bool = true
    ) {
        self.path = path
        self.clusterID = clusterID
        self.nodeID = nodeID
        self.directoryID = directoryID
        self.isRegistered = isRegistered
        self.featureLevel = featureLevel
        self.hasChecksum = hasChecksum
    }

    /// Whether the cluster id is random, as a standalone node's is; a cluster uses its name.
    package var hasRandomClusterID: Bool { KafkaUUID(clusterID)?.description == clusterID }

    /// Replaces the file; returns once that is durable.
    package func write(_ files: FileSystem) throws(FileError) {
        var text = """
            version=\(featureLevel > .initial ? 2 : 1)
            cluster.id=\(clusterID)
            node.id=\(nodeID)
            directory.id=\(directoryID)

            """
        if let clusterUUID { text += "cluster.uuid=\(clusterUUID)\n" }
        if let topicsID { text += "topics.id=\(topicsID)\n" }
        if isRegistered { text += "registered=true\n" }
        if featureLevel > .initial { text += "feature.level=\(featureLevel)\n" }
        if let recovery {
            text += "recovery.plan=\(recovery.plan)\nrecovery.source=\(recovery.metadataSource)\n"
        }
        try files.replaceAtomically(path, with: ByteSlice(Self.checksumLine(text) + "\n" + text))
    }

    private static func checksumLine(_ text: String) -> String {
        checksumKey + String(ByteSlice(text).withUnsafeBytes { CRC32C.checksum($0) }, radix: 16)
    }

    package func write(_ files: FileSystem, on worker: Worker) async throws(FileError) {
        let done = await worker.run { () -> Result<Void, FileError> in
            Result { () throws(FileError) in try write(files) }
        }
        try done.get()
    }

    /// Reads the file and changes nothing; the directory id is zero if the file predates directory
    /// ids.
    ///
    /// - Throws: `FileError`, or ``DataDirectoryError`` if it is damaged or of a later version.
    static func read(_ path: String, _ files: FileSystem) throws -> DirectoryProperties {
        let (entries, hasChecksum) = try Self.entries(path, files)
        func value<T>(_ key: String, default: T? = nil, _ parse: (String) -> T?) throws -> T {
            guard let value = entries[key].map(parse) ?? `default` else {
                throw damaged(path, "\(key) is missing or invalid")
            }
            return value
        }
        let version = try value("version") { Int($0) }
        guard formatVersions.contains(version) else {
            throw DataDirectoryError(
                "\(path) has format version \(version); this program"
                    + " knows \(formatVersions.lowerBound) to \(formatVersions.upperBound)"
            )
        }
        var properties = DirectoryProperties(
            path: path,
            clusterID: try value("cluster.id") { $0 },
            nodeID: try value("node.id") { Int32($0).map(NodeID.init(_:)) },
            directoryID: try value("directory.id", default: KafkaUUID.zero) { KafkaUUID($0) },
            isRegistered: try value("registered", default: false) { Bool($0) },
            featureLevel: try value("feature.level", default: FeatureLevel.initial) {
                Int16($0).flatMap(FeatureLevel.init(rawValue:))
            },
            hasChecksum: hasChecksum
        )
        func optionalID(_ key: String) throws -> KafkaUUID? {
            guard entries[key] != nil else { return nil }
            let id: KafkaUUID = try value(key) { KafkaUUID($0) }
            return id
        }
        properties.clusterUUID = try optionalID("cluster.uuid")
        properties.topicsID = try optionalID("topics.id")
        if let plan = entries["recovery.plan"] {
            let source = try value("recovery.source") { Int32($0).map(NodeID.init(_:)) }
            properties.recovery = Recovery(plan: plan, metadataSource: source)
        }
        return properties
    }

    /// Like ``read(_:_:)``, but `nil` for a file that is missing or damaged.
    package static func readUnlessDamaged(
        _ path: String,
        _ files: FileSystem
    ) throws -> DirectoryProperties? {
        do {
            return try read(path, files)
        } catch let error as DataDirectoryError {
            // With a correct checksum the file is not damaged, but of a version that this program
            // does not know.
            guard (try? entries(path, files))?.hasChecksum != true else { throw error }
            return nil
        } catch let error as FileError
            where [.notFound, .inputOutput, .tooLarge].contains(error.reason)
        {
            return nil
        }
    }

    private static func entries(
        _ path: String,
        _ files: FileSystem
    ) throws -> (entries: [String: String], hasChecksum: Bool) {
        let bytes = try files.readAll(path, limit: maxBytes)
        guard let text = bytes.withUnsafeBytes({ String(validating: $0, as: UTF8.self) }) else {
            throw damaged(path, "it is not text")
        }
        let hasChecksum = text.hasPrefix(checksumKey)
        if hasChecksum {
            let first = text.prefix { $0 != "\n" }
            guard first == checksumLine(String(text.dropFirst(first.count + 1))) else {
                throw damaged(path, "its checksum does not match (if it was edited, undo that)")
            }
        }
        var entries: [String: String] = [:]
        for line in text.split(separator: "\n") where !line.hasPrefix("#") {
            let parts = line.split(separator: "=", maxSplits: 1)
            guard parts.count == 2 else { throw damaged(path, "a line is not key=value") }
            entries[String(parts[0])] = String(parts[1])
        }
        return (entries, hasChecksum)
    }

    /// The remedy for a missing or damaged file.
    ///
    /// The file holds no vote and no record, so unlike the rest of a directory an older copy is
    /// safe.
    static let remedy = """
        Put back a copy of that file alone. Without one, run `chronik-server repair` on a standalone \
        node; in a cluster, have the cluster replace the node, and start it with an empty directory
        """

    private static func damaged(_ path: String, _ finding: String) -> DataDirectoryError {
        DataDirectoryError("\(path) is damaged: \(finding). \(remedy)")
    }
}
