import Cryptography
import Platform

/// Where a node keeps tiered records and recovery points, and when it writes them.
package struct ObjectStorageSettings: Sendable {
    package static let defaultSilenceMilliseconds: Milliseconds = 86_400_000

    package var store: any ObjectStore
    /// A partition with this many new bytes uploads them at once; also the size of packed objects.
    package var uploadBytes = 16 << 20
    /// The interval between uploads of all other partitions' new bytes.
    package var uploadIntervalMilliseconds: Milliseconds = 60_000
    /// The unit in which objects are checked and cached.
    package var blockBytes = 1 << 20
    /// Memory for blocks that were read; `nil`: an eighth of `memory.bytes`.
    package var cacheBytes: Int?
    package var recoveryIntervalMilliseconds: Milliseconds = 300_000
    /// How many of the newest recovery points are kept.
    package var keptRecoveryPoints = 12
    /// How long another cluster under the prefix must be inactive to count as gone.
    package var silenceMilliseconds = defaultSilenceMilliseconds
    /// Encrypts the users of recovery points; without it they are left out.
    package var encryptionKey: EncryptionKey?

    package init(store: any ObjectStore) { self.store = store }
}
