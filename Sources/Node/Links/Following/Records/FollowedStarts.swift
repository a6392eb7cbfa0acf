import ClusterMetadata
import ControlPlane
import KafkaClient
import KafkaProtocol
import NodeCore
import Partitions
import Platform
import Synchronization

/// Names the ``MissingRecords`` of a link, and copies a topic anew if its mirror cannot reveal them.
final class FollowedStarts: FollowedState {
    struct Changes: Sendable {
        var copies: [FreshCopy] = []
        var emptied: [UndoAct] = []
        /// The `waiting` differences, which the partitions' leaders resolve.
        var remaining: [Difference] = []
    }

    private struct Excluded: Equatable {
        let offsets: [Range<Offset>]
        let startTime: Int64?
    }

    let kind = StateKind.records
    let effectIfUnknown = Difference.Effect.loses
    private let emptied: EmptiedActs
    /// The offsets that the link's start time excludes, about which no round needs to ask again.
    private let excluded = Mutex<[TopicPartition: Excluded]>([:])

    init(on loop: EventLoop) { emptied = EmptiedActs(clock: loop.clock) }

    func compare(
        in scope: ComparisonScope
    ) async throws -> (differences: [Difference], changes: Changes) {
        let (topics, image) = (scope.continuedTopics, scope.context.image)
        guard !topics.isEmpty, scope.occasion != .copyBack else { return ([], Changes()) }
        let reports =
            scope.link.groups.include.isEmpty
            ? await scope.reports() : await scope.reportsBeforeGroups()
        let missing = try await read(topics.flatMap(\.partitions), by: reports, in: scope)
        var (found, changes): ([Difference], Changes) = ([], Changes())
        for topic in topics {
            var remedy = ""
            if missing.worst(in: topic)?.finding.cause == .absent {
                let copy = FreshCopy(old: topic, reports: reports, scope: scope)
                let obstacle = await copy.obstacle()
                if obstacle == nil, scope.occasion == .round { changes.copies.append(copy) }
                remedy = obstacle.map(FreshCopy.remedy) ?? "wait until the link has copied it anew"
            }
            if let one = missing.difference(of: topic, remedy: remedy) { found.append(one) }
            guard let id = topic.partitions.first(where: missing.unknown.contains) else { continue }
            let detail = "the start of \(id) cannot be compared with the source's now"
            found.append(Difference(.records, id.topic, .loses, .waiting, detail))
        }
        changes.emptied = topics.compactMap { EmptiedActs.first(of: $0, in: image, by: reports) }
        changes.remaining = found.filter { $0.resolution == .waiting }
        return (found, changes)
    }

    func apply(_ changes: Changes, in scope: ComparisonScope) async throws -> [Difference] {
        await emptied.undo(changes.emptied, in: scope)
        var found = changes.remaining
        for copy in changes.copies { found += await copy.begin() }
        return found
    }

    /// A round asks the source only where a mirror has seen an earlier start.
    private func read(
        _ partitions: [TopicPartition],
        by reports: [TopicPartition: MirrorReport],
        in scope: ComparisonScope
    ) async throws(ClientError) -> MissingRecords {
        var seen: [TopicPartition: Excluded] = [:]
        for id in partitions {
            guard let report = reports[id], report.sourceStart >= 0,
                case let offsets = report.missing(from: report.sourceStart), !offsets.isEmpty
            else { continue }
            seen[id] = Excluded(offsets: offsets, startTime: scope.link.startTime)
        }
        let known = excluded.withLock { $0 }
        let due = seen.filter { known[$0] != $1 }.keys.sorted()
        let missing = try await MissingRecords(
            in: scope.occasion == .round ? due : partitions,
            by: reports,
            of: scope.link,
            at: scope.source,
            now: scope.context.cluster.localNode.clusterClock.now
        )
        let settled = seen.filter { known[$0] == $1 || missing.findings[$0]?.cause == .unwanted }
        excluded.withLock { $0 = settled }
        return missing
    }
}
