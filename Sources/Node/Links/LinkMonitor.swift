import ClusterMetadata
import ControlPlane
import KafkaProtocol
import KafkaWire
import Mirroring
import NodeCore
import Partitions
import Platform
import Synchronization

/// On every node: turns the state of the partitions that it leads into health, metrics and failures.
final class LinkMonitor: Sendable {
    private static let maxConditions = 10
    /// A source that is unresponsive for this long is reported, even without an error.
    private static let maxSilence: Milliseconds = 30_000

    /// A check reads every partition, so while nothing changes a node with many checks less often.
    private static let pausePerPartition = Nanoseconds.milliseconds(2)
    private static let longestPause = Nanoseconds.seconds(5)

    /// The changes that trigger a check without delay.
    private struct Changes: Equatable {
        let mirrors: Int
        let metadata: UInt64
        let isLeader: Bool
    }

    private let context: LinkContext
    private let lastCheck = Mutex<(changes: Changes, nextDue: MonotonicTime)?>(nil)
    private let metrics: LinkMetrics
    private let conditionKeys = Mutex<Set<String>>([])

    init(_ context: LinkContext, metrics: MetricsRegistry) {
        self.context = context
        self.metrics = LinkMetrics(in: metrics)
    }

    func checkIfDue(isLeader: Bool) async {
        let changes = Changes(
            mirrors: await context.mirrors.local.mirrors.changeCount(),
            metadata: context.cluster.localNode.published.version,
            isLeader: isLeader
        )
        let now = context.loop.clock.monotonic
        if let last = lastCheck.withLock({ $0 }), last.changes == changes, now < last.nextDue {
            return
        }
        let partitions = await check(isLeader: isLeader)
        let pause = min(Int64(partitions) * Self.pausePerPartition, Self.longestPause)
        lastCheck.withLock { $0 = (changes, now + pause) }
    }

    /// Returns the number of mirrors that this node leads.
    private func check(isLeader: Bool) async -> Int {
        let local = context.mirrors.local
        // Read the image first: a status from before a topic was resumed must not fail it again.
        let image = context.image
        let byLink = Dictionary(grouping: await local.statuses(in: image), by: \.linkID)
        var (readings, shares): ([LinkMetrics.Reading], [KafkaUUID: Double]) = ([], [:])
        var conditions: [String: NodeCondition] = [:]
        var failures: [(topic: MirroredTopic, failure: TopicFailure)] = []
        for link in image.links.all {
            let topics = MirroredTopics(image).all(of: link)
            let fetched = Dictionary(
                uniqueKeysWithValues: topics.filter(\.isFetched).map { ($0.topic.name, $0) }
            )
            let led = (byLink[link.id] ?? []).filter { fetched[$0.partition.topic] != nil }
            let total = fetched.values.reduce(0) { $0 + $1.topic.partitions.count }
            if !led.isEmpty { shares[link.id] = Double(led.count) / Double(max(total, led.count)) }
            for status in led where failures.last?.topic.topic.name != status.partition.topic {
                guard let topic = fetched[status.partition.topic], let failure = status.topicFailure
                else { continue }
                failures.append((topic, failure))
            }

            let mirrors = Set(topics.filter { !$0.mirror.isCommitted }.map(\.topic.name))
            let own = (byLink[link.id] ?? []).filter { mirrors.contains($0.partition.topic) }
            var reading = LinkMetrics.Reading(link: link.name, partitions: own)
            reading.delayedPartitions = led.count { $0.delay != nil }
            let entry = local.board[link.id]
            var found = Self.conditions(
                .warning,
                "link_delayed",
                silence(of: led) + entry.issues + LocalMirrors.delays(in: led),
                of: link
            )
            if isLeader {
                reading.topics = MirroredTopic.stateNames.map { name in
                    (name, topics.count { $0.stateName == name })
                }
                reading.followedAt = entry.followedAt
                reading.issues = entry.issues.count
                found += Self.conditions(
                    .warning,
                    "link_paused",
                    Self.pause(of: topics, lastContact: reading.lastContact ?? entry.followedAt),
                    of: link
                )
                found += Self.conditions(
                    .error,
                    "link_failed",
                    topics.compactMap(\.failureMessage),
                    of: link
                )
            }
            for (index, condition) in found.enumerated() {
                conditions["link \(link.name) \(index)"] = condition
            }
            readings.append(reading)
        }
        context.connector.setShares(shares)
        metrics.set(readings)
        publish(conditions)
        // A failure that is not recorded now is found again by the next check.
        for (topic, failure) in failures { try? await context.fail(topic, with: failure) }
        return byLink.values.reduce(0) { $0 + $1.count }
    }

