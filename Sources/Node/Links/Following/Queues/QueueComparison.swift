import ClusterMetadata
import Coordinators
import KafkaClient
import KafkaProtocol
import Mirroring
import Platform
import ShareDelivery

/// Compares the state of one share group here with the state that the source reported.
struct QueueComparison: Sendable {
    struct Outcome: Sendable {
        var differences: [Difference] = []
        /// More differences, which no import resolves.
        var unchanged: [Difference] = []
        /// The partitions whose state is known on both clusters.
        var partitions: [QueuePartition] = []
        /// The partitions among them that an import can make agree.
        var due: [QueuePartition] = []
    }

    let scope: ComparisonScope
    let rules: DeliveryRules
    let source: SourceDeliveries.States
    /// By name: the topics whose state follows.
    let topics: [String: MirroredTopic]
    /// Where an earlier round has found the group on the source.
    let followed: Set<SharePartitionID>

    private var importer: DeliveryImporter { scope.context.positions.deliveries }

    private var partitions: [(name: TopicPartition, id: SharePartitionID)] {
        topics.sorted { $0.key < $1.key }.flatMap { _, known in
            known.partitions.map {
                ($0, SharePartitionID(topicID: known.topic.id, partition: $0.partition))
            }
        }
    }

    private var configuration: ShareGroupConfiguration {
        let context = scope.context
        return GroupConfigurationResolver(context.image).shareGroupConfiguration(
            rules.group,
            staticBroker: context.staticConfigs
        )
    }

    private var defaultStart: ShareStart { configuration.start }

    func outcome(by reports: [TopicPartition: MirrorReport]) async -> Outcome {
        let started = Set(source.keys.map(\.topic))
        func isFollowed(_ name: TopicPartition, _ id: SharePartitionID) -> Bool {
            started.contains(name.topic) || followed.contains(id)
        }
        let partitions = partitions.filter { isFollowed($0, $1) || scope.occasion == .cutOver }
        let states = await importer.states(of: rules.group, in: partitions.map(\.id))
        var (outcome, repeated) = (Outcome(), Int64(0))
        var (unknown, listed): (Difference?, Difference?) = (nil, nil)
        for ((name, id), (error, local)) in zip(partitions, states) {
            guard error == .none, let report = reports[name] else {
                if isFollowed(name, id) { unknown = rules.unknown("\(name) has no leader here") }
                continue
            }
            let offsets = min(report.start, report.mirroredEnd)..<report.mirroredEnd
            let beginning = ShareProgress(start: offsets.lowerBound)
            var (wanted, forgotten) = rules.wanted(source[name], report)
            repeated = min(repeated + min(forgotten, 1 << 40), 1 << 40)
            switch (source[name], local) {
            case (.unreadable(let error), _):
                unknown = rules.unknown(message(of: error), isTransient: isTransient(error))
                if local == nil { wanted = beginning }
            // The source delivers all of a partition that was added after the group began.
            case (nil, nil) where started.contains(name.topic): wanted = beginning
            // The group's offsets were deleted there, so it will start anew.
            case (nil, _?) where followed.contains(id) && defaultStart != .latest:
                wanted = beginning
            case (nil, let local?) where local.settledCount(aheadOf: beginning, from: 0) > 0:
                listed = rules.onlyHere(in: name)
            case (.subscribed, nil) where wanted == nil && defaultStart != .earliest:
                listed = rules.withoutStart(in: name)
            default: break
            }
            guard let wanted else { continue }
            outcome.partitions.append(
                QueuePartition(name: name, id: id, offsets: offsets, wanted: wanted, local: local)
            )
        }
        if rules.use.isChanging, !outcome.partitions.isEmpty {
            unknown = unknown ?? rules.unknown("a change of its state is in progress here")
        }
        (outcome.due, outcome.differences) = rules.compare(outcome.partitions)
        outcome.unchanged =
            [unknown].compactMap { $0 } + (await jobsBeforeMirror(outcome.partitions))
        guard scope.occasion != .round else { return outcome }
        if configuration.usesQueueSettings {
            outcome.unchanged += outcome.partitions.filter { source[$0.name] != nil }.compactMap {
                rules.compacted($0, before: reports[$0.name]?.contents.compactedBefore ?? 0)
            }.prefix(1)
        }
        outcome.unchanged += [repeated > 0 ? rules.repeating(repeated) : nil, listed].compactMap {
            $0
        }
        return outcome
    }

    /// A link with a start time leaves older records on the source, whether they are settled or not.
    private func jobsBeforeMirror(_ partitions: [QueuePartition]) async -> [Difference] {
        let early = partitions.filter { $0.wanted.start < $0.offsets.lowerBound }
        guard scope.link.startTime != nil, !early.isEmpty else { return [] }
        do {
            let starts = try await OffsetLookup(.earliest, in: scope.source.client)
                .offsets(of: early.map(\.name))
            let differences = early.lazy.compactMap { partition -> Difference? in
                let count = ShareProgress(start: partition.offsets.lowerBound)
                    .settledCount(
                        aheadOf: partition.wanted,
                        from: Offset(max(0, starts[partition.name] ?? 0))
                    )
                return count > 0 ? rules.notMirrored(count, in: partition.name) : nil
            }
            return Array(differences.prefix(1))
        } catch {
            return [rules.unknown(message(of: error))]
        }
    }

    /// Reports jobs that the group has settled here beyond its start offsets, which no client can
    /// set on the source.
    func settledSincePromotion() async -> [Difference] {
        let partitions = partitions
        let states = await importer.states(of: rules.group, in: partitions.map(\.id))
        for ((name, _), (error, local)) in zip(partitions, states) {
            guard error == .none else { return [rules.unknown("\(name) has no leader here")] }
            guard let local else { continue }
            if case .whole(let theirs) = source[name], theirs.agrees(with: local, from: 0) {
                continue
            }
            guard !local.agrees(with: ShareProgress(start: local.start), from: 0) else { continue }
            let detail =
                "share group \(rules.group.quotedInput) has settled or retried jobs beyond its start"
                + " offset in \(name); the source delivers them as new"
            return [
                rules.difference(.repeats, .decision, detail, remedy: "let its workers finish here")
            ]
        }
        return []
    }
}
