import ClusterMetadata
import KafkaProtocol
import Platform

/// Paces the attempts to reach leaders, for long enough to outlast an election or a transfer.
struct LeaderRetries {
    private static let duration = Nanoseconds.seconds(5)
    private static let interval = Nanoseconds.milliseconds(200)

    private let loop: EventLoop
    private let deadline: MonotonicTime
    private var hasRetried = false

    init(on loop: EventLoop) {
        self.loop = loop
        deadline = loop.clock.monotonic + Self.duration
    }

    /// Waits until the next attempt is due; false if there is none.
    ///
    /// There is always a second one, since the first may have spent the time on a dead leader.
    mutating func pause() async -> Bool {
        guard !hasRetried || loop.clock.monotonic < deadline else { return false }
        hasRetried = true
        await loop.sleep(for: Self.interval)
        return true
    }
}

extension MetadataError {
    var isLeaderChange: Bool {
        switch code {
        case .coordinatorNotAvailable, .coordinatorLoadInProgress, .notCoordinator,
            .leaderNotAvailable, .notLeaderOrFollower:
            true
        default: false
        }
    }
}
