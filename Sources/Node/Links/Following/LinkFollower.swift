import ClusterMetadata
import ControlPlane
import KafkaClient
import KafkaProtocol
import KafkaWire
import NodeCore
import Platform

/// On the metadata leader: brings a source's topics, rules and positions to this cluster.
///
/// Every step is idempotent. A round applies nothing once its node knows that it is deposed.
actor LinkFollower: LoopActor {
    nonisolated let loop: EventLoop
    nonisolated let comparison: Comparison
    private let context: LinkContext
    private var connection: (link: ClusterLink, source: SourceCluster)?
    /// The callers waiting for ``exclusively(_:)``; `nil` while no caller holds it.
    private var queue: [Signal]?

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
        defer { release() }
        return try await body()
    }

    private func release() {
        guard let waiting = queue else {
            preconditionFailure("a lock is released that is not held")
        }
        queue = waiting.isEmpty ? nil : Array(waiting.dropFirst())
        waiting.first?.fire()
    }

    func follow(_ link: ClusterLink) async {
        let board = context.mirrors.local.board
        var found: [String]
        do {
            found = try await withSource(of: link) { source in
                try await self.exclusively { try await self.round(of: link, at: source) }
            }
            board.update(link.id) { $0.followedAt = loop.clock.wall }
        } catch {
            found = ["the source cannot be followed: \(message(of: error))"]
        }
        if let first = found.first, first != board[link.id].ofFollower.first {
            context.log.warning("a link has an issue", ["link": link.name, "problem": first])
        }
        board.update(link.id) { $0.ofFollower = found.abridged(to: 50) }
    }

    private func round(of link: ClusterLink, at source: SourceCluster) async throws -> [String] {
        let scope = try await ComparisonScope(.round, of: link, at: source, in: context)
        await context.rememberBrokers(of: link, at: source)
        let found = await comparison.follow(in: scope)
        context.mirrors.local.board.update(link.id) {
            $0.differences = found.replacing($0.differences ?? []).limited(to: 500)
        }
        return found.issues
    }
}
