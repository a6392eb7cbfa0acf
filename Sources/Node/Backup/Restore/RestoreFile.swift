import Bytes
import ClusterMetadata
import NodeCore
import ObjectStorage
import Platform

/// Why a restore cannot be prepared or carried out, and the remedy.
package struct RestoreError: Error, CustomStringConvertible {
    package let description: String

    init(_ description: String) { self.description = description }

    static func wrongKey(for point: RecoveryPointID) -> RestoreError {
        RestoreError(
            "the users of recovery point \(point) are encrypted with another key; set"
                + " object.store.encryption.key.file to the key of the cluster that wrote it, or"
                + " run `chronik-server restore` without a key to leave the users out"
        )
    }
}

/// The file that `chronik-server restore` leaves in a data directory until the restore is done.
package struct RestoreFile: Sendable, Equatable {
    private static let maxBytes = 256 << 10

    let url: String
    let point: String
    /// The highest owner that the command saw, so that only one of two concurrently prepared
    /// restores succeeds.
    let highestOwner: UInt32
    /// Whether the command could decrypt users, so that a start without the key is a mistake.
    var restoresUsers = false

    private static let layout = Layout(Self.init, \.url, \.point, \.highestOwner, \.restoresUsers)
        .version(1)
        .checksummed

    static func path(in directory: String) -> String {
        directory + "/" + DirectoryLayout.restoreName
    }

    func write(in directory: String, _ files: FileSystem) throws(FileError) {
        try files.replaceAtomically(Self.path(in: directory), with: Self.layout.encode(self))
    }

    /// `nil` for a directory that was not prepared.
    package static func read(in directory: String, _ files: FileSystem) throws -> RestoreFile? {
        let path = path(in: directory)
        guard files.exists(path) else { return nil }
        let bytes = try files.readAll(path, limit: maxBytes)
        guard let file = try? layout.decode(bytes), file.highestOwner < .max else {
            throw RestoreError(
                "\(path) is damaged or of a later version; delete it if the cluster has its topics"
                    + " already, or else run `chronik-server restore` for an empty directory"
            )
        }
        return file
    }

    /// Refuses a start that could not carry the restore out, and would serve an empty cluster.
    package func check(
        _ broker: BrokerSettings,
        objectStorage: ObjectStorageSettings?
    ) throws(RestoreError) {
        let prepared = "\(broker.dataDirectory) is prepared for a restore from \(url)"
        guard let configured = objectStorage?.store.url else {
            throw RestoreError("\(prepared); start the node with object.store.url = \(url)")
        }
        guard configured == url else {
            throw RestoreError(
                "\(prepared), but object.store.url is \(configured). A restored cluster reads its"
                    + " records in place: set object.store.url = \(url)"
            )
        }
        guard !restoresUsers || objectStorage?.encryptionKey != nil else {
            throw RestoreError(
                "\(prepared), with its users; start the node with the same"
                    + " object.store.encryption.key.file"
            )
        }
        guard broker.maxFeatureLevel >= .level2 else {
            throw RestoreError(
                "\(prepared), which needs feature level \(FeatureLevel.level2); unset"
                    + " feature.level.max"
            )
        }
    }
}
