import KafkaMessages
import KafkaProtocol
import Platform

/// A committed offset of a group.
package struct CommittedOffset: Equatable, Sendable {
    package var offset: Offset
    package var leaderEpoch: LeaderEpoch
    package var metadata: String
    package var commitTimestamp: ClusterTime
    /// Zero if unknown; another topic may have the name by now.
    package var topicID = KafkaUUID.zero
    /// When it expires, if the commit named a retention time.
    package var expireTimestamp: ClusterTime?

    /// Whether its own retention time is over, or without one the broker's, counted from `start`.
    func isExpired(
        at now: ClusterTime,
        retention: Milliseconds,
        since start: ClusterTime = .min
    ) -> Bool {
        if let expireTimestamp { return now >= expireTimestamp }
        return max(start, commitTimestamp) < now - retention
    }
}
