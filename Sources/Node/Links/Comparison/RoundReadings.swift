import KafkaClient
import KafkaProtocol
import Synchronization

/// What the parts of one periodic round read only once; they run one after the other.
final class RoundReadings: Sendable {
    /// The reports are older than the list of groups, so it has every group that has passed one of
    /// the source's log starts in them; see ``PendingStarts``.
    struct Opening: Sendable {
        let reports: [TopicPartition: MirrorReport]
        let groups: SourceCluster.GroupListing
    }

    let opening = Mutex<Opening?>(nil)
    let latestReports = Mutex<[TopicPartition: MirrorReport]?>(nil)
}
