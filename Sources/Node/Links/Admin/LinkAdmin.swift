import Admin
import ClusterMetadata
import ControlPlane
import KafkaProtocol
import KafkaWire
import Platform

/// Serves the admin API's requests about links, on any node.
struct LinkAdmin {
    let context: LinkContext
    let audience: LinkAudience

    func respond(to request: LinkRequest) async throws -> JSONValue {
        switch request {
        case .list:
            let links = await context.loop.concurrently(context.image.links.all) { [self] in
                await status(of: $0, withPartitions: false)
            }
            return .object(["links": .array(links)])
        case .status(let name): return await status(of: try await link(name, mustBeCurrent: false))
        case .create(let name, let options, let isReverse, let isDryRun):
            _ = try await currentImage()
            return try await LinkSetup(context: context, audience: audience)
                .create(name, options, isReverse: isReverse, isDryRun: isDryRun)
        case .alter(let name, let options):
            try await LinkSetup(context: context, audience: audience).alter(
                try await link(name),
                options
            )
            return await status(of: try await link(name))
        case .pause(let name, let patterns):
            try await pause(try await link(name), patterns)
            return await status(of: try await link(name))
        case .resume(let name, let patterns):
            try await resume(try await link(name), patterns)
            return await status(of: try await link(name))
        case .compare(let name, let patterns, let isBack):
            return try await compare(try await link(name), patterns, isBack: isBack)
        case .promote(let name, let patterns, let isForced, let isDryRun, let options):
            let link = try await link(name)
            let topics = try topics(of: link, matching: patterns)
            return try await PromotionPlan(
                context: context,
                link: link,
                audience: audience,
                isForced: isForced,
                options: options
            )
            .respond(for: topics, isWholeLink: patterns == nil, isDryRun: isDryRun)
        case .rejoin(let name, let topics, let mayMoveAside):
            try await rejoin(topics, to: try await link(name), mayMoveAside: mayMoveAside)
            return await status(of: try await link(name))
        case .delete(let name):
            let link = try await link(name)
            do {
                try await context.write(.link(.delete(id: link.id)))
            } catch  where error.code == .invalidRequest {
                throw ConsoleError(409, error.message)
            }
            return .object(["name": .string(name), "deleted": .bool(true)])
        }
    }

    private func currentImage() async throws(MetadataError) -> MetadataImage {
        try await context.cluster.metadata.linearizableImage()
    }

    /// A status is given even while the metadata has no leader.
    private func link(_ name: String, mustBeCurrent: Bool = true) async throws -> ClusterLink {
        if !mustBeCurrent, let link = context.image.links[name] { return link }
        let links = try await currentImage().links
        guard let link = links[name] else {
            let known = links.all.map(\.name).joined(separator: ", ")
            let remedy = known.isEmpty ? "there are none" : "there are \(known)"
            throw ConsoleError(404, "no link is named \(name.quotedInput); \(remedy)")
        }
        return link
    }

    private func status(of link: ClusterLink, withPartitions: Bool = true) async -> JSONValue {
        var reports = await context.mirrors.ask(.status, of: link)
        // This node may not have applied the topics yet, and a synced link without any has no lag.
        if reports.followedAt != nil, MirroredTopics(context.image).all(of: link).isEmpty,
            await !context.cluster.metadata.isCurrent()
        {
            reports.followedAt = nil
        }
        let image = context.image
        let status = LinkStatus(
            link: image.links[link.id] ?? link,
            topics: MirroredTopics(image).all(of: link),
            reports: reports
        )
        .json(for: audience, withPartitions: withPartitions)
        let compared = await LinkComparer(context: context, link: image.links[link.id] ?? link)
            .statusMembers(reports, for: audience)
        return .object((status.members ?? []) + compared)
    }

