import ClusterMetadata
import Coordinators
import KafkaProtocol
import NodeCore
import ShareDelivery

/// The topics of share groups, from their coordinators.
package struct ShareGroupListing: ShareGroupDirectory {
    private let statistics: ClusterStatistics
    private let published: PublishedImage

    package init(_ statistics: ClusterStatistics, published: PublishedImage) {
        self.statistics = statistics
        self.published = published
    }

    package func topics(ofShareGroup id: String) async -> [String]? {
        let (groups, isComplete) = await statistics.groups(.group(id))
        guard isComplete else { return nil }
        let image = published.current
        let started = groups.filter { $0.summary.type == .share }.flatMap(\.offsets)
        return Set(started.compactMap { image.topics.name(ofGroup: $0.raftGroupID)?.topic })
            .sorted()
    }

    package func shareGroups(reading topic: String) async -> (ids: [String], isComplete: Bool) {
        let (groups, isComplete) = await statistics.groups(.topic(topic))
        return (groups.filter { $0.summary.type == .share }.map(\.summary.id), isComplete)
    }
}
