import Bytes
import ClusterMetadata
import KafkaMessages
import Platform

/// The content of `meta.properties`.
///
/// | key | |
/// |---|---|
/// | `version` | 1; 2 with `feature.level`, so that release 0.1.0 refuses the directory |
/// | `cluster.id`, `node.id`, `directory.id` | whose directory it is |
/// | `registered` | `true` before the node first serves |
/// | `feature.level` | the finalized level, once it is above the initial one |
struct DirectoryProperties: Sendable, Equatable {
    static let formatVersions = 1...2

    /// Of the file.
    let path: String
    let clusterID: String
    let nodeID: Int32
    let directoryID: KafkaUUID
    /// The cluster has taken the node in with this directory, which has a log since.
    var isRegistered = false
    var featureLevel = FeatureLevel.initial

    /// Replaces the file; returns once that is durable.
    func write(_ files: FileSystem) throws(FileError) {
        var text = """
            version=\(featureLevel > .initial ? 2 : 1)
            cluster.id=\(clusterID)
            node.id=\(nodeID)
            directory.id=\(directoryID)

            """
        if isRegistered { text += "registered=true\n" }
        if featureLevel > .initial { text += "feature.level=\(featureLevel)\n" }
        try files.replaceAtomically(path, with: ByteSlice(text))
    }

    func write(_ files: FileSystem, on worker: Worker) async throws(FileError) {
        let done = await worker.run { () -> Result<Void, FileError> in
            Result { () throws(FileError) in try write(files) }
        }
        try done.get()
    }
}
