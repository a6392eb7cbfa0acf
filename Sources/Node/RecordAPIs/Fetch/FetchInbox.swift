import KafkaMessages
import KafkaServer
import NodeCore
import Platform
import Synchronization

/// Hands the fetches of one connection to the task that serves them.
///
/// The task lasts from the first fetch until the connection ends, so that its stack and its arrays
/// are allocated once.
final class FetchInbox: ConnectionState, @unchecked Sendable {
    // Unchecked: except for the signal and the session, it is confined to the connection's loop.

    struct Fetch {
        let request: FetchRequest
        let context: RequestContext
        let response: HandlerResponse<FetchRequest>
    }

    /// Wakes the task, whether it waits for a fetch or for records.
    let signal = Signal()
    /// The fetch session that the connection opened last; 0 before there is one.
    let session = Atomic<Int32>(0)
    private var waiting: Fetch?
    private var hasTask = false

    /// Queues a fetch for the task.
    ///
    /// - Returns: Whether the caller must start the task.
    func put(_ fetch: Fetch) -> Bool {
        fetch.context.client.loop.preconditionInEventLoop()
        precondition(waiting == nil, "fetch \(fetch.response.correlationID) overtakes another")
        waiting = fetch
        signal.fire()
        defer { hasTask = true }
        return !hasTask
    }

    /// Waits for the next fetch; `nil` once the connection has ended, and then the task must end.
    ///
    /// The connection's end must fire ``signal``.
    func next(from client: ClientConnection) async -> Fetch? {
        while waiting == nil {
            signal.reset()
            if client.hasEnded {
                hasTask = false
                return nil
            }
            await signal.wait()
        }
        return waiting.take()
    }
}
