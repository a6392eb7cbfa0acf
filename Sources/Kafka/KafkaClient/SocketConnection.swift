import Bytes
import KafkaMessages
import Platform

/// A network connection to one broker, confined to the event loop it was made on.
///
/// Use either ``call(_:versions:timeout:)``, one at a time, or ``write(_:)`` and ``receive()`` with
/// many requests in flight.
package final class SocketConnection: BrokerConnection {
    /// The response size limit until the peer has proven to be a broker.
    private static let handshakeResponseBytes = 1 << 20

    package let address: SocketAddress
    package let settings: ClientSettings
    private let loop: EventLoop
    private var socket: Socket
    private var reader: ResponseReader
    package private(set) var versions: [Int16: ClosedRange<Int16>] = [:]
    private var lastCorrelationID: Int32 = 0
    private var state = State.open
    private var deadline: MonotonicTime?
    private var timer: LoopTimer?
    /// When the SASL session nears its end, after which the broker closes the connection.
    private var renewal = MonotonicTime.max

    private enum State { case open, closed, timedOut }

    private init(
        _ socket: Socket,
        _ address: SocketAddress,
        _ settings: ClientSettings,
        on loop: EventLoop,
        bufferBytes: Int
    ) {
        self.socket = socket
        self.address = address
        self.settings = settings
        self.loop = loop
        reader = ResponseReader(capacity: bufferBytes, limit: Self.handshakeResponseBytes)
    }

    package var isOpen: Bool { state == .open }

    package var isReusable: Bool { isOpen && loop.clock.monotonic < renewal }

    // MARK: Opening and closing

    /// Connects, secures the connection, asks which versions the broker speaks, and logs in.
    package static func connect(
        to address: SocketAddress,
        _ settings: ClientSettings,
        on loop: EventLoop,
        bufferBytes: Int = 64 << 10
    ) async throws(ClientError) -> SocketConnection {
        let socket = try await open(address, within: settings.connectTimeout, on: loop).get()
        let connection = SocketConnection(
            socket,
            address,
            settings,
            on: loop,
            bufferBytes: bufferBytes
        )
        do {
            try await connection.handshake()
        } catch {
            connection.close()
            throw error
        }
        return connection
    }

    /// Gives up on a host, or a name server, that does not respond.
    private static func open(
        _ address: SocketAddress,
        within timeout: Nanoseconds,
        on loop: EventLoop
    ) async -> Result<Socket, ClientError> {
        await withUnsafeContinuation { continuation in
            // The timer and the task both run on the loop.
            let timer = loop.schedule(in: timeout) {
                continuation.resume(returning: .failure(.unreachable(address, reason: "timed out")))
            }
            _ = Task(executorPreference: loop) {
                let result: Result<Socket, ClientError>
                do throws(NetworkError) {
                    result = .success(try await loop.connect(address))
                } catch {
                    let reason = if case .refused(_, let text) = error { text } else { "\(error)" }
                    result = .failure(.unreachable(address, reason: reason))
                }
                let hasTimedOut = timer.body == nil
                timer.cancel()
                guard hasTimedOut else { return continuation.resume(returning: result) }
                if case .success(let socket) = result { socket.close() }
            }
        }
    }

    private func handshake() async throws(ClientError) {
        let timeout = settings.connectTimeout
        if let tls = settings.tls {
            setTimeout(timeout)
            do {
                socket = try await tls.secure(socket, to: address)
            } catch {
                throw state == .timedOut ? .tls(address, reason: "the handshake timed out") : error
            }
        }
        versions = try await askVersions(timeout: timeout)
        if let login = settings.sasl {
            let start = loop.clock.monotonic
            let lifetime = try await SaslClient(connection: self, timeout: timeout).logIn(login)
            if (1...Int64(Int32.max)).contains(lifetime.rawValue) {
                renewal = start + lifetime.inNanoseconds / 4 * 3
            }
        }
        reader.limit = settings.maxResponseBytes
        try await settings.check?.admit(self, timeout: timeout)
    }

    package func close() { close(as: .closed) }

    private func close(as reason: State) {
        guard isOpen else { return }
        state = reason
        timer.take()?.cancel()
        socket.close()
    }

    /// Why a connection that has ended gives no response.
    package func closedError(_ request: APIKey? = nil) -> ClientError {
        state == .timedOut
            ? .timedOut(address, request: request) : .disconnected(address, request: request)
    }

    /// Closes the connection after that time, unless this is called again before; `nil` for never.
    package func setTimeout(_ nanoseconds: Nanoseconds?) {
        deadline = nanoseconds.map { loop.clock.monotonic + $0 }
        // One timer serves many requests: it looks at the newest deadline when it fires.
        guard isOpen, let deadline, let nanoseconds, deadline.rawValue < timer?.deadline ?? .max
        else {
            return
        }
        timer?.cancel()
        timer = loop.schedule(in: nanoseconds) { [self] in
            timer = nil
            guard let deadline = self.deadline else { return }
            let left = deadline - loop.clock.monotonic
            if left > 0 { setTimeout(left) } else { close(as: .timedOut) }
        }
    }

    // MARK: One request at a time

    package func exchange(
        _ frame: ByteRope,
        of api: APIKey,
        timeout: Nanoseconds
    ) async throws(ClientError) -> ByteSlice {
        setTimeout(timeout)
        defer { setTimeout(nil) }
        do throws(ClientError) {
            try await write(frame)
            guard let response = try await receive() else { throw closedError() }
            return response
        } catch {
            close()
            throw error.isNetworkFailure ? closedError(api) : error
        }
    }

    // MARK: Many in flight

    package func nextCorrelationID() -> Int32 {
        lastCorrelationID &+= 1
        return lastCorrelationID
    }

    package func write(_ rope: ByteRope) async throws(ClientError) {
        do {
            try await socket.write(rope)
        } catch {
            throw failure(error)
        }
    }

    /// The next response, or `nil` when the connection has ended.
    package func receive() async throws(ClientError) -> ByteSlice? {
        do {
            while true {
                if let frame = try reader.next() { return frame }
                guard try await reader.receive(from: socket) else { return nil }
            }
        } catch {
            switch error {
            case .foreign(let other): throw .wrongProtocol(address, other)
            case .network(let error): throw failure(error)
            case .length(let length, let limit):
                throw .malformedResponse(
                    "\(address) announces a response of \(length) bytes; the limit is \(limit)"
                )
            }
        }
    }

    /// Under TLS 1.3 a refusal of the client's certificate arrives only after the handshake.
    private func failure(_ error: NetworkError) -> ClientError {
        guard settings.tls != nil, case .refused(_, let reason) = error else {
            return closedError()
        }
        return .tls(address, reason: reason)
    }
}
