import KafkaMessages
import KafkaProtocol
import KafkaServer
import Platform
import Synchronization

/// Holds a FindCoordinator whose immediate response would lead its client into a hang.
///
/// A hold ends when a request of another API waits behind it, so it delays no fetch or produce.
package struct CoordinatorLookups: Sendable {
    private static let longestGap = Int64.seconds(10)
    private static let firstLookupDelay = Int64.milliseconds(500)

    private final class History: ConnectionState {
        enum LastLookup {
            case none
            case found
            /// No lookup on the connection has found a running coordinator since then.
            case missed(since: MonotonicTime)
        }

        let last = Mutex(LastLookup.none)
    }

    let nodes: RunningNodes
    let metrics: WorkaroundMetrics

    /// Returns once the response should be made; `coordinator` gives the node that it would name.
    package func hold(_ client: ClientConnection, for coordinator: () -> NodeID?) async {
        guard let library = ClientLibrary(of: client) else { return }
        let history = client.state(History.self)
        let last = history.last.withLock { $0 }
        if case .none = last, library == .librdkafka, client.isAtFirstAPI {
            await awaitMetadataElsewhere(client)
        }

        // librdkafka gives up after three refusals in 300 ms, and kafka-python's admin client after
        // one. Its producer loses a request for a coordinator that it cannot connect to.
        func isFound() -> Bool { coordinator().map(nodes.contains) ?? false }
        var since = client.loop.clock.monotonic
        if case .missed(let earlier) = last { since = earlier }
        if await wait(client, until: since + Self.longestGap, or: isFound) {
            metrics.heldLookups.increment()
        }
        let outcome: History.LastLookup = isFound() ? .found : .missed(since: since)
        history.last.withLock { $0 = outcome }
    }

    /// Gives a slower bootstrap node the time to respond to the client's first Metadata request.
    ///
    /// librdkafka begins a connection with Metadata unless it has asked elsewhere. The first
    /// response closes all bootstrap connections. A classic consumer that knows its coordinator by
    /// then has asked for its topics on one of them, and does not ask again for five minutes.
    private func awaitMetadataElsewhere(_ client: ClientConnection) async {
        let deadline = client.loop.clock.monotonic + Self.firstLookupDelay
        if await wait(client, until: deadline, or: { false }) {
            metrics.heldFirstLookups.increment()
        }
    }

    /// Returns whether it has waited at all.
    private func wait(
        _ client: ClientConnection,
        until deadline: MonotonicTime,
        or isOver: () -> Bool
    ) async -> Bool {
        var hasWaited = false
        while !isOver(), !client.hasEnded, client.loop.clock.monotonic < deadline,
            client.waitingAPI ?? .findCoordinator == .findCoordinator
        {
            hasWaited = true
            await client.loop.sleep(nanoseconds: RunningNodes.pollInterval)
        }
        return hasWaited
    }
}
