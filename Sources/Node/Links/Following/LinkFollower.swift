import ClusterMetadata
import ControlPlane
import KafkaClient
import KafkaProtocol
import KafkaWire
import NodeCore
import Platform

/// On the metadata leader: brings a source's topics, rules and positions to this cluster.
///
/// All that it does may be done twice, also by a leader that is deposed and does not know yet.
actor LinkFollower: LoopActor {
    typealias Positions = [(group: SourceCluster.Group, positions: [GroupPosition])]

    /// Per request, and per round of the topics that exist already.
    static let configBatch = 200

    nonisolated let loop: EventLoop
    nonisolated let comparison: Comparison
    private let context: LinkContext
    private var connection: (link: ClusterLink, source: SourceCluster)?
    /// Where the next round goes on with the configurations.
    private var configCursor = 0
    /// As last seen on the source, sorted by group.
    private(set) var positions: Positions = []

    init(_ context: LinkContext) {
        self.context = context
        loop = context.loop
        comparison = Comparison(context)
    }

    // MARK: The connection

    func withSource<Value: Sendable>(
        of link: ClusterLink,
        _ body: @Sendable (SourceCluster) async throws -> Value
    ) async throws -> Value {
        let source = try await source(of: link)
        // If it was replaced meanwhile, a request of `body` has returned its connection since.
        defer { if connection?.source.client !== source.client { source.client.close() } }
        do {
            return try await body(source)
        } catch {
            disconnect()
            throw error
        }
    }

    private func source(of link: ClusterLink) async throws(LinkError) -> SourceCluster {
        if let connection, connection.link == link { return connection.source }
        let source = SourceCluster(client: try await context.connector.client(for: link, on: loop))
        disconnect()
        connection = (link, source)
        return source
    }

    /// The next request reads the credentials again.
    func disconnect() {
        connection?.source.client.close()
        connection = nil
    }

    // MARK: A round

    func follow(_ link: ClusterLink) async {
        let board = context.mirrors.local.board
        var found: [String]
        do {
            found = try await withSource(of: link) { try await self.round(of: link, at: $0) }
            board.update(link.id) { $0.followedAt = loop.clock.wallMilliseconds }
        } catch {
            found = ["the source cannot be followed: \(message(of: error))"]
        }
        if let first = found.first, first != board[link.id].ofFollower.first {
            context.log.warning("a link has a problem", ["link": link.name, "problem": first])
        }
        board.update(link.id) { $0.ofFollower = found.abridged(to: 50) }
    }

    private func round(of link: ClusterLink, at source: SourceCluster) async throws -> [String] {
        var problems = try await followTopics(of: link, at: source)
        problems += await RuleFollower(context: context, link: link, source: source).follow()
            .problems
        let scope = try await ComparisonScope(.round, of: link, at: source, in: context)
        problems += await comparison.follow(in: scope).filter {
            $0.stops && $0.resolution != .waiting
        }
        .map(\.sentence)
        let topics = context.image.topics(of: link).filter(\.isFetched)
        guard !topics.isEmpty else { return problems }
        let read = try await readPositions(of: link, at: source)
        let imported = await importPositions(read.groups, of: topics)
        return problems + read.problems + imported.problems
            + imported.leftAlone.map {
                "group \($0.quotedInput) has had members here, so it does not follow its later"
                    + " positions on the source; delete it here, or exclude it from the link"
            }
    }

    private func followTopics(
        of link: ClusterLink,
        at source: SourceCluster
    ) async throws -> [String] {
        let listed = try await source.topics().topics
        let plan = context.topicRules(of: link).plan(for: listed)
        var problems = plan.conflicts.map {
            "topic \($0) is not mirrored, as another of that name exists here; exclude it from the"
                + " link, or delete it here"
        }
        problems += plan.missing.map {
            "the source does not list topic \($0); fail it over, or delete it here"
        }
        for (topic, reason) in plan.failures { try await context.fail(topic, because: reason) }
        for batch in plan.new.batches(of: Self.configBatch) {
            problems += try await add(batch, to: link, from: source)
        }
        if !plan.growths.isEmpty {
            CoverageMark.mirrorGrown.hit()
            let outcomes = try await context.outcomes(of: .link(.addPartitions(plan.growths)))
            problems += Self.refusals(
                outcomes,
                plan.growths.map { "topic \($0.topic) cannot grow" }
            )
        }
        if configCursor >= plan.followed.count { configCursor = 0 }
        let due = Array(plan.followed[configCursor...].prefix(Self.configBatch))
        configCursor += due.count
        return problems + (try await followConfigs(of: due, link: link, at: source))
    }

    /// `replacing` is a rejoining topic that the only new one takes the place of.
    func add(
        _ topics: [SourceTopic],
        to link: ClusterLink,
        from source: SourceCluster,
        replacing: KafkaUUID? = nil
    ) async throws -> [String] {
        var (mirrors, problems): ([LinkCommand.NewMirror], [String]) = ([], [])
        func subject(_ name: String) -> String { "topic \(name.quotedInput) is not mirrored" }
        for (topic, configs) in zip(topics, try await source.configs(of: topics.map(\.name))) {
            let id = await context.cluster.metadata.newTopicID()
            do {
                var mirror = try context.topicRules(of: link)
                    .mirror(of: topic, configs: try configs.get(), id: id)
                mirror.replacing = replacing
                mirrors.append(mirror)
            } catch {
                problems.append("\(subject(topic.name)): \(message(of: error))")
            }
        }
        guard !mirrors.isEmpty else { return problems }
        await context.cluster.metadata.waitForFellowNodes()
        let outcomes = try await context.outcomes(of: .link(.addTopics(linkID: link.id, mirrors)))
        return problems + Self.refusals(outcomes, mirrors.map { subject($0.topic.name) })
    }

    func followConfigs(
        of names: [String],
        link: ClusterLink,
        at source: SourceCluster
    ) async throws(ClientError) -> [String] {
        var problems: [String] = []
        for batch in names.batches(of: Self.configBatch) {
            for (name, configs) in zip(batch, try await source.configs(of: batch)) {
                guard let topic = context.image.topic(name), topic.isReadOnly else { continue }
                do {
                    let changes = context.topicRules(of: link)
                        .changes(toFollow: try configs.get(), from: topic.configs).values
                        .map { MetadataCommand.ConfigAlteration($0.key, .set($0.value)) }
                    guard !changes.isEmpty else { continue }
                    try await context.write(
                        .alterTopicConfigs(topic: name, changes, validateOnly: false)
                    )
                } catch {
                    problems.append(
                        "the configuration of topic \(name) does not follow: \(message(of: error))"
                    )
                }
            }
        }
        return problems
    }

    private static func refusals(
        _ outcomes: [MetadataAnswer.Outcome],
        _ subjects: [String]
    ) -> [String] {
        zip(outcomes, subjects).filter { $0.0.code != .none }.map {
            "\($1): \($0.message ?? $0.code.name)"
        }
    }

    // MARK: Positions

    /// `problems` say why some could not be read; see ``SourceCluster/positions(of:stable:)``.
    func readPositions(
        of link: ClusterLink,
        at source: SourceCluster,
        stable: Set<String> = []
    ) async throws(ClientError) -> (groups: Positions, problems: [String]) {
        guard !link.groups.include.isEmpty else { return ([], []) }
        // A broker lists no group whose coordinator is being elected, so the known ones are asked too.
        let known = Dictionary(positions.map { ($0.group.id, $0) }) { first, _ in first }
        var byID = known.mapValues(\.group)
        for group in try await source.groups() { byID[group.id] = group }
        let groups = byID.values.filter { link.groups.matches($0.id) }.sorted { $0.id < $1.id }
        let results = try await source.positions(of: groups, stable: stable)
        var problems: [String] = []
        positions = zip(groups, results).compactMap { group, result in
            switch result {
            case .success(let found): return found.isEmpty ? nil : (group, found)
            case .failure(let error):
                problems.append(message(of: error))
                return known[group.id]
            }
        }
        return (positions, problems)
    }

    /// `leftAlone` are the groups that are behind, but have consumed here.
    func importPositions(
        _ read: Positions,
        of topics: [MirroredTopic]
    ) async -> (problems: [String], leftAlone: [String]) {
        guard let link = topics.first?.link, !read.isEmpty else { return ([], []) }
        let reports = await context.mirrors.ask(.status, of: link).partitions
        let rules = PositionRules(topics: topics, reports: reports)
        let imports = read.filter { link.groups.matches($0.group.id) }.map {
            GroupImport(
                group: $0.group.id,
                isShareGroup: $0.group.isShareGroup,
                offsets: rules.imports(of: $0.positions)
            )
        }
        let refused = await context.positions.commit(imports.filter { !$0.offsets.isEmpty })
        var problems = refused.filter { $0.code != .nonEmptyGroup }.map {
            "the positions of group \($0.group.quotedInput) are not copied yet: \($0.code.name)"
        }
        // While a topic is only mirrored, the next round is soon enough.
        if topics.contains(where: {
            $0.mirror.state != .mirroring && $0.partitions.contains { reports[$0] == nil }
        }) {
            problems.append("the positions in partitions without a leader are not copied yet")
        }
        return (problems, refused.filter { $0.code == .nonEmptyGroup }.map(\.group))
    }
}
