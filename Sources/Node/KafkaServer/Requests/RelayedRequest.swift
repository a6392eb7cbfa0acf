import Bytes
import NodeCore
import Platform

extension RequestRouter {
    /// Serves one request that has no connection here, as the console's and forwarded ones.
    ///
    /// - Returns: The response with its length; `nil` if a connection would get none.
    package func respond(to frame: ByteSlice, from client: ClientConnection) async -> ByteRope? {
        budget.add(frame.count)
        defer { budget.add(-frame.count) }
        let waiter = ResponseWaiter()
        let pending = PendingResponse(requestBytes: 0, arrived: 0, owner: waiter)
        Task(executorPreference: client.loop) { [self] in
            var reader = ByteReader(frame)
            if let api = try? reader.read(Int16.self), mustPassGate(api) {
                pending.isAdmitted = await admit(frame, from: client)
            }
            do {
                try begin(frame, from: client, pending)
            } catch {
                pending.end(.close("\(error)"))
            }
        }
        await waiter.done.wait()
        client.loop.execute { client.end() }
        guard case .response(let rope)? = pending.outcome else { return nil }
        return rope
    }
}

private final class ResponseWaiter: ResponseOwner {
    let done = Signal()

    func ended(_ response: PendingResponse) { done.fire() }
}
