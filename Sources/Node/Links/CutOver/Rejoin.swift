import ClusterMetadata
import ControlPlane
import KafkaWire
import Mirroring
import Platform

/// On the metadata leader: turns the topics of an old primary into mirrors of the new one.
struct Rejoin: Sendable {
    let context: LinkContext
    let follower: LinkFollower
    let link: ClusterLink
    let topics: [MirroredTopic]

    /// Returns what the topics wait for.
    func advance() async throws -> [String] {
        guard link.state == .active else { return ["the link is not active; resume it"] }
        return try await follower.withSource(of: link) { try await advance(at: $0) }
    }

    private func advance(at source: SourceCluster) async throws -> [String] {
        let listed = try await source.topics().topics
        let theirs = Dictionary(listed.map { ($0.name, $0) }) { first, _ in first }
        var candidates: [MirroredTopic] = []
        for topic in topics {
            if theirs[topic.topic.name]?.id == topic.mirror.sourceTopicID {
                candidates.append(topic)
            } else {
                let id = topic.mirror.sourceTopicID
                let reason = "the source has no such topic with the id \(id)"
                try await context.fail(topic, with: .init(.other, reason, hasRemedy: false))
            }
        }
        guard !candidates.isEmpty else { return [] }
        let reports = await context.mirrors.ask(.follow, of: link, topics: candidates).partitions
        var (waits, ready): ([String], [MirroredTopic]) = ([], [])
        for topic in candidates {
            let (pending, differing) = CutOverRules(topics: [topic]).unfinished(reports)
            if let reason = differing.first?.reason, let new = theirs[topic.topic.name] {
                waits += try await moveAside(topic, for: new, at: source, because: reason)
            } else if pending.isEmpty {
                ready.append(topic)
            } else {
                waits += pending
            }
        }
        if !ready.isEmpty {
            try await RuleAdoption(context: context, link: link, source: source).run()
        }
        try await context.transition(ready) { _ in .mirroring }
        return waits
    }

    /// Our committed log cannot be cut, so the whole topic goes to the quarantine and is copied anew.
    private func moveAside(
        _ old: MirroredTopic,
        for new: SourceTopic,
        at source: SourceCluster,
        because reason: String
    ) async throws -> [String] {
        let tiering = ConfigurationLookup(
            topic: old.topic.configs,
            on: context.cluster.nodeID,
            in: context.image,
            staticBroker: context.staticConfigs
        ).effective.tiering
        // The bucket has no quarantine: the objects of a topic that is gone are collected.
        guard tiering.mode != .uploading, old.topic.configs["remote.storage.enable"] == nil else {
            let remedy =
                old.topic.holdsSchemas
                ? "the registry's topic is never moved aside, so save the schemas that only this "
                    + "cluster has, delete the topic here, and register nothing here until the link "
                    + "has copied it anew"
                : "it is tiered, so save the records that you need, and delete it here"
            try await context.fail(
                old,
                with: .init(.other, "\(reason); \(remedy)", hasRemedy: true)
            )
            return []
        }
        guard case .rejoining(_, _, mayMoveAside: true) = old.mirror.state else {
            let remedy = "rejoin again and have it moved aside, to the quarantine"
            try await context.fail(
                old,
                with: .init(.other, "\(reason); \(remedy)", hasRemedy: true)
            )
            return []
        }
        let configs = try await TopicConfigs.ofNew([new], for: link, at: source)[0].get()
        let refusals = try await TopicFollowing.add(
            [(new, configs)],
            to: link,
            replacing: old.topic.id,
            in: context
        )
        guard refusals.isEmpty else { return refusals.map(\.detail) }
        CoverageMark.topicMovedAside.hit()
        context.log.warning(
            "a topic was moved to the quarantine, and is copied anew",
            ["link": link.name, "topic": old.topic.name, "reason": reason]
        )
        return []
    }
}
