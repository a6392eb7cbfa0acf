import Platform

/// The times and sizes of replication through the bucket (docs/decisions/0128).
package struct BucketReplicationSettings: Sendable {
    /// A store for these objects alone; otherwise they share the node's.
    package var store: (any ObjectStore)?
    /// How long appends are collected for one object.
    package var windowMilliseconds: Milliseconds = 250
    /// Below this size, sending to two followers costs less than one PUT and two GETs.
    package var minObjectBytes = 150 << 10
    /// A window closes early at about this size.
    package var maxObjectBytes = 8 << 20
    /// How long a PUT or a GET may take, with its retries, before the appends are sent directly.
    package var timeoutMilliseconds: Milliseconds = 1_000
    /// How long the store is not used after repeated failures; it doubles with each further one.
    package var firstPauseMilliseconds: Milliseconds = 5_000
    /// The time between two listings of the objects; an object in both is deleted.
    package var sweepMilliseconds: Milliseconds = 60_000

    package init() {}

    var window: Nanoseconds { windowMilliseconds.inNanoseconds }
    var timeout: Nanoseconds { timeoutMilliseconds.inNanoseconds }
    var firstPause: Nanoseconds { firstPauseMilliseconds.inNanoseconds }
}
