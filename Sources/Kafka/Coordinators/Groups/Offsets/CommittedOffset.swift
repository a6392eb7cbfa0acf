import KafkaMessages

/// A committed offset of a group.
package struct CommittedOffset: Equatable, Sendable {
    package var offset: Int64
    package var leaderEpoch: Int32
    package var metadata: String
    package var commitTimestamp: Int64
    /// Zero if unknown; another topic may have the name by now.
    package var topicID = KafkaUUID.zero
    /// When it expires, if the commit named a retention time; milliseconds since 1970.
    package var expireTimestamp: Int64?

    /// Whether its own retention time is over, or without one the broker's, counted from `start`.
    func isExpired(at now: Int64, retention: Int64, since start: Int64 = .min) -> Bool {
        if let expireTimestamp { return now >= expireTimestamp }
        return max(start, commitTimestamp) < now - retention
    }
}
