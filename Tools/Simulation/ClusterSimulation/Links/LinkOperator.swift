import Admin
import Broker
import ClusterMetadata
import KafkaHistory
import KafkaProtocol
import KafkaWire
import Links
import Platform

/// Creates, pauses and promotes one link, through any node of the cluster that has it.
final class LinkOperator: @unchecked Sendable {
    // Unchecked: the simulation runs on one thread.
    private final class Response: @unchecked Sendable {
        var result: Result<JSONValue, ConsoleError>?
    }

    private static let name = "link"

    let site: LinkSite
    private let source: LinkSite
    private let client: SimulatedClient
    /// The topics whose promotion has been asked for.
    private(set) var released: Set<String> = []
    /// By topic, the first reason that was seen.
    private(set) var failures: [String: TopicFailure] = [:]
    /// The ids of the differences that a cut-over reported, and that waiting would not resolve.
    private(set) var listed: Set<String> = []
    private(set) var accepted: Set<String> = []
    private var mayPause = true

    init(on site: LinkSite, from source: LinkSite) {
        self.site = site
        self.source = source
        client = SimulatedClient("link-operator", in: site.world)
    }

    private var world: ClusterWorld { site.world }
    private var now: Int64 { client.loop.clock.monotonicNanoseconds }

    /// The link's topics by some node's metadata; none while no node knows them.
    var topics: [MirroredTopic] {
        guard let image = site.image, let link = image.links[Self.name] else { return [] }
        let topics = MirroredTopics(image).all(of: link)
        for known in topics where failures[known.topic.name] == nil {
            guard case .failed(let failure) = known.mirror.state else { continue }
            world.narrate("\(known.topic.name) has failed: \(failure.reason)")
            failures[known.topic.name] = failure
        }
        return topics
    }

    /// `nil` if it was refused, or the node did not respond: it may still take effect then.
    @discardableResult
    private func ask(_ what: String, _ request: LinkRequest) async -> JSONValue? {
        guard let node = world.nodes.filter(\.isUp).randomElement(using: &client.generator),
            let links = node.node?.links
        else { return nil }
        let (response, incarnation, deadline) = (Response(), node.incarnation, now + .seconds(4))
        Task(executorPreference: links.loop) {
            do throws(ConsoleError) {
                response.result = .success(try await links.respond(to: request))
            } catch {
                response.result = .failure(error)
            }
        }
        while response.result == nil, node.incarnation == incarnation, now < deadline {
            await client.loop.sleep(nanoseconds: .milliseconds(10))
        }
        switch response.result {
        case .success: world.narrate("node \(node.id), \(what): done")
        case .failure(let error): world.narrate("node \(node.id), \(what): \(error.message)")
        case nil: world.narrate("node \(node.id), \(what): no response")
        }
        return try? response.result?.get()
    }

    private func pause() async { await client.pause(upTo: .milliseconds(200)) }

    func status() async -> JSONValue? { await ask("status", .status(Self.name)) }

    func create(
        bytesPerSecond: Int? = nil,
        isReverse: Bool = false,
        excluded: [String]? = nil
    ) async {
        var options = LinkRequest.Options(bootstrap: source.world.nodes.map(\.address))
        (options.bytesPerSecond, options.excludedTopics) = (bytesPerSecond, excluded)
        while site.image?.links[Self.name] == nil {
            await ask("create", .create(Self.name, options, isReverse: isReverse))
            await pause()
        }
    }

    // MARK: Pauses

    /// Pauses and resumes the link, or one of its topics, until ``stopPausing()``.
    func pauseAtTimes() async {
        while true {
            await client.pause(upTo: .seconds(5))
            let some = topics.randomElement(using: &client.generator)?.topic.name
            let chosen = client.generator.chance(1, in: 2) ? nil : some.map { [$0] }
            guard mayPause else { return }
            await ask("pause \(chosen ?? [])", .pause(Self.name, topics: chosen))
            await client.pause(upTo: .seconds(2))
            // A failed topic would be tried again.
            guard mayPause, !topics.isEmpty, failures.isEmpty else { return }
            await ask("resume \(chosen ?? [])", .resume(Self.name, topics: chosen))
        }
    }

    /// The link may be left paused.
    func stopPausing() { mayPause = false }

    /// Resumes what is paused.
    func resume() async {
        let topics = topics
        let paused = topics.filter { $0.mirror.state == .paused }.map(\.topic.name)
        if topics.first?.link.state == .paused {
            await ask("resume", .resume(Self.name))
        } else if !paused.isEmpty {
            await ask("resume \(paused)", .resume(Self.name, topics: paused))
        }
    }

    /// Tries the failed topics again, as the health suggests.
    func resumeFailed() async {
        guard !topics.isEmpty, !failures.isEmpty else { return }
        let names = failures.keys.sorted()
        while await ask("resume \(names)", .resume(Self.name, topics: names)) == nil {
            await pause()
        }
        CoverageMark.failedTopicResumed.hit()
        // Every node must know, or an outdated one would show the old failure.
        await client.loop.sleep(nanoseconds: .milliseconds(200))
        failures = [:]
    }

