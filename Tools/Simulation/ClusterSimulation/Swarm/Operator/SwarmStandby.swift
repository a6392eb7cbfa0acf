import Admin
import Broker
import ClusterMetadata
import KafkaHistory
import KafkaProtocol
import Links
import Platform

/// The link of a swarm run, from its creation to a planned promotion.
struct SwarmStandby: Sendable {
    private static let name = "standby"

    let site: SwarmSite
    let source: SwarmSite

    private var image: MetadataImage { site.choose(site.world.nodes).image }

    private var mirrors: [MirroredTopic] {
        let image = image
        return image.links[Self.name].map(MirroredTopics(image).all(of:)) ?? []
    }

    @discardableResult
    private func ask(_ request: LinkRequest) async -> Result<JSONValue, UndoCalls.Failure> {
        await site.calls.attempt { node throws(ConsoleError) in
            try await node.links.respond(to: request)
        }
    }

    /// Creates the link, unless it exists.
    func link() async throws(Abandoned) {
        var options = LinkRequest.Options(bootstrap: source.world.nodes.map(\.address))
        options.excludedTopics = ["*-copy-*", "scratch-*"]
        try await site.eventually {
            guard image.links[Self.name] == nil else { return nil }
            site.world.narrate("the link is created")
            return "no link: \(await ask(.create(Self.name, options, isReverse: false)))"
        }
    }

    /// Gives the mirrors tables of their own, which the link does not.
    func enableTables() async throws(Abandoned) {
        guard let tables = site.tables else { return }
        for topic in site.plan.topics {
            _ = try await site.obtain("the mirror of \(topic)") { await site.topic(topic) }
            try await tables.enable(topic)
        }
    }

    /// Follows the health's advice for a mirror whose source topic was deleted for good.
    func deleteOrphans() async throws(Abandoned) {
        let live = try await source.obtain("listing topics", source.requests.topics).map(\.id)
        for known in mirrors where !live.contains(known.mirror.sourceTopicID) {
            guard !known.topic.holdsSchemas else { continue }
            site.world.narrate("the operator deletes the mirror \(known.topic.name)")
            site.world.deletes(known.topic.name)
            try await site.eventually {
                guard let topics = await site.requests.topics() else { return "no topics" }
                guard let topic = topics.first(where: { $0.id == known.topic.id }) else {
                    return nil
                }
                return await site.requests.delete(topic, byID: true) ? nil : "the mirror stays"
            }
        }
    }

    /// The source's applications must have stopped.
    func promote() async throws(Abandoned) {
        try await deleteOrphans()
        // The link gets this long to resolve a difference, before the operator accepts it.
        let acceptsFrom = site.now + .seconds(site.world.faultSeconds + 15)
        try await site.eventually(.wrongPromotion) {
            let mirrors = mirrors
            if !mirrors.isEmpty, !mirrors.contains(where: \.mirror.isReadOnly) { return nil }
            let compared = await ask(.compare(Self.name, topics: nil))
            guard let listed = try? compared.get()["differences"]?.arrayValue else {
                return "\(compared)"
            }
            let stopping = listed.compactMap(Difference.init(json:)).filter(\.stops)
            var options = LinkRequest.PromotionOptions()
            for difference in stopping where difference.resolution == .decision {
                guard site.now >= acceptsFrom else { return difference.sentence }
                accept(difference)
                options.accepted.append(difference.id)
            }
            let result = await ask(.promote(Self.name, topics: nil, options: options))
            return "not promoted: \(stopping.map(\.sentence)); \("\(result)".prefix(600))"
        }
        // The mirrors have topic ids of their own.
        for known in mirrors {
            site.swarm.ledger.move(from: known.mirror.sourceTopicID, to: known.topic.id)
        }
        site.world.narrate("the standby is promoted")
        SwarmFeature.link.mark.hit()
    }

    private func accept(_ difference: Difference) {
        site.world.narrate("the operator accepts \(difference.id): \(difference.sentence)")
        CoverageMark.lossAccepted.hit()
        switch difference.kind {
        case .records:
            let topic = String(difference.name.prefix { $0 != "/" })
            site.swarm.ledger.excuse { $0.partition.topic == topic }
        case .positions, .deliveryState:
            site.swarm.ledger.excuse(for: difference.name) { _ in true }
        default: break
        }
    }
}
