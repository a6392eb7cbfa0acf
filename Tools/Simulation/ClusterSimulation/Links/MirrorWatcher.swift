import ClusterMetadata
import KafkaHistory
import KafkaProtocol
import Platform
import Simulator

/// Reads a link's mirrors and their positions while it copies.
final class MirrorWatcher: @unchecked Sendable {
    // Unchecked: the simulation runs on one thread.
    /// The process of its consumers in the history.
    static let consumer = "mirror-consumer"

    private let plan: LinkPlan
    private let source: LinkSite
    private let link: LinkOperator
    private var ledger = PositionLedger()
    /// From this time on a mirror may differ from its source, and is not read any more.
    private(set) var cutOverAt: Int64?
    private var roamed: Int64 = 0
    var isEnding = false
    /// Every position on the source may have gone back.
    var hasSetback = false

    init(_ plan: LinkPlan, on link: LinkOperator, from source: LinkSite) {
        self.plan = plan
        self.source = source
        self.link = link
    }

    private var world: ClusterWorld { link.site.world }

    func stopConsumers() { cutOverAt = cutOverAt ?? world.simulation.clock.monotonicNanoseconds }

    func consume(_ partition: TopicPartition) async {
        let (ours, theirs) = (
            SiteReader(Self.consumer, in: world), SiteReader(Self.consumer, in: source.world)
        )
        // A copy that begins late has a gap below the source's start, until its own start follows.
        _ = await ours.retry {
            await ours.end(of: partition).flatMap { $0 > 0 || cutOverAt != nil ? $0 : nil }
        }
        let start = await theirs.retry { await theirs.start(of: partition) }
        let reader = PartitionReader(Self.consumer, ours.client, of: partition, from: start)
        while cutOverAt == nil {
            _ = await reader.poll(waitMilliseconds: 500)
            await ours.client.pause(upTo: .milliseconds(400))
        }
    }

    func watchPositions() async {
        let reader = SiteReader("position-watcher", in: world)
        let groups = plan.movingGroups + [LinkPlan.roamingGroup, LinkPlan.roamingGroup]
        while !isEnding {
            let group = groups[reader.client.generator.below(groups.count)]
            for position in await reader.positions(of: group) ?? [] {
                var end = await reader.end(of: position.topicPartition)
                // A deposed leader knows less than another replica.
                if let reported = end, reported < position.offset {
                    end = await reader.watermarks(of: position.topicPartition)?.map(\.high).reduce(
                        reported,
                        max
                    )
                }
                see(position, end: end)
            }
            await reader.client.pause(upTo: .milliseconds(300))
        }
    }

    func see(_ position: PositionLedger.Position, end: Int64?) {
        let isRoaming = position.group == LinkPlan.roamingGroup
        if isRoaming, exchange(&roamed, with: position.offset) > position.offset {
            CoverageMark.rewindSeen.hit()
        }
        let mayRewind = hasSetback || !plan.movingGroups.contains(position.group)
        for found in ledger.see(position, end: end, mayRewind: mayRewind) {
            world.report(found.rule, found.what)
        }
    }

    /// Returns once every topic of an idle source has its ends and starts here, or one has failed.
    func awaitConvergence(of names: [String]) async {
        let (ours, theirs) = (SiteReader("lag", in: world), SiteReader("lag", in: source.world))
        var reported = ""
        while link.failures.isEmpty {
            await link.resume()
            guard let lag = await lag(of: names, ours, behind: theirs) else { return }
            if lag != reported { world.narrate("not yet converged: \(lag)") }
            reported = lag
            await ours.client.pause(upTo: .milliseconds(300))
        }
    }

    private func lag(
        of names: [String],
        _ ours: SiteReader,
        behind theirs: SiteReader
    ) async -> String? {
        let mirrors = link.topics
        for name in names {
            guard let topic = source.image?.topic(name),
                let mirror = mirrors.first(where: { $0.topic.name == name })
            else { return "\(name) is not mirrored" }
            guard mirror.mirror.isReadOnly else { continue }
            guard mirror.isFetched else { return "\(name) is not fetched" }
            for partition in topic.topicPartitions {
                guard let wanted = await theirs.watermarks(of: partition),
                    let found = await ours.watermarks(of: partition)
                else { return "\(partition) lacks a replica" }
                // Retention moves the start of each of the source's replicas by itself.
                let (start, end) = (wanted.map(\.low).min() ?? 0, wanted.map(\.high).max())
                // A topic that has rejoined leaves its earlier records to its own retention.
                let first = mirror.mirror.wasPrimary ? 0 : start
                guard found.allSatisfy({ $0.low >= first && $0.high == end }) else {
                    return "\(partition) has \(found), and at the source \(wanted)"
                }
            }
        }
        return nil
    }
}
