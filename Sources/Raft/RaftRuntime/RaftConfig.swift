/// The settings of a node's Raft groups, which must be the same on every node of a cluster.
///
/// Times are counted in ticks. With the defaults, a failed leader is replaced in less than a
/// second: the failure is detected after 400 ms, and an election takes a few round trips and two
/// fdatasyncs. Pre-vote and check-quorum are always on.
public struct RaftConfig: Sendable, Equatable {
    /// Milliseconds between ticks.
    public var tickMilliseconds = 50

    /// The ticks without contact after which a leader or a node counts as failed.
    ///
    /// An election starts after one to two times as many ticks.
    public var electionTicks = 8

    /// The ticks between the heartbeats of an active group.
    public var heartbeatTicks = 1

    /// The idle ticks after which a group quiesces; 0 disables quiescence.
    public var quiesceTicks = 10

    /// The maximum number of groups per event loop that hold elections at the same time.
    public var maxConcurrentElections = 64

    /// The maximum number of unacknowledged appends per follower.
    public var maxInflightMessages = 256

    /// The maximum number of unacknowledged bytes per follower and group.
    public var maxInflightBytes = 16 << 20

    /// The milliseconds for which a new commit index waits for an append that can carry it.
    ///
    /// With 0 it is sent at once, which costs one more message and response per commit.
    public var commitDelayMilliseconds = 2

    /// The maximum bytes of entries per append; a single larger entry is still sent.
    public var maxMessageBytes = 1 << 20

    /// The maximum bytes of entries per frame; a single larger message is still sent.
    public var maxFrameBytes = 8 << 20

    /// The maximum bytes of uncommitted proposals per group, beyond which proposals are refused.
    public var maxUncommittedBytes = 256 << 20

    /// The maximum bytes of committed entries per group that are applied at a time.
    public var maxCommittedBytesPerTurn = 64 << 20

    /// Milliseconds a linearizable read waits for a majority to confirm its leader.
    public var readTimeoutMilliseconds = 5_000

    /// Whether reads are served under a leader lease, without a round trip to a majority.
    ///
    /// This is safe only while the clocks of all nodes run at nearly the same speed.
    public var usesLeases = false

    /// Whether learners that have caught up are promoted to voters automatically.
    public var promotesLearners = true

    /// The maximum number of entries by which a learner may lag and still count as caught up.
    public var promotionLag = 1_000

    /// The maximum size of a snapshot chunk in bytes.
    public var snapshotChunkBytes = 1 << 20

    /// The maximum bytes of snapshots that this node sends per second, to all followers together.
    public var snapshotBytesPerSecond = 64 << 20

    /// The maximum number of snapshots that this node sends at the same time.
    public var maxSnapshotsSent = 2

    /// The maximum number of snapshots that this node receives at the same time.
    public var maxSnapshotsReceived = 2

    /// The ticks without a response after which a snapshot's sender probes for a lost chunk.
    public var snapshotRetryTicks = 10

    public init() {}

    /// Checks that the settings are in range and consistent with each other.
    public func validate() throws(RaftConfigError) {
        try require(tickMilliseconds, "tickMilliseconds", in: 1...10_000)
        try require(heartbeatTicks, "heartbeatTicks", in: 1...1_000)
        try require(electionTicks, "electionTicks", in: 2...10_000)
        guard electionTicks > 2 * heartbeatTicks else {
            throw RaftConfigError(
                key: "electionTicks",
                reason: "\(electionTicks) must be more than twice heartbeatTicks, \(heartbeatTicks)"
            )
        }
        try require(quiesceTicks, "quiesceTicks", in: 0...1_000_000)
        try require(maxConcurrentElections, "maxConcurrentElections", in: 1...1_000_000)
        try require(maxInflightMessages, "maxInflightMessages", in: 1...1 << 20)
        try require(maxInflightBytes, "maxInflightBytes", in: 1...1 << 40)
        try require(commitDelayMilliseconds, "commitDelayMilliseconds", in: 0...1_000)
        // No frame carries more than 64 MiB.
        try require(maxMessageBytes, "maxMessageBytes", in: 1...32 << 20)
        try require(maxFrameBytes, "maxFrameBytes", in: 1...1 << 30)
        try require(maxUncommittedBytes, "maxUncommittedBytes", in: 1...1 << 40)
        try require(maxCommittedBytesPerTurn, "maxCommittedBytesPerTurn", in: 1...1 << 40)
        try require(readTimeoutMilliseconds, "readTimeoutMilliseconds", in: 1...3_600_000)
        try require(promotionLag, "promotionLag", in: 0...1 << 40)
        try require(snapshotChunkBytes, "snapshotChunkBytes", in: 1...64 << 20)
        try require(snapshotBytesPerSecond, "snapshotBytesPerSecond", in: 1...1 << 40)
        try require(maxSnapshotsSent, "maxSnapshotsSent", in: 1...1_000)
        try require(maxSnapshotsReceived, "maxSnapshotsReceived", in: 1...1_000)
        try require(snapshotRetryTicks, "snapshotRetryTicks", in: 1...10_000)
    }

    private func require(
        _ value: Int,
        _ key: String,
        in range: ClosedRange<Int>
    ) throws(RaftConfigError) {
        guard range.contains(value) else {
            throw RaftConfigError(
                key: key,
                reason: "\(value) is not within \(range.lowerBound) and \(range.upperBound)"
            )
        }
    }

    var readTimeoutTicks: UInt64 {
        UInt64((readTimeoutMilliseconds + tickMilliseconds - 1) / tickMilliseconds)
    }
}

/// An invalid setting, and the reason why it is invalid.
public struct RaftConfigError: Error, Equatable, Sendable, CustomStringConvertible {
    /// The name of the setting in ``RaftConfig``.
    public let key: String
    public let reason: String

    public init(key: String, reason: String) {
        self.key = key
        self.reason = reason
    }

    public var description: String { "raft setting \(key): \(reason)" }
}
