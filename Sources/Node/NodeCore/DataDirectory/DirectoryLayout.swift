import KafkaProtocol
import LogStorage
import Platform
import WriteAheadLog

/// The names and formats of a data directory that tools for a stopped node need.
package enum DirectoryLayout {
    package static let lockName = ".lock"
    package static let propertiesName = "meta.properties"
    /// Exists while a repair replaces files; no node starts then.
    package static let repairJournalName = "repair-journal"

    /// Only a hint; a node ignores it if it is damaged.
    package static let scrubProgressName = "scrub-progress"

    /// The node's ``TrustedTime``.
    package static let clockName = "clock"

    /// The recent Kerberos logins, in the format of MIT's library.
    package static let replayCacheName = "kerberos-replay-cache"

    /// Exists from `chronik-server restore` until the restore is done.
    package static let restoreName = "restore"

    /// The Iceberg tables of a standalone node without an object store.
    package static let tablesName = "tables"

    package static let membersName = "members"

    /// Beside the files of the WAL, in a cluster.
    package static let generationName = "generation"

    /// Every name that a node writes into its data directory, and beside the files of its WAL.
    ///
    /// The literals belong to modules that cannot import this one.
    private static let ownPaths: Set = [
        lockName, propertiesName, repairJournalName, scrubProgressName, clockName, replayCacheName,
        restoreName, membersName, tablesName, "listener-stores", "node-tls", "node-password",
        "topics", "wal",
        "wal/" + generationName,
    ]

    /// Whether a node or a repair writes this entry of the data directory or of `wal`.
    ///
    /// `path` is relative to the data directory.
    package static func isOwn(_ path: String) -> Bool {
        // A crash leaves the next version of a file beside it.
        for suffix in [".tmp", StagedFiles.path(for: "")] where path.hasSuffix(suffix) {
            return isOwn(String(path.dropLast(suffix.count)))
        }
        return ownPaths.contains(path)
            || path.hasPrefix("wal/") && WALSurvey.isOwnFile(String(path.dropFirst("wal/".count)))
    }

    package static var metadataPartition: TopicPartition { MetadataPartition.id }
    package static var metadataGroup: UInt64 { MetadataPartition.groupID }

    /// The directories that can hold records of the metadata, and so credentials.
    package static var credentialDirectories: [String] {
        let metadata = "topics/\(metadataPartition.topic)-\(metadataPartition.partition)"
        return ["wal", metadata, Quarantine.directoryName, "topics/" + Quarantine.directoryName]
    }

    /// Also true for a directory with Kafka's files whose `wal` cannot be listed.
    package static func isOfKafka(_ path: String, _ files: FileSystem) -> Bool {
        (try? DataDirectory.refuseKafkaDirectory(path, files)) == nil
    }

}
