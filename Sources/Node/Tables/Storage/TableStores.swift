import ClusterMetadata
import ControlPlane
import KafkaProtocol
import NodeCore
import ObjectStorage
import Partitions
import Platform

/// The places where a node can keep tables: its object store, and its data directory.
package final class TableStores: @unchecked Sendable {
    // Unchecked: confined to the first event loop.
    private static let prefix = DirectoryLayout.tablesName + "/"
    private static let fileTimeoutMilliseconds: Milliseconds = 30_000

    let bucket: Bucket?
    private let bucketURL: String
    private let cluster: ClusterState
    private let platform: any HostPlatform
    /// Opened on first use, since it has threads of its own.
    private var directory: DirectoryObjectStore?

    package init(
        _ storage: (store: any ObjectStore, bucket: Bucket)?,
        cluster: ClusterState,
        on platform: any HostPlatform
    ) {
        bucket = storage?.bucket
        // Readers of Iceberg take the path of a `file:` URL literally, without percent-decoding it.
        bucketURL =
            (storage?.store as? DirectoryObjectStore).map { "file://" + $0.path } ?? storage?.store
            .url ?? ""
        (self.cluster, self.platform) = (cluster, platform)
    }

    /// The ``TopicTable/node`` of a table that this node creates.
    func nodeOfNewTable() throws -> NodeID? {
        guard bucket == nil else { return nil }
        guard cluster.nodeIDs.count == 1 else { throw noStore }
        return cluster.nodeID
    }

    func folder(of table: TopicTable) async throws -> TableFolder {
        try await folder(table.folder + "/", on: table.node)
    }

    /// Everything whose key under `tables/` begins with `path`.
    func folder(_ path: String, on node: NodeID?) async throws -> TableFolder {
        cluster.loop.preconditionInEventLoop()
        guard let node else {
            guard let bucket else { throw noStore }
            return TableFolder(.bucket(bucket), prefix: Self.prefix + path, storeURL: bucketURL)
        }
        guard node == cluster.nodeID else {
            throw TableFailure("its files are in the data directory of node \(node); ask that node")
        }
        let store = try await openDirectory()
        return TableFolder(.directory(store), prefix: path, storeURL: "file://" + store.path)
    }

    /// Removes the directories that a table in the data directory leaves, which are no objects.
    func removeDirectories(of table: TopicTable) async throws {
        guard table.node != nil else { return }
        let (files, path) = (platform.files, try await openDirectory().path + "/" + table.folder)
        try await cluster.dataDisk.coldReader.run {
            Result { if files.exists(path) { try files.removeTree(path) } }
        }.get()
    }

    private var noStore: TableFailure {
        TableFailure(
            "node \(cluster.nodeID) has no object store; set object.store.url on every node"
        )
    }

    private func openDirectory() async throws -> DirectoryObjectStore {
        if let directory { return directory }
        let (files, dataDirectory) = (platform.files, cluster.dataDisk.dataDirectory)
        // The worker runs its jobs in order, so this precedes every write of the process.
        let path = try await cluster.dataDisk.coldReader.run {
            Result {
                let parts = try files.absolutePath(dataDirectory).split(separator: "/")
                let path = "/" + (parts + [DirectoryLayout.tablesName[...]]).joined(separator: "/")
                try files.createDirectory(path)
                try files.syncName(of: path)
                // A crash leaves the rows of an unfinished write here, where no purge would find them.
                let staging = DirectoryObjectStore.stagingPath(under: path)
                if files.exists(staging) { try files.removeTree(staging) }
                return path
            }
        }.get()
        let store =
            directory
            ?? DirectoryObjectStore(
                path: path,
                url: "file://" + path,
                timeoutMilliseconds: Self.fileTimeoutMilliseconds,
                on: platform
            )
        directory = store
        return store
    }
}