    // MARK: The cut-over

    @discardableResult
    private func differences(in response: JSONValue?) -> [Difference] {
        let all = response?["differences"]?.arrayValue?.compactMap(Difference.init(json:)) ?? []
        for one in all {
            world.narrate("\(one.id) \(one.effect), \(one.resolution): \(one.detail)")
        }
        listed.formUnion(all.filter { $0.resolution != .waiting }.map(\.id))
        return all
    }

    /// Accepts what the run has caused; any other difference that stops must end by itself.
    private func beginPromotion(of names: [String]?) async {
        guard let compared = await ask("compare", .compare(Self.name, topics: names)) else {
            return
        }
        let caused = differences(in: compared).filter {
            $0.stops && $0.resolution == .decision && site.plan.causes($0)
        }
        for difference in caused where accepted.insert(difference.id).inserted {
            CoverageMark.accepted(difference.kind).hit()
        }
        var options = LinkRequest.PromotionOptions()
        options.accepted = Set(caused.map(\.id)).sorted()
        let request = LinkRequest.promote(Self.name, topics: names, options: options)
        differences(in: await ask("promote \(names ?? []) with \(options.accepted)", request))
    }

    private func failOver(_ names: [String]?) async {
        let request = LinkRequest.promote(Self.name, topics: names, isForced: true)
        differences(in: await ask("fail over \(names ?? [])", request))
    }

    /// Returns once these topics, or all, are promoted; if one has failed, they fail over.
    func promote(_ names: [String]? = nil, isForced: Bool) async {
        let began = now
        var cancellations = isForced ? 0 : client.generator.below(3) / 2
        while true {
            let chosen = topics.filter { names?.contains($0.topic.name) ?? true }
            let open = chosen.filter(\.mirror.isReadOnly)
            if !chosen.isEmpty, open.isEmpty { return }
            let mustForce = isForced || open.contains { failures[$0.topic.name] != nil }
            if !mustForce { await resume() }
            if !mustForce, open.first?.link.bytesPerSecond != nil, now > began + .seconds(3) {
                var options = LinkRequest.Options()
                options.bytesPerSecond = 0
                await ask("lift the rate", .alter(Self.name, options))
            }
            let uncommitted = open.filter { !$0.mirror.isCommitted }
            let isDraining = uncommitted.allSatisfy {
                if case .promoting = $0.mirror.state { true } else { false }
            }
            if !uncommitted.isEmpty, mustForce || !isDraining {
                released.formUnion(names ?? world.topics.map(\.name) + [LinkPlan.lateTopic])
                if mustForce { await failOver(names) } else { await beginPromotion(of: names) }
            } else if !uncommitted.isEmpty, cancellations > 0, client.generator.chance(1, in: 4) {
                cancellations -= 1
                await ask("cancel the promotion", .resume(Self.name, topics: names))
            }
            await pause()
        }
    }

    /// Makes this cluster's topics mirrors of those that were promoted from them.
    func rejoin(_ promoted: [PromotedTopic]) async {
        let topics = promoted.map {
            LinkRequest.PromotedTopic(
                name: $0.topic.name,
                topicID: "\($0.topic.id)",
                sourceTopicID: "\($0.sourceTopicID)",
                offsets: $0.result.partitions.map(\.offset.rawValue),
                promotedAt: $0.result.time.rawValue
            )
        }
        // Schemas that cannot be mirrored would hold every position back.
        let hasSchemas = promoted.contains(where: \.topic.holdsSchemas)
        await create(isReverse: true, excluded: hasSchemas ? nil : [SchemasTopic.name])
        while self.topics.count < topics.count {
            await ask("rejoin", .rejoin(Self.name, topics, mayMoveAside: true))
            await pause()
        }
    }
}

/// A topic of a link that is writable.
struct PromotedTopic: Sendable {
    let topic: MetadataImage.Topic
    let sourceTopicID: KafkaUUID
    let result: PromotionResult

    init?(_ known: MirroredTopic) {
        guard case .promoted(let result) = known.mirror.state else { return nil }
        (topic, sourceTopicID, self.result) = (known.topic, known.mirror.sourceTopicID, result)
    }

    var partitions: [(topicPartition: TopicPartition, promotion: MirrorChecker.Promotion)] {
        zip(topic.topicPartitions, result.partitions).map { topicPartition, partition in
            let aborted = result.aborted.filter { $0.partition == topicPartition.partition }
            let promotion = MirrorChecker.Promotion(
                offset: partition.offset.rawValue,
                sourceEnd: partition.sourceEnd.rawValue,
                aborted: Dictionary(aborted.map { ($0.producerID, $0.firstOffset.rawValue) }) {
                    $1
                },
                isForced: result.isForced
            )
            return (topicPartition, promotion)
        }
    }
}
