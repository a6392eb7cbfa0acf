import ClusterMetadata
import Coordinators
import KafkaProtocol
import KafkaWire
import NodeCore
import Platform
import ShareDelivery

/// A share group's backlog in a partition, as the partition's leader sees it.
struct ShareBacklog: Sendable, Equatable {
    let summary: SharePartitionSummary
    /// The age of the oldest unsettled record, 0 if there is none; `nil` if it could not be read.
    let milliseconds: Milliseconds?
}

/// Asks the leaders of share groups' partitions for their backlogs.
struct ShareBacklogs: Sendable {
    private static let concurrentGroups = 32
    /// No request starts after this timeout, so a leader that hangs delays a list only once.
    private static let timeout = Nanoseconds.seconds(2)

    let client: ShareStateClient
    let loop: EventLoop

    /// The lags by group id; the offsets of `groups` only name their partitions.
    func lags(of groups: [GroupOffsets], in image: MetadataImage) async -> [String: [PartitionLag]]
    {
        let deadline = loop.clock.monotonic + Self.timeout
        return await withTaskGroup(of: (String, [PartitionLag]).self) { tasks in
            var found: [String: [PartitionLag]] = [:]
            for (index, group) in groups.enumerated() {
                if index >= Self.concurrentGroups, let (id, lags) = await tasks.next() {
                    found[id] = lags
                }
                let isLate = loop.clock.monotonic > deadline
                tasks.addTask {
                    (group.summary.id, await lags(of: group, in: image, asking: !isLate))
                }
            }
            return await tasks.reduce(into: found) { $0[$1.0] = $1.1 }
        }
    }

    private func lags(
        of group: GroupOffsets,
        in image: MetadataImage,
        asking: Bool
    ) async -> [PartitionLag] {
        let names = group.offsets.compactMap { image.topics.name(ofGroup: $0.raftGroupID) }
        let ids = names.map {
            SharePartitionID(topicID: image.topic($0.topic)?.id ?? .zero, partition: $0.partition)
        }
        let summaries = asking ? await client.describe(group: group.summary.id, ids, on: loop) : []
        let now = loop.clock.wall.rawValue
        return names.enumerated().map { index, name in
            guard index < summaries.count, case let summary = summaries[index],
                summary.error == .none
            else {
                return PartitionLag(id: name, committedOffset: -1, backlog: nil, lockedJobs: nil)
            }
            guard summary.startOffset >= 0 else {
                return PartitionLag(id: name, committedOffset: -1, backlog: nil)
            }
            let age = summary.lag == 0 ? 0 : summary.oldestTimestamp.map { now - min($0, now) }
            return PartitionLag(
                id: name,
                committedOffset: summary.startOffset,
                backlog: nil,
                share: ShareBacklog(summary: summary, milliseconds: age.map(Milliseconds.init(_:))),
                lockedJobs: summary.inFlight
            )
        }
    }
}
