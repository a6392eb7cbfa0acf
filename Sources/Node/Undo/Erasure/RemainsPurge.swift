import ClusterMetadata
import ControlPlane
import KafkaProtocol
import NodeCore
import Platform

/// Purges what was deleted for good under a topic's name, so that no act keeps it.
///
/// It adds acts that begin as purging, which the ``UndoKeeper`` completes like any other purge.
package struct RemainsPurge: Sendable {
    package struct Plan: Sendable {
        let topic: String
        let targets: [ErasureTarget]
        /// For the operator; it has no act ids yet.
        package let shown: UndoPlan

        /// Differs between plans that the operator must see again.
        package var basis: String { "\(targets)" }
    }

    private static let pollInterval = Nanoseconds.milliseconds(20)

    private let cluster: ClusterState
    private let parts: UndoParts

    package init(cluster: ClusterState, parts: UndoParts) {
        self.cluster = cluster
        self.parts = parts
    }

    package var isAvailable: Bool { cluster.image.featureLevel >= .level5 }

    /// The plan beside a purge of the name's acts; `nil` if those cover everything.
    ///
    /// Searching the bucket for a forgotten topic expires recovery points, so it is a choice.
    package func plan(
        of name: String,
        searchingBucket: Bool = false
    ) async throws(MetadataError) -> Plan? {
        let image = try await cluster.metadata.linearizableImage()
        guard isAvailable, InternalTopic(rawValue: name) == nil else { return nil }
        var targets = RemovedTopics(image).remains(named: name).map {
            ErasureTarget(topicID: $0.topicID, isTiered: $0.place == .disksAndBucket)
        }
        var details =
            targets.isEmpty ? [] : ["\(counted(targets.count, "earlier topic")) of that name."]
        if let topic = image.topic(name), let target = await deletedRecords(of: topic, in: image) {
            targets.append(target)
            details.append("The records below the start of its partitions.")
        }
        if let topic = image.topic(name), !targets.contains(where: { $0.topicID == topic.id }),
            image.tables.all(of: topic.id).contains(where: { $0.state == .erasing })
        {
            targets.append(ErasureTarget(topicID: topic.id, isTiered: false))
            details.append("Its deleted table.")
        }
        var warnings: [String] = []
        if RemovedTopics(image).hasForgottenTopics || searchingBucket {
            let hasBucket = image.bucketClaim != nil
            targets.append(ErasureTarget(topicID: nil, isTiered: searchingBucket && hasBucket))
            details.append("Any earlier topic of that name that the cluster has no record of.")
            if hasBucket, !searchingBucket {
                warnings.append(
                    "A topic that the cluster has no record of is erased only from the disks. If"
                        + " one of this name was tiered, add --search-bucket."
                )
            }
        }
        if targets.allSatisfy({ $0.topicID == nil }), image.topic(name) == nil,
            !image.undo.all.contains(where: { KeptTopics(image).topicName(of: $0) == name })
        {
            warnings.append(
                "The cluster knows no topic and no deletion of this name; check its spelling."
            )
        }
        let acts = RemovedTopics(image).acts(erasing: targets, named: name, at: 0)
        // A purge of records needs an ACL on the topic itself; one on the cluster is not enough.
        guard let main = acts.first(where: \.movesStart) ?? acts.first else { return nil }
        var shown = UndoPlan(
            act: ActSummary(main, in: image),
            summary: "Erase what is left of the final deletions in topic '\(name)'.",
            acts: []
        )
        shown.act.isTiered = targets.contains(where: \.isTiered)
        shown.needs = shown.act.destroying + shown.act.expiring
        shown.details = details
        shown.warnings = warnings + (await parts.eraser.consequences(ofPlanned: acts))
        // The acts of the name are purged together with this plan.
        let hidden = image.tables.all(of: main.topicID).filter { $0.state == .hidden }
        if main.movesStart {
            TablePlanner(act: main, image: image).addRemainingRows(to: &shown, besides: hidden)
        }
        return Plan(topic: name, targets: targets, shown: shown)
    }

    /// `nil` if the topic has lost no record, or the purge of an act erases all below its start.
    private func deletedRecords(
        of topic: MetadataImage.Topic,
        in image: MetadataImage
    ) async -> ErasureTarget? {
        guard !image.undo.acts(of: topic.id).contains(where: { $0.movesStart && !$0.isPurging })
        else { return nil }
        let partitions = await parts.records.describe([topic])[topic.id] ?? [nil]
        guard partitions.contains(where: { $0?.offsets.lowerBound != 0 || $0?.hidden != [] })
        else { return nil }
        let isTiered = partitions.contains { $0?.isTiered ?? (image.bucketClaim != nil) }
        return ErasureTarget(
            topicID: topic.id,
            isTiered: isTiered || parts.eraser.isTiered(topic.id)
        )
    }

    /// Returns the ids of the new acts.
    package func begin(_ plan: Plan) async throws(MetadataError) -> [Int64] {
        let command = MetadataCommand(.undo(.erase(topic: plan.topic, plan.targets)))
        let result = try await cluster.metadata.write(command)
        guard case .act(let first) = result else { throw result.failure }
        return plan.targets.indices.map { first &+ Int64($0) }
    }

    /// Waits up to `timeout` nanoseconds until the purges of these acts have ended.
    package func wait(for ids: [Int64], within timeout: Nanoseconds) async -> UndoProgress {
        let deadline = cluster.loop.clock.monotonic + timeout
        while case let undo = cluster.image.undo,
            ids.contains(where: { $0 >= undo.nextID || undo[$0] != nil })
        {
            guard cluster.loop.clock.monotonic < deadline else {
                let awaited = await parts.eraser.erase(ids.compactMap { undo[$0] })
                return .pending(awaited.isEmpty ? ["the metadata's leader"] : awaited)
            }
            await cluster.loop.sleep(for: Self.pollInterval)
        }
        return .done
    }
}
