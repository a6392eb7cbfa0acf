import KafkaProtocol
import LogStorage
import Platform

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
