import Bytes
package import Platform

/// The directory of a partition, and the file that says whose it is: Kafka's `partition.metadata`.
///
/// A topic can be deleted and another of its name be made before the files of the first are gone,
/// or before their removal is durable. The topic's id tells them apart.
package struct PartitionDirectory: Sendable {
    fileprivate static let identityName = "partition.metadata"
    static let snapshotPrefix = "snapshot-"

    package let path: String
    package let files: FileSystem
    private let openFiles: OpenFileCache

    /// A node gives all its partitions the same `openFiles`.
    package init(path: String, files: FileSystem, openFiles: OpenFileCache = .init(limit: 16)) {
        self.path = path
        self.files = files
        self.openFiles = openFiles
    }

    /// Where the segments are of a log that began with the snapshot at a Raft index, or at 0
    /// without one.
    package func segments(ofSnapshot index: UInt64) -> SegmentDirectory {
        SegmentDirectory(
            path: index == 0 ? path : "\(path)/\(Self.snapshotPrefix)\(index)",
            files: files,
            openFiles: openFiles
        )
    }

    /// Whether it looks like what a partition left, whole or partly removed.
    ///
    /// A log without the name of its topic is somebody else's doing.
    package var isClaimed: Bool {
        files.exists(path + "/" + Self.identityName)
            || !files.exists(path + "/" + Checkpoint.fileName)
    }

    /// Removes the directory and all in it; one that does not exist is fine.
    ///
    /// The checkpoint goes first and durably: whatever else a crash leaves, no log is opened from
    /// the rest.
    package func remove() throws(FileError) {
        guard files.exists(path) else { return }
        let checkpoint = path + "/" + Checkpoint.fileName
        if files.exists(checkpoint) {
            try files.remove(checkpoint)
            try files.syncDirectory(path)
        }
        try files.removeTree(path)
    }
}

/// The directory of a partition as one topic's own.
///
/// It is made with the first file that goes into it. Until then everything the partition has is in
/// the write-ahead log, and a new topic makes nobody wait for names to become durable.
package final class ClaimedDirectory: @unchecked Sendable {
    // Unchecked: used on the one worker that changes the partition's files.
    private static let identityLimit = 4 << 10
    private static let idKey = "topic_id: "

    private enum State {
        case unknown
        /// The identity is written under its temporary name, and awaits the volume's sync.
        case staged
        /// Directory and identity are there, durably.
        case made
    }

    package let place: PartitionDirectory
    private let topicID: String
    private var state = State.unknown

    /// The directory as that of the topic with an id, as Kafka writes it.
    package init(_ place: PartitionDirectory, topicID: String) {
        self.place = place
        self.topicID = topicID
    }

    package var path: String { place.path }
    package var files: FileSystem { place.files }
    private var identityPath: String { path + "/" + PartitionDirectory.identityName }

    /// Takes what the topic has there, and makes nothing; what another left goes.
    func open() throws(FileError) {
        guard files.exists(path) else { return }
        guard files.exists(identityPath) else { return try make() }
        guard try isOwn() else { return try place.remove() }
        // A process that was killed may have left a checkpoint under a name that is not durable.
        try files.syncDirectory(path)
        state = .made
    }

    /// Makes the directory, if that was not done yet: before anything is written into it.
    ///
    /// After an error everything is done again: names that are there may not be durable.
    func make() throws(FileError) {
        guard state != .made else { return }
        if files.exists(path) {
            try files.syncDirectory(FileSystem.parent(of: path))
        } else {
            try files.createDirectory(path)
        }
        if files.exists(identityPath), try isOwn() {
            try files.syncDirectory(path)
        } else {
            try files.replaceAtomically(identityPath, with: identity)
        }
        state = .made
    }

    /// The same as ``make()`` for a ``FlushRound``, which syncs the volume before ``publish()`` and
    /// before ``published()``.
    func stage(_ scope: SyncScope) throws(FileError) {
        guard case .volume(let volume) = scope, state != .made else { return try make() }
        try volume.createDirectory(path)
        try files.open(identityPath + ".tmp", .replace).write(identity, at: 0)
        state = .staged
    }

    var isStaged: Bool { state == .staged }

    func publish() throws(FileError) {
        if isStaged { try files.rename(identityPath + ".tmp", to: identityPath) }
    }

    func published() { state = .made }

    private var identity: ByteSlice { ByteSlice("version: 0\n\(Self.idKey)\(topicID)\n") }

    /// Whether another topic of the name has it.
    package func isAnothers() throws(FileError) -> Bool {
        guard files.exists(identityPath) else { return false }
        return try !isOwn()
    }

    /// Whether the id is this topic's; later versions may say more than that.
    ///
    /// Of a file without an id it is not known whose it is.
    private func isOwn() throws(FileError) -> Bool {
        let bytes = try files.readAll(identityPath, limit: Self.identityLimit)
        let text = bytes.withUnsafeBytes { String(decoding: $0, as: UTF8.self) }
        let ids = text.split(separator: "\n").filter { $0.hasPrefix(Self.idKey) }
        guard ids.count == 1 else {
            throw FileError(.inputOutput, operation: "find the topic's id in", path: identityPath)
        }
        return ids[0].dropFirst(Self.idKey.count) == topicID
    }
}
