import Bytes
import ClusterMetadata
import ControlPlane
import Iceberg
import KafkaWire
import NodeCore
import Partitions
import Platform

/// Keeps `metadata/` at a table's committed version, for readers that have no catalog.
struct Publication {
    let folder: TableFolder

    /// The hint comes second, so that it never names a file that is absent.
    func publish(_ json: ByteSlice, as version: Int64) async throws {
        try await folder.write([
            (PublishedMetadata.key(ofVersion: version), json),
            (PublishedMetadata.hintKey, ByteSlice("\(version)")),
        ])
    }

    /// Completes what an earlier writer has left undone, and writes nothing if that is nothing.
    ///
    /// It removes the versions that a restore or a recovery has taken back, and all of a deleted table.
    /// - Returns: The version that is published now.
    func repair(table name: String, in cluster: ClusterState) async throws -> TableVersion? {
        var keys: [String] = []
        try await folder.list(PublishedMetadata.folder) { keys += $0 }
        // A version is published after its commit, so this image has all that the listing has.
        let image = try await cluster.metadata.linearizableImage()
        let head = image.tables[name].flatMap(TopicTables(image).publishedHead(of:))
        let later = keys.filter { PublishedMetadata.version(ofKey: $0) ?? 0 > head?.number ?? 0 }
        if !later.isEmpty, let table = image.tables[name], TopicTables(image).isVisible(table) {
            // The later versions are the only evidence of the rollback.
            try await folder.confirmDeletion()
            var progress = table.progress
            progress.rolledBackAt = cluster.localNode.clusterClock.now
            _ = try await cluster.commit(progress, to: name)
        }
        guard let head else {
            try await folder.delete(keys.filter { $0 == PublishedMetadata.hintKey })
            try await folder.delete(later)
            return nil
        }
        let json = try await folder.read(head.file)
        let key = PublishedMetadata.key(ofVersion: head.number)
        let hint = try await folder.read(PublishedMetadata.hintKey, limit: TableMetadata.maxBytes)
        let copy = try await folder.read(key, limit: TableMetadata.maxBytes)
        if hint != ByteSlice("\(head.number)") || copy != json {
            try await publish(json, as: head.number)
        }
        try await folder.delete(later)
        return head
    }
}
