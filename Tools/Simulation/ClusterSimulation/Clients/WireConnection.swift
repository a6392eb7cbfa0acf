import Bytes
import KafkaClient
import KafkaMessages
import KafkaProtocol
import Platform

/// A simulated client's connection to one node; responses arrive in the order of the requests.
///
/// Unlike `SocketConnection` it lets several tasks call at once, and negotiates no versions.
package final class WireConnection: @unchecked Sendable {
    // Unchecked: the simulation runs on one thread.
    /// The connection ended before the response arrived.
    struct Disconnected: Error {}

    private let socket: Socket
    private let loop: EventLoop
    private let clientID: String
    private var outbox = ByteRope()
    private var isWriting = false
    package private(set) var isClosed = false
    private var nextCorrelationID: Int32 = 1
    private var waiting: [(id: Int32, response: UnsafeContinuation<ByteSlice?, Never>)] = []
    private var input: [UInt8] = []
    /// Reports a response that matches no request, which is a violation.
    let complain: (String) -> Void

    private init(
        _ socket: Socket,
        _ loop: EventLoop,
        _ clientID: String,
        _ complain: @escaping (String) -> Void
    ) {
        self.socket = socket
        self.loop = loop
        self.clientID = clientID
        self.complain = complain
    }

    package static func connect(
        _ address: SocketAddress,
        on loop: EventLoop,
        clientID: String = "simulated",
        complain: @escaping (String) -> Void = { preconditionFailure($0) }
    ) async throws -> WireConnection {
        let connection = WireConnection(
            try await loop.connect(address),
            loop,
            clientID,
            complain
        )
        Task(executorPreference: loop) { await connection.readResponses() }
        return connection
    }

    /// Sends the request and waits for its response; a timeout closes the connection.
    package func call<Request: KafkaRequest>(
        _ request: Request,
        version: Int16,
        within nanoseconds: Int64? = nil
    ) async throws -> Request.Response {
        let timer = nanoseconds.map { loop.schedule(after: $0) { [weak self] in self?.close() } }
        defer { timer?.cancel() }
        let frame = await withUnsafeContinuation {
            (continuation: UnsafeContinuation<ByteSlice?, Never>) in
            guard let id = try? send(request, version: version) else {
                continuation.resume(returning: nil)
                return
            }
            waiting.append((id, continuation))
        }
        guard let frame else { throw Disconnected() }
        // `takeFrames` has matched the correlation id.
        let id: Int32 = frame.loadBigEndian(at: 0)
        return try Request.response(in: frame, version: version, correlationID: id)
    }

    package func close() {
        guard !isClosed else { return }
        isClosed = true
        socket.close()
        let all = waiting
        waiting = []
        for waiter in all { waiter.response.resume(returning: nil) }
    }

    /// Queues the request and returns its correlation id; enough for a produce with `acks=0`.
    package func send<Request: KafkaRequest>(_ request: Request, version: Int16) throws -> Int32 {
        guard !isClosed else { throw Disconnected() }
        let id = nextCorrelationID
        nextCorrelationID += 1
        var body = ByteWriter()
        try request.write(to: &body, version: version, correlationID: id, clientID: clientID)
        // Each piece of a rope is a network event, so the division into pieces is part of a trace.
        let bytes = body.finishContiguous()
        var frame = ByteWriter()
        frame.write(Int32(bytes.count))
        frame.write(bytes)
        outbox.append(frame.finish())
        if !isWriting {
            isWriting = true
            Task(executorPreference: loop) { await self.writeOutbox() }
        }
        return id
    }

    private func writeOutbox() async {
        while !outbox.isEmpty, !isClosed {
            let rope = outbox
            outbox = ByteRope()
            do {
                try await socket.write(rope)
            } catch {
                close()
            }
        }
        isWriting = false
    }

    private func readResponses() async {
        let storage = ByteStorage(capacity: 64 << 10)
        let buffer = UnsafeMutableRawBufferPointer(start: storage.start, count: storage.capacity)
        while !isClosed {
            guard let count = try? await socket.read(into: buffer), count > 0 else {
                close()
                return
            }
            input += UnsafeRawBufferPointer(rebasing: UnsafeRawBufferPointer(buffer)[..<count])
            takeFrames()
        }
    }

    private func takeFrames() {
        var start = 0
        while input.count - start >= 4 {
            let length = input[start..<start + 4].reduce(0) { $0 << 8 | Int($1) }
            guard input.count - start >= 4 + length else { break }
            let frame = ByteSlice(Array(input[start + 4..<start + 4 + length]))
            start += 4 + length
            let id: Int32 = frame.loadBigEndian(at: 0)
            guard let first = waiting.first, first.id == id else {
                if !isClosed { complain("response \(id) matches no request") }
                return close()
            }
            waiting.removeFirst()
            first.response.resume(returning: frame)
        }
        input.removeFirst(start)
    }
}