    /// Each pattern must match, so that a misspelt topic is not left behind unnoticed.
    private func topics(
        of link: ClusterLink,
        matching patterns: [String]?
    ) throws -> [MirroredTopic] {
        let all = MirroredTopics(context.image).all(of: link)
        guard let patterns else { return all }
        guard !patterns.isEmpty else {
            throw ConsoleError(400, "topics is empty; omit it for the whole link")
        }
        let filter = NameFilter(include: patterns)
        try filter.validate()
        let found = all.filter { filter.matches($0.topic.name) }
        let known = found.map(\.topic.name).filter(audience.mayDescribe)
        for pattern in patterns {
            let single = NameFilter(include: [pattern])
            guard !known.contains(where: single.matches) else { continue }
            throw ConsoleError(404, "link '\(link.name)' has no topic \(pattern.quotedInput)")
        }
        return found
    }

    private func compare(
        _ link: ClusterLink,
        _ patterns: [String]?,
        isBack: Bool
    ) async throws -> JSONValue {
        let selected = try topics(of: link, matching: patterns)
        let found = try await LinkComparer(context: context, link: link).respond(
            about: selected,
            isWholeLink: patterns == nil,
            isBack: isBack
        )
        return .object([("name", .string(link.name))] + found.members(for: audience))
    }

    private func pause(_ link: ClusterLink, _ patterns: [String]?) async throws {
        guard patterns != nil else { return try await set(link, to: .paused) }
        let topics = try topics(of: link, matching: patterns)
        try await context.transition(topics.filter { $0.mirror.state == .mirroring }) { _ in .paused
        }
    }

    /// Also tries failed topics again, cancels a promotion that is still draining, and has promoted
    /// topics copied anew that were deleted here.
    private func resume(_ link: ClusterLink, _ patterns: [String]?) async throws {
        // A released topic is resumed only by its full name: its deletion may have been deliberate.
        let released = (patterns ?? []).filter { context.image.links.hasReleased($0, from: link) }
        let others = patterns?.filter { !released.contains($0) }
        let selected =
            !released.isEmpty && others == [] ? [] : try topics(of: link, matching: others)
        if !released.isEmpty {
            try await context.write(.link(.reclaim(linkID: link.id, topics: released)))
        }
        let stopped = selected.filter { known in
            switch known.mirror.state {
            case .paused, .failed: true
            case .promoting: !known.mirror.isCommitted
            case .mirroring, .rejoining, .promoted: false
            }
        }
        try await context.transition(stopped) { _ in .mirroring }
        if patterns == nil || (link.state == .promoted && !released.isEmpty) {
            try await set(link, to: .active)
        }
    }

    private func set(_ link: ClusterLink, to state: ClusterLink.State) async throws {
        var new = link
        new.state = state
        try await context.write(.link(.replace(link, with: new)))
    }

    private func rejoin(
        _ promoted: [LinkRequest.PromotedTopic],
        to link: ClusterLink,
        mayMoveAside: Bool
    ) async throws {
        let image = context.image
        let topics = try promoted.map { topic in
            guard let own = image.topic(topic.name), "\(own.id)" == topic.sourceTopicID else {
                throw ConsoleError(
                    409,
                    "\(topic.name.quotedInput) was not promoted from the topic of that name in this"
                        + " cluster"
                )
            }
            guard let theirs = KafkaUUID(topic.topicID), theirs != .zero else {
                throw ConsoleError(400, "topic_id of topic '\(own.name)' is not a topic id")
            }
            return LinkCommand.Rejoin(
                topicID: own.id,
                sourceTopicID: theirs,
                offsets: topic.offsets.map(Offset.init(_:)),
                promotedAt: WallTime(topic.promotedAt),
                mayMoveAside: mayMoveAside
            )
        }
        // Before the topics turn read-only: a wrong request must not stop their writers.
        let listed = try await LinkSetup(context: context).withSource(of: link) {
            try await $0.topics().topics
        }
        let ids = Dictionary(listed.map { ($0.name, $0.id) }) { first, _ in first }
        for (asked, topic) in zip(promoted, topics) where ids[asked.name] != topic.sourceTopicID {
            throw ConsoleError(
                409,
                "the link's source has no topic '\(asked.name)' with the id \(topic.sourceTopicID)"
            )
        }
        try await context.write(.link(.rejoin(linkID: link.id, topics)))
    }
}
