import KafkaMessages
import KafkaProtocol
import KafkaServer
import Platform
import RecordAPIs
import Synchronization

/// Holds a FindCoordinator whose immediate response would lead its client into a hang.
package struct CoordinatorLookups: Sendable {
    private static let longestGap = Nanoseconds.seconds(10)
    /// A client that lacks its coordinator asks more often; after a longer pause, a new gap begins.
    private static let longestPause = Nanoseconds.seconds(2)
    private static let firstLookupDelay = Nanoseconds.milliseconds(500)
    /// The least time between two of librdkafka's searches for a coordinator that it cannot reach.
    private static let searchInterval = Nanoseconds.seconds(1)

    private final class History: ConnectionState {
        enum LastLookup {
            case none
            case found
            /// No lookup on the connection has found a running coordinator in this time.
            case missed(ClosedRange<MonotonicTime>)
        }

        let last = Mutex(LastLookup.none)
    }

    let nodes: RunningNodes
    let metrics: WorkaroundMetrics

    /// Returns once the response should be made; `coordinator` gives the node that it would name.
    package func hold(
        _ client: ClientConnection,
        isForGroup: Bool,
        coordinator: () throws(ConnectionEnd) -> NodeID?
    ) async throws(ConnectionEnd) {
        guard let library = ClientLibrary(of: client) else { return }
        let (history, clock) = (client.state(History.self), client.loop.clock)
        let last = history.last.withLock { $0 }
        if isForGroup { client.state(GroupUse.self).note() }
        if case .none = last, library == .librdkafka {
            if isForGroup {
                if client.isAtFirstAPI { await awaitMetadataElsewhere(client) }
            } else if nodes.oneHasStopped(within: Self.longestGap) {
                await awaitNextSearch(client)
            }
        }

        // librdkafka gives up after three refusals in 300 ms, and kafka-python's admin client after
        // one. kafka-python's producer loses a request for a coordinator that is down.
        var since = clock.monotonic
        if case .missed(let gap) = last, since - gap.upperBound < Self.longestPause {
            since = gap.lowerBound
        }
        var isFound = try coordinator().map(nodes.contains) ?? false
        let deadline = since + Self.longestGap
        if !isFound, mayHold(client, until: deadline) { metrics.heldLookups.increment() }
        while !isFound, mayHold(client, until: deadline) {
            await client.loop.sleep(for: RunningNodes.pollInterval)
            isFound = try coordinator().map(nodes.contains) ?? false
        }
        let outcome: History.LastLookup = isFound ? .found : .missed(since...clock.monotonic)
        history.last.withLock { $0 = outcome }
    }

    /// Gives a slower bootstrap node the time to respond to the client's first Metadata request.
    ///
    /// librdkafka begins a connection with Metadata unless it has asked elsewhere. The first
    /// response closes all bootstrap connections. A classic consumer that knows its coordinator by
    /// then has asked for its topics on one of them, and does not ask again for five minutes.
    private func awaitMetadataElsewhere(_ client: ClientConnection) async {
        let deadline = client.loop.clock.monotonic + Self.firstLookupDelay
        metrics.heldFirstLookups.increment()
        while mayHold(client, until: deadline) {
            await client.loop.sleep(for: RunningNodes.pollInterval)
        }
    }

    /// Delays a producer's connection to its transaction coordinator until it may search again.
    ///
    /// A producer that loses its last node while it sends offsets searches for the group's
    /// coordinator at once, with no node to ask. It searches again only when a connection opens or
    /// closes after the interval, and the one to its transaction coordinator is the last to open.
    private func awaitNextSearch(_ client: ClientConnection) async {
        metrics.heldTransactionLookups.increment()
        await client.loop.sleep(for: Self.searchInterval)
    }

    /// False as soon as the hold would delay another kind of request.
    private func mayHold(_ client: ClientConnection, until deadline: MonotonicTime) -> Bool {
        guard !client.hasEnded, client.loop.clock.monotonic < deadline else { return false }
        guard let waiting = client.waitingAPI else { return true }
        // Only one waiting request is visible, and a fetch or a produce may be behind it.
        return waiting == .findCoordinator && !client.carriesRecords
    }
}
