import KafkaClient
import KafkaProtocol
import Synchronization

/// The readings that the parts of one periodic round share; the parts run one after the other.
final class RoundReadings: Sendable {
    /// The reports are older than the list of groups, so the list has every group that has passed a
    /// source log start in the reports; see ``PendingLogStarts``.
    struct Opening: Sendable {
        let reports: [TopicPartition: MirrorReport]
        let groups: SourceCluster.GroupListing
    }

    let opening = Mutex<Opening?>(nil)
    let latestReports = Mutex<[TopicPartition: MirrorReport]?>(nil)
}
