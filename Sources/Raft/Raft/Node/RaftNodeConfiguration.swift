extension RaftNode {
    /// The way in which linearizable reads are confirmed (thesis, 6.4).
    public enum ReadMode: Sendable, Equatable {
        /// A majority confirms each batch of reads, which is safe regardless of clocks.
        case readIndex
        /// The leader serves reads locally while it holds a lease.
        ///
        /// A follower that responds to a heartbeat guarantees not to vote for an election timeout,
        /// and a majority of such responses is a lease. This is safe only if clocks run at nearly
        /// the same speed, and if `campaign()` is called only when the leader is known to be down.
        /// A restarted replica refuses to vote for an election timeout, since it may have granted a
        /// lease before the restart.
        case lease
    }

    /// The settings of one replica, which should be the same throughout a group.
    public struct Configuration: Sendable {
        /// The id of this replica.
        public var id: ReplicaID

        /// The minimum election timeout in ticks; each timeout is drawn from one to two times this.
        public var electionTicks = 10

        /// The ticks between heartbeats; a tenth of `electionTicks` tolerates lost heartbeats.
        public var heartbeatTicks = 1

        /// Whether a pre-vote precedes elections, so a replica that cannot win does not raise the
        /// term.
        public var preVote = true

        /// Whether a leader steps down when no majority responds for an election timeout.
        ///
        /// If so, a follower also ignores candidates while it receives messages from its leader.
        public var checkQuorum = true

        /// The maximum number of unacknowledged appends per follower.
        public var maxInflightMessages = 256

        /// The maximum number of unacknowledged bytes per follower.
        ///
        /// Set this to at least bandwidth times round-trip time, or replication cannot fill the
        /// link.
        public var maxInflightBytes = 16 << 20

        /// The maximum bytes of entries per append; a single larger entry is still sent.
        public var maxMessageBytes = 1 << 20

        /// The maximum bytes of committed entries that are delivered and not yet applied.
        ///
        /// A single larger entry is still delivered.
        public var maxCommittedBytesPerReady = 8 << 20

        /// The ticks without progress after which a snapshot transfer counts as failed.
        ///
        /// Progress is reported with `reportSnapshotProgress`. A caller that does not report it
        /// must allow more time than the longest transfer takes.
        public var snapshotTicks = 1_000

        /// The maximum bytes of uncommitted proposals, beyond which proposals are refused.
        public var maxUncommittedBytes = 64 << 20

        /// The maximum number of reads that wait for a majority's confirmation.
        public var maxPendingReads = 65_536

        /// The election priority: 0 campaigns later than others, 1 is normal, and 2 or more sooner.
        ///
        /// The priority only shifts timeouts, so a replica with priority 0 still leads if no other
        /// does.
        public var priority = 1

        public var readMode = ReadMode.readIndex

        /// Whether a leader steps down when it applies its own removal from the voters.
        public var stepDownOnRemoval = true

        /// Whether followers refuse proposals instead of forwarding them to the leader.
        public var disableProposalForwarding = true

        /// Whether each Ready batches all new proposals into appends, instead of one append per
        /// proposal.
        public var batchesAppends = true

        /// Whether a new commit index is sent at once, instead of with the next append or
        /// heartbeat.
        public var broadcastsCommit = true

        /// Whether committed entries may be delivered in the same Ready that makes them durable.
        ///
        /// The caller must then write that Ready before applying them. This suits callers that
        /// write synchronously.
        public var appliesWithinReady = false

        /// Whether membership changes are accepted unchecked, even while another one is pending.
        ///
        /// This is safe only if the caller validates the changes itself.
        public var disableChangeValidation = false

        /// The seed for randomized election timeouts, which must differ between replicas.
        public var randomSeed: UInt64

        public init(id: ReplicaID, randomSeed: UInt64) {
            self.id = id
            self.randomSeed = randomSeed
        }

        func validate() throws(RaftConfigurationError) {
            func require(_ holds: Bool, _ what: String) throws(RaftConfigurationError) {
                if !holds { throw .invalid(what) }
            }
            try require(id.rawValue != 0, "id 0 names no replica")
            try require(heartbeatTicks > 0, "heartbeatTicks is \(heartbeatTicks)")
            try require(
                electionTicks > heartbeatTicks,
                "electionTicks \(electionTicks) is not above heartbeatTicks \(heartbeatTicks)"
            )
            try require(electionTicks < 1 << 20, "electionTicks is \(electionTicks)")
            try require(maxInflightMessages > 0, "maxInflightMessages is \(maxInflightMessages)")
            try require(maxInflightBytes > 0, "maxInflightBytes is \(maxInflightBytes)")
            try require(maxMessageBytes >= 0, "maxMessageBytes is \(maxMessageBytes)")
            try require(
                maxCommittedBytesPerReady > 0,
                "maxCommittedBytesPerReady is \(maxCommittedBytesPerReady)"
            )
            try require(snapshotTicks > 0, "snapshotTicks is \(snapshotTicks)")
            try require(maxUncommittedBytes > 0, "maxUncommittedBytes is \(maxUncommittedBytes)")
            try require(maxPendingReads > 0, "maxPendingReads is \(maxPendingReads)")
            try require(priority >= 0, "priority is \(priority)")
            try require(
                readMode == .readIndex || checkQuorum,
                "lease reads need checkQuorum: without it followers do not guarantee the lease"
            )
        }
    }
}
