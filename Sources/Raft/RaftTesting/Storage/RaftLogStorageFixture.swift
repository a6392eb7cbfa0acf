public import RaftRuntime

/// Describes how tests create, crash and reopen your `RaftLogStorage`.
public struct RaftLogStorageFixture: Sendable {
    let make: @Sendable () throws -> StorageInstance

    /// Describes a storage to ``RaftLogStorageSuite`` and ``StateMachineTrial``.
    ///
    /// - Parameters:
    ///   - make: Creates an empty storage that shares nothing with earlier ones.
    ///   - reopenAfterCrash: Abandons a storage without flushing it, and opens the data that it left.
    ///     No sync is in progress at that time. To detect a missing fsync, it must also discard
    ///     unsynced writes. Pass `nil` for a storage that does not outlive its process.
    public init<Storage: RaftLogStorage & SendableMetatype>(
        make: @escaping @Sendable () throws -> Storage,
        reopenAfterCrash: (@Sendable (Storage) throws -> Storage)? = nil
    ) {
        self.make = { StorageInstance(try make(), reopen: reopenAfterCrash) }
    }
}

/// A fixture's storage, from when it is opened until it crashes.
struct StorageInstance {
    let storage: any RaftLogStorage
    /// `nil` for a storage that is not durable.
    let reopenAfterCrash: (() throws -> StorageInstance)?

    init<Storage: RaftLogStorage>(_ storage: Storage, reopen: ((Storage) throws -> Storage)?) {
        self.storage = storage
        if let reopen {
            reopenAfterCrash = { StorageInstance(try reopen(storage), reopen: reopen) }
        } else {
            reopenAfterCrash = nil
        }
    }
}
