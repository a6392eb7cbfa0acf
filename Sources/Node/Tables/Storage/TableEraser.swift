import Bytes
import ClusterMetadata
import ControlPlane
import Iceberg
import KafkaProtocol
import NodeCore
import ObjectStorage
import Partitions
import Platform

/// Deletes the files of tables whose deletion is final.
///
/// The metadata's leader does it for the object store, and each node for its own directory. A table is
/// erased once no node writes to it any more, and a listing after that is empty.
package final class TableEraser: NodeCallHandler, @unchecked Sendable {
    // Unchecked: confined to the first event loop.
    /// The response says whether the node has stopped writing to all these tables for good.
    private static let call = NodeCall(
        .tableWrites,
        request: [String].layout,
        response: Bool.layout
    )
    private static let timeout = Nanoseconds.seconds(2)
    private static let purgeInterval = Nanoseconds.milliseconds(400)
    private static let interval = Nanoseconds.seconds(10)

    let stores: TableStores
    let points: PointVersions?
    private let cluster: ClusterState
    private let graceMilliseconds: Milliseconds
    /// The tables that this node's writers are using, each as often as it is used.
    private var inUse: [String] = []
    private var attempts: [String: (time: MonotonicTime, obstacle: String?)] = [:]
    private var isRunning = false

    package init(_ stores: TableStores, _ options: TableOptions, cluster: ClusterState) {
        (self.stores, self.cluster) = (stores, cluster)
        graceMilliseconds = options.upkeep.graceMilliseconds
        points = stores.bucket.map { PointVersions(in: $0, of: cluster) }
    }

    /// Runs `body` unless the table is being erased, which then waits for it.
    func unlessErasing(_ folder: String, _ body: () async throws -> Void) async rethrows {
        cluster.loop.preconditionInEventLoop()
        guard cluster.image.tables[folder]?.keepsRows == true else { return }
        inUse.append(folder)
        defer { if let index = inUse.firstIndex(of: folder) { inUse.remove(at: index) } }
        try await body()
    }

    /// Begins the erasures that are due, unless some are under way.
    func check() {
        guard !isRunning else { return }
        isRunning = true
        Task(executorPreference: cluster.loop) { [self] in
            let ending = cluster.image.tables.allEnding
            attempts = attempts.filter { cluster.image.tables[$0.key] != nil }
            let isLeader = await cluster.metadata.leader == cluster.nodeID
            for table in ending where isOwn(table, isLeader: isLeader) && isDue(table) {
                var obstacle: String?
                do { try await erase(table) } catch { obstacle = "\(error)" }
                attempts[table.folder] = (cluster.loop.clock.monotonic, obstacle)
            }
            isRunning = false
        }
    }

    /// What the purge of an act still waits for; ask the metadata's leader.
    package func awaited(by act: UndoAct) async -> [String] {
        do {
            if cluster.image.tables.erasing(for: act).isEmpty {
                try await registerForgottenTables(for: act)
            }
        } catch {
            return ["the bucket's tables are not erased yet: \(error)"]
        }
        return cluster.image.tables.erasing(for: act).map { table in
            let obstacle = attempts[table.folder]?.obstacle.map { ": \($0)" } ?? ""
            return "the table \(table.folder) is not erased yet\(obstacle)"
        }
    }

    private func isOwn(_ table: TopicTable, isLeader: Bool) -> Bool {
        table.node.flatMap { cluster.nodeIDs.contains($0) ? $0 == cluster.nodeID : nil } ?? isLeader
    }

    private func isPurged(_ table: TopicTable) -> Bool {
        cluster.image.undo.inProgress.contains { $0.isPurging && table.isErased(by: $0) }
    }

    private func isDue(_ table: TopicTable) -> Bool {
        let clock = cluster.localNode.clusterClock
        if case .erased(let time) = table.state, clock.now - time < graceMilliseconds {
            return false
        }
        guard let last = attempts[table.folder]?.time else { return true }
        return cluster.loop.clock.monotonic - last
            >= (isPurged(table) ? Self.purgeInterval : Self.interval)
    }

    private func erase(_ table: TopicTable) async throws {
        // The folder of a table that is forgotten may be a new table's.
        let image = try await cluster.metadata.linearizableImage()
        guard image.tables[table.folder] == table else { return }
        // The directory of a node that was removed is no longer the cluster's.
        if table.node.map(cluster.nodeIDs.contains) ?? true {
            let folder = try await stores.folder(of: table)
            if table.node == nil, table.state == .erasing, !isPurged(table),
                try await points?.mayHave(deleted: table.folder) == true
            {
                _ = try await Publication(folder: folder).repair(table: table.folder, in: cluster)
                throw TableFailure("a recovery point may have it")
            }
            let writer = await firstWriter(of: table)
            try await deleteAll(in: folder)
            if let writer {
                throw TableFailure(
                    "node \(writer) \(cluster.isLive(writer) ? "may be writing it" : "is down")"
                )
            }
            try await stores.removeDirectories(of: table)
        }
        let command: TableCommand =
            table.state == .erasing
            ? .confirmErasure(folder: table.folder) : .forget(folder: table.folder)
        try await cluster.metadata.write(MetadataCommand(.table(command))).requireDone()
        CoverageMark.tableErased.hit()
    }

    private func deleteAll(in folder: TableFolder) async throws {
        #if CHRONIK_PLANT
        if PlantedMistake.inForce == .tableKeepsPurgedRows { return }
        #endif
        // A listing need not be complete while its objects are deleted.
        var hasFound = true
        while hasFound {
            hasFound = false
            try await folder.list { keys in
                if !keys.isEmpty { hasFound = true }
                try await folder.delete(keys)
            }
        }
    }

    /// A restore or a recovery forgets the tables that were created last, but their files remain.
    ///
    /// Once registered, they are erased like any other, and no new table takes their folders.
    private func registerForgottenTables(for act: UndoAct) async throws {
        guard stores.bucket != nil, TopicTables(cluster.image).mayHaveForgottenTables else {
            return
        }
        let prefix = TopicTable.folderPrefix(ofTopic: act.topic)
        let own = TopicTable.firstFolder(ofTopic: act.topic, id: act.topicID)
        var names: Set<String> = []
        try await stores.folder(prefix, on: nil).list { keys in
            for key in keys {
                // What follows the topic's name is its id, and perhaps a number.
                let parts = key.prefix { $0 != "/" }.split(
                    separator: "-",
                    omittingEmptySubsequences: false
                )
                guard parts[0].count == 16, UInt64(parts[0], radix: 16) != nil, parts.count <= 2,
                    parts.dropFirst().allSatisfy({ $0.count < 16 && UInt($0) != nil }),
                    act.erasesByName || prefix + parts[0] == own
                else { continue }
                names.insert(prefix + parts.joined(separator: "-"))
            }
        }
        for name in names.sorted() where cluster.image.tables[name] == nil {
            let command = TableCommand.eraseForgotten(folder: name, act: act.id)
            try await cluster.metadata.write(MetadataCommand(.table(command))).requireDone()
        }
    }

    // MARK: Calls between nodes

    package var routes: [any NodeCallRoute] {
        [Self.call.route { folders, _ in folders.allSatisfy(self.hasStoppedWriting) }]
    }

    private func hasStoppedWriting(_ folder: String) -> Bool {
        cluster.loop.preconditionInEventLoop()
        return cluster.image.tables[folder]?.keepsRows != true && !inUse.contains(folder)
    }

    /// A node that is not known to have stopped writing to the table.
    private func firstWriter(of table: TopicTable) async -> NodeID? {
        for node in table.node.map({ [$0] }) ?? cluster.nodeIDs {
            var hasStopped = node == cluster.nodeID && hasStoppedWriting(table.folder)
            if node != cluster.nodeID, cluster.isLive(node) {
                let response = try? await cluster.network?.send(
                    Self.call,
                    [table.folder],
                    to: node,
                    within: Self.timeout
                )
                hasStopped = response == true
            }
            if !hasStopped { return node }
        }
        return nil
    }
}
