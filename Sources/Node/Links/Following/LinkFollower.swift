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

    nonisolated let loop: EventLoop
    nonisolated let comparison: Comparison
    private let context: LinkContext
    private var connection: (link: ClusterLink, source: SourceCluster)?
    /// Those who wait for ``exclusively(_:)``; `nil` while nobody is in it.
    private var queue: [Signal]?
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

    /// A round must not overlap a cut-over's last step, whose readings it could replace with older ones.
    func exclusively<Value: Sendable>(
        _ body: @Sendable () async throws -> Value
    ) async rethrows -> Value {
        if queue == nil {
            queue = []
        } else {
            let turn = Signal()
            queue?.append(turn)
            await turn.wait()
        }
        defer { if queue?.isEmpty == false { queue?.removeFirst().fire() } else { queue = nil } }
        return try await body()
    }

    func follow(_ link: ClusterLink) async {
        let board = context.mirrors.local.board
        var found: [String]
        do {
            found = try await withSource(of: link) { source in
                try await self.exclusively { try await self.round(of: link, at: source) }
            }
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
        let scope = try await ComparisonScope(.round, of: link, at: source, in: context)
        await context.rememberBrokers(of: link, at: source)
        let found = await comparison.follow(in: scope)
        context.mirrors.local.board.update(link.id) {
            $0.differences = found.differences.limited(to: 500)
        }
        let problems = found.problems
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
