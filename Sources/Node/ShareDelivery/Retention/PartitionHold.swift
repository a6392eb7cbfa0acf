import ClusterMetadata
import KafkaProtocol
import LogStorage
import Partitions
import Platform

/// How long a share group keeps its unsettled jobs from retention and compaction.
enum HoldPolicy: Equatable {
    /// The group has Kafka's defaults.
    case nothing
    /// At the bound, each replica gives the jobs up.
    case untilBound(extensionMs: Milliseconds)
    /// At the bound, the leader makes dead letters of them; only that commit ends the hold.
    case untilLetter(extensionMs: Milliseconds)

    init(_ configuration: ShareGroupConfiguration) {
        let milliseconds = configuration.retentionExtensionMs
        if configuration.deadLetterTopic != nil {
            self = .untilLetter(extensionMs: milliseconds)
        } else {
            self =
                configuration.usesQueueSettings ? .untilBound(extensionMs: milliseconds) : .nothing
        }
    }

    var extensionMs: Milliseconds? {
        switch self {
        case .nothing: nil
        case .untilBound(let milliseconds), .untilLetter(let milliseconds): milliseconds
        }
    }
}

/// One replica's decisions about the jobs that it keeps.
///
/// They are only in memory, and each of them only reduces what is kept. So a replica without them,
/// after a restart or with outdated metadata, keeps every unsettled record of every group.
final class PartitionHold: @unchecked Sendable {
    // Unchecked: confined to the partition's loop.

    /// The group holds nothing below an offset, for as long as its policy and state epoch last.
    private struct Release {
        let policy: HoldPolicy
        let stateEpoch: ShareStateEpoch
        let before: Offset
    }

    private struct Capture { weak var jobs: CapturedJobs? }

    let partition: Partition
    private var captures: [Capture] = []
    private let configurations: ShareConfigurations
    private var releases: [String: Release] = [:]
    /// No group holds records below this offset, because the disk was full.
    var droppedBefore: Offset = 0
    /// No job below this offset is kept for an undo, because the disk was low on space.
    var yieldedBefore: Offset = 0
    /// The start that retention wanted when this follower last had all commits; later commits may
    /// start a group.
    var caughtUpBefore: Offset = 0
    /// The groups whose overdue jobs this leader has begun to archive.
    var archivingGroups: Set<String> = []
    /// How far the leader would compact.
    var compactionEnd: Offset = 0
    /// A follower's request to end the hold below an offset, and when it lapses.
    var shortage: (before: Offset, until: MonotonicTime)?
    /// The oldest held job during a shortage of space, and since when it has been the oldest.
    var oldest: (offset: Offset, since: MonotonicTime)?

    init(_ partition: Partition, _ configurations: ShareConfigurations) {
        self.partition = partition
        self.configurations = configurations
    }

    /// The group's first unsettled offset, at or after `offset`, that it still holds.
    func firstHeld(by group: String, _ progress: ShareProgress, from offset: Offset) -> Offset {
        var first = max(offset, droppedBefore)
        if let release = releases[group], release.stateEpoch == progress.stateEpoch,
            release.policy == HoldPolicy(configurations[group])
        {
            first = max(first, release.before)
        }
        return progress.firstUnsettled(from: first)
    }

    /// The first offset, at or after `offset`, that the undo of an act on a queue would need.
    func firstKeptForUndo(from offset: Offset) -> Offset {
        let first = partition.log.shares.keptJobs.values.reduce(Offset.max) { min($0, $1.first) }
        return max(offset, yieldedBefore, first)
    }

    func keep(_ jobs: CapturedJobs) {
        partition.loop.preconditionInEventLoop()
        captures = captures.filter { $0.jobs != nil } + [Capture(jobs: jobs)]
    }

    /// The first offset, at or after `offset`, that a recovery point in the making needs.
    func firstCaptured(from offset: Offset) -> Offset {
        max(offset, droppedBefore, captures.reduce(.max) { min($0, $1.jobs?.first ?? .max) })
    }

    func release(_ held: HeldGroup, before offset: Offset) {
        partition.loop.preconditionInEventLoop()
        // The simulation must be able to report `holdEndsBeforeLetter`.
        #if !CHRONIK_PLANT
        if case .untilLetter = held.policy {
            preconditionFailure(
                "jobs of \(partition.id) below \(offset) are released without letters"
            )
        }
        #endif
        let groups = partition.log.shares.groups
        releases = releases.filter { groups[$0.key] != nil }
        releases[held.name] = Release(
            policy: held.policy,
            stateEpoch: held.stateEpoch,
            before: offset
        )
    }

    /// The topic's limits have changed, so jobs that were beyond the bound may be within it again.
    func forgetReleases() {
        partition.loop.preconditionInEventLoop()
        (releases, droppedBefore, yieldedBefore, compactionEnd) = ([:], 0, 0, 0)
    }
}
