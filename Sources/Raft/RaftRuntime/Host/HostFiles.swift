import Bytes
import Platform
import Raft
import WriteAheadLog

/// The directory of a host; every call blocks.
///
///     lock                 held while a host has the directory open
///     node                 the cluster and node that own the directory
///     log/                 the write-ahead log
///     groups/<n>.image     the last ``GroupImage`` of each group that has one
///     groups/<n>.external  empty; the group's log is in a storage of the program
struct HostFiles: Sendable {
    let files: FileSystem
    let directory: String

    /// Locks the directory exclusively until the returned lock is released.
    func take() throws(RaftHostError) -> HeldLock {
        do {
            try files.createDirectory(directory + "/groups")
            return HeldLock(try files.lock(directory + "/lock"))
        } catch {
            if error.reason == .locked { throw .directoryInUse(directory) }
            throw .storage("\(error)")
        }
    }

    private var owner: String { directory + "/node" }

    private static func identity(_ cluster: String, _ node: ReplicaID) -> String {
        "cluster=\(cluster)\nnode=\(node)\n"
    }

    /// Returns true if this node owns the directory, and false if it has no owner yet.
    func belongs(toNode node: ReplicaID, of cluster: String) throws(RaftHostError) -> Bool {
        guard files.exists(owner) else { return false }
        let found: String
        do {
            found = String(decoding: try files.readAll(owner, limit: 4096).array, as: UTF8.self)
        } catch {
            throw .storage("\(error)")
        }
        guard found == Self.identity(cluster, node) else {
            throw .foreignDirectory(
                "\(directory) was made by a host that is not node \(node) of \(cluster)"
            )
        }
        return true
    }

    /// Records the directory's owner once its log exists; from then on a missing log means data
    /// loss.
    func give(toNode node: ReplicaID, of cluster: String) throws(RaftHostError) {
        do {
            try files.replaceAtomically(owner, with: ByteSlice(Self.identity(cluster, node)))
        } catch {
            throw .storage("\(error)")
        }
    }

    /// Whether the log has files; an unmounted volume may leave an empty directory behind.
    func hasLog() throws(RaftHostError) -> Bool {
        do {
            return try !files.list(directory + "/log").isEmpty
        } catch {
            guard error.reason == .notFound else { throw .storage("\(error)") }
            return false
        }
    }

    func image(of group: UInt64) throws(RaftHostError) -> GroupImage? {
        let path = path(of: group)
        guard files.exists(path) else { return nil }
        do {
            return try GroupImage(decoding: try files.readAll(path, limit: GroupImage.maxBytes))
        } catch is MalformedBytes {
            throw .storage(
                "\(path) is damaged: remove this replica from its group and join under a new id"
            )
        } catch {
            throw .storage("\(error)")
        }
    }

    func keep(_ image: GroupImage, of group: UInt64) throws(FileError) {
        try files.replaceAtomically(path(of: group), with: image.encoded())
    }

    private static let externalSuffix = ".external"

    func markExternal(_ group: UInt64) throws(RaftHostError) {
        let path = "\(directory)/groups/\(group)\(Self.externalSuffix)"
        do {
            try files.replaceAtomically(path, with: ByteSlice())
        } catch {
            throw .storage("\(error)")
        }
    }

    func externalGroups() throws(RaftHostError) -> Set<UInt64> {
        do {
            let marks = try files.list(directory + "/groups").filter {
                $0.hasSuffix(Self.externalSuffix)
            }
            return Set(marks.compactMap { UInt64($0.dropLast(Self.externalSuffix.count)) })
        } catch {
            throw .storage("\(error)")
        }
    }

    private func path(of group: UInt64) -> String { "\(directory)/groups/\(group).image" }
}

/// The exclusive lock on a host's directory.
final class HeldLock: @unchecked Sendable {
    // Unchecked: the lock is only retained, and released once.
    private var lock: AnyObject?

    init(_ lock: AnyObject) { self.lock = lock }

    func release() { lock = nil }
}

/// The WAL and the groups that were recovered when a host's directory was opened.
final class OpenedLog: Sendable {
    let lock: HeldLock
    let wal: GroupCommitWAL
    let recovered: RecoveredGroups
    let externalGroups: Set<UInt64>

    init(
        _ configuration: RaftHostConfiguration,
        _ files: HostFiles,
        platform: any HostPlatform,
        workers: HostWorkers
    ) throws(RaftHostError) {
        lock = try files.take()
        let (node, cluster) = (configuration.node, configuration.cluster)
        let isKnown = try files.belongs(toNode: node, of: cluster)
        if isKnown, try !files.hasLog() {
            throw .storage(
                "\(files.directory)/log is gone, with the votes and acknowledgements of node \(node): put "
                    + "it back if it was moved (an older copy is not safe), or remove the node's "
                    + "replicas from their groups and start one with an id "
                    + "that was never used on an empty directory; if no host was ever open here, "
                    + "remove the file \"node\""
            )
        }
        externalGroups = try files.externalGroups()
        let recovered = RecoveredGroups(replica: configuration.node)
        var walConfiguration = WALConfiguration(
            directory: files.directory + "/log",
            fileBytes: configuration.logFileBytes,
            totalBytes: configuration.logBytes
        )
        walConfiguration.logger = Logger("raft")
        do {
            wal = try GroupCommitWAL.open(
                walConfiguration,
                files: platform.files,
                worker: workers.writing,
                preparer: workers.preparing,
                clock: platform.clock,
                generator: platform.makeGenerator(),
                onDamage: { recovered.take($0) },
                onRecord: { try recovered.take($0, $1, at: $2) }
            )
        } catch {
            throw .storage(error.description)
        }
        recovered.opened(isNew: wal.isNew)
        self.recovered = recovered
        if !isKnown { try files.give(toNode: node, of: cluster) }
    }
}

/// A host's threads for blocking work.
struct HostWorkers: Sendable {
    let writing: Worker
    let preparing: Worker
    /// Reads the entries that recovery did not load from the log.
    let reading: Worker
    /// Reads and writes images.
    let images: Worker

    init(_ platform: any HostPlatform) {
        writing = platform.makeWorker(name: "raft-log")
        preparing = platform.makeWorker(name: "raft-files")
        reading = platform.makeWorker(name: "raft-reads")
        images = platform.makeWorker(name: "raft-images")
    }

    func stop() { for worker in [writing, preparing, reading, images] { worker.stop() } }
}
