import Bytes
import KafkaMessages
import NodeCore
import Platform

extension RequestRouter {
    /// Serves one request that has no connection here, and then ends `client`.
    ///
    /// - Returns: The response with its length; `nil` if a connection would get none.
    package func respond(to frame: ByteSlice, from client: ClientConnection) async -> ByteRope? {
        let outcome = await Task(executorPreference: client.loop) { [self] in
            defer { client.end() }
            return await serve(frame, from: client, usage: nil)
        }.value
        guard case .response(let rope) = outcome else { return nil }
        return rope
    }

    /// Call it on the client's loop.
    fileprivate func serve(
        _ frame: ByteSlice,
        from client: ClientConnection,
        usage: RequestUsage?
    ) async -> RequestOutcome {
        budget.add(frame.count)
        defer { budget.add(-frame.count) }
        let waiter = ResponseWaiter()
        let pending = PendingResponse(requestBytes: 0, arrived: 0, owner: waiter)
        pending.usage = usage
        var reader = ByteReader(frame)
        if let api = try? reader.read(Int16.self), mustPassGate(api) {
            pending.isAdmitted = await admit(frame, from: client)
        }
        do {
            if let usage {
                try usage.timing { try begin(frame, from: client, pending) }
            } else {
                try begin(frame, from: client, pending)
            }
        } catch {
            pending.end(.close("\(error)"))
        }
        await waiter.done.wait()
        return pending.outcome ?? .noResponse
    }
}

/// The broker's side of a connection from a client inside a node; confined to the client's loop.
///
/// It serves one request at a time, with the quotas and the back-pressure of a socket's connection.
package final class InternalSession {
    package let client: ClientConnection
    private let router: RequestRouter
    private var throttle: ConnectionThrottle?

    package init(_ client: ClientConnection, router: RequestRouter) {
        self.client = client
        self.router = router
    }

    /// A task serves the session's fetches until its connection ends.
    deinit { client.end() }

    /// Returns `nil`, with nothing done, if a quota still holds the request back after `quotaTimeout`.
    package func serve(_ frame: ByteSlice, quotaTimeout: Nanoseconds) async -> RequestOutcome? {
        var reader = ByteReader(frame)
        guard let api = try? reader.read(Int16.self) else { return .close("an empty request") }
        var usage: RequestUsage?
        if let quotas = router.quotas, quotas.isActive {
            let throttle = throttle ?? ConnectionThrottle(quotas, router: router, client: client)
            self.throttle = throttle
            let deadline = throttle.now + quotaTimeout
            do {
                try await throttle.wait(holding: frame.count) { throttle.now < deadline }
                guard !throttle.isThrottled else { return nil }
                usage = try await throttle.admit(frame, api) { true }
            } catch {
                return nil
            }
        }
        if api == APIKey.produce.rawValue { await router.budget.waitForCapacity() }
        guard !client.hasEnded else { return .close("the client has left") }
        return await router.serve(frame, from: client, usage: usage)
    }
}

private final class ResponseWaiter: ResponseOwner {
    let done = Signal()

    func ended(_ response: PendingResponse) { done.fire() }
}
