import ClusterMetadata
import NodeCore
import Platform
import Synchronization

/// Delays the description of a new partition until its first leader serves.
///
/// A node that is named as leader earlier refuses produces, and with acks=0 they are not resent. A
/// client that is given no leader may not ask again for a second.
final class FirstElections: Sendable {
    private static let timeout = Nanoseconds.seconds(2)

    private let published: PublishedImage
    /// Groups up to this one have timed out once: a group that cannot elect must not delay every
    /// request.
    private let lastOverdue = Atomic<UInt64>(0)

    init(published: PublishedImage) { self.published = published }

    /// Returns false if `image` can be described as it is.
    func wait(
        for topics: [MetadataImage.Topic],
        in image: MetadataImage,
        on loop: EventLoop
    ) async -> Bool {
        let overdue = lastOverdue.load(ordering: .relaxed)
        var groups: [UInt64] = []
        for topic in topics {
            for partition in topic.partitions
            where partition.groupID > overdue && image.registry.expectsFirstLeader(of: partition) {
                groups.append(partition.groupID)
            }
        }
        // The newest is elected last, so most images are judged by one lookup.
        groups.sort(by: >)
        guard let newest = groups.first else { return false }
        let areOver: @Sendable (MetadataImage) -> Bool = { [groups] image in
            !groups.contains {
                image.partition(ofGroup: $0).map(image.registry.expectsFirstLeader) ?? false
            }
        }
        await published.wait(on: loop, nanoseconds: Self.timeout, until: areOver)
        if !areOver(published.current) { lastOverdue.max(newest, ordering: .relaxed) }
        return true
    }
}
