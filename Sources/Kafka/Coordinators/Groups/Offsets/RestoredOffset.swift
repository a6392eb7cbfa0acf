import KafkaMessages
import KafkaProtocol
import Platform

extension CoordinatorRecord {
    /// The record of an offset that a recovery point has saved; `nil` if no commit could have made it.
    ///
    /// Its retention starts at `now`: the time in which no cluster ran must not expire it.
    package static func restoredOffset(
        _ offset: Offset,
        leaderEpoch: LeaderEpoch,
        metadata: String,
        of group: String,
        in partition: TopicPartition,
        topicID: KafkaUUID,
        now: ClusterTime
    ) -> CoordinatorRecord? {
        let texts = [group, partition.topic, metadata]
        guard texts.allSatisfy({ $0.wireByteCount <= GroupRecords.maxNameBytes }) else {
            return nil
        }
        return GroupRecords.offset(
            group: group,
            topic: partition.topic,
            partition: partition.partition,
            CommittedOffset(
                offset: offset,
                leaderEpoch: leaderEpoch,
                metadata: metadata,
                commitTimestamp: now,
                topicID: topicID
            )
        )
    }
}