    /// Reports since when partitions that should be copied have had no response from the source.
    private func silence(of fetched: [MirrorStatus]) -> [String] {
        let overdue = context.loop.clock.wall - Self.maxSilence
        let unresponsive = fetched.filter {
            $0.lag == nil && ($0.delay != nil || $0.lastContact ?? .max < overdue)
        }
        guard !unresponsive.isEmpty else { return [] }
        let contact = Self.lastContact(unresponsive.map(\.lastContact).oldest)
        return ["the lag of \(counted(unresponsive.count, "partition")) is unknown; \(contact)"]
    }

    private static func pause(of topics: [MirroredTopic], lastContact time: WallTime?) -> [String] {
        let paused = topics.filter { $0.stateName == "paused" }
        guard let link = paused.first?.link else { return [] }
        // If only some topics are paused, the last contact would be that of the other topics.
        let subject =
            link.state == .paused
            ? "it is paused, so its lag is unknown; \(lastContact(time))"
            : "the lag of \(counted(paused.count, "paused topic")) is unknown"
        return ["\(subject); run `chronik link resume \(link.name)`"]
    }

    private static func lastContact(_ time: WallTime?) -> String {
        "the last contact with the source "
            + (time.map { "was at \(UTCText.iso8601(milliseconds: $0.rawValue))" } ?? "is not known")
    }

    private static func conditions(
        _ severity: NodeCondition.Severity,
        _ kind: String,
        _ issues: [String],
        of link: ClusterLink
    ) -> [NodeCondition] {
        issues.abridged(to: maxConditions).map {
            NodeCondition(
                severity: severity,
                kind: kind,
                message: "link \(link.name): \($0)",
                subject: link.name
            )
        }
    }

    private func publish(_ conditions: [String: NodeCondition]) {
        let old = conditionKeys.withLock { keys in
            defer { keys = Set(conditions.keys) }
            return keys
        }
        let health = context.cluster.localNode.conditions
        for key in old.union(conditions.keys) { health.set(key, to: conditions[key]) }
    }
}

extension MirrorStatus {
    /// Why the partition's topic must fail; valid only for a topic that is fetched.
    var reasonToFail: String? {
        guard phase == .awaitingFollow else { return failure?.description }
        guard logStart < logEnd else {
            return
                "it ends at offset \(logEnd) but has no records, as after a restore without them;"
                + " only deleting the topic here has it copied again"
        }
        return "it has records that the link does not know as its copies, as after a restore or an"
            + " unfinished rejoin; delete the topic here to have it copied again, or rejoin it"
    }

    /// ``reasonToFail`` as the metadata records it.
    var topicFailure: TopicFailure? {
        let cause = phase == .awaitingFollow ? nil : failure?.kind.cause
        return reasonToFail.map {
            TopicFailure(cause ?? .other, "\(partition): \($0)", hasRemedy: true)
        }
    }
}

extension MirroredTopic {
    var failureMessage: String? {
        guard case .failed(let failure) = mirror.state else { return nil }
        let remedy = "fail it over to use its records, or delete it here to have it copied anew"
        let text = failure.hasRemedy ? failure.reason : "\(failure.reason); \(remedy)"
        return "topic \(topic.name) has failed: \(text)"
    }
}
