import KafkaProtocol
import LogStorage
import Raft

/// State that is replayed from a partition's log: the metadata, groups or transactions.
///
/// Called on the partition's loop.
package protocol ReplicatedState: AnyObject, Sendable {
    var replicatedLog: ReplicatedLog { get }

    /// Creates a loader that rebuilds the state, at startup or from a Raft snapshot.
    func makeLoader() -> any StateLoader

    /// A batch was committed and appended to the log; an error takes the replica offline.
    func replay(_ batch: RecordBatch) throws

    /// The replica leads in `epoch`; with `nil` it stopped leading, failed or was removed.
    func leadershipChanged(to epoch: LeaderEpoch?)

    /// A membership change was applied, or came with a snapshot.
    func membershipChanged(to membership: Membership)
}

extension ReplicatedState {
    package func membershipChanged(to membership: Membership) {}
}

/// Builds a new state from a whole log, separately from the state in use.
///
/// If the log turns out to be damaged, the loader is dropped and nothing has changed.
package protocol StateLoader: Sendable {
    /// Called on a worker thread, at most once.
    func load(_ log: SegmentReplay) throws

    /// Called on the loop afterwards: the loaded state replaces the one in use.
    func install()
}
