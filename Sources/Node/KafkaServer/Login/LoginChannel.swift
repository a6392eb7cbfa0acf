import Bytes
import KafkaMessages
import KafkaProtocol
import Platform
import Synchronization

/// Bounds the memory of large frames from all clients that are authenticating.
///
/// It is separate from the ``MemoryBudget``, so that unauthenticated clients cannot delay
/// authenticated ones.
final class LoginMemory: Sendable {
    static let limit = 32 << 20

    private let held = Atomic(0)

    var bytes: Int { held.load(ordering: .relaxed) }

    func reserve(_ bytes: Int) -> Bool {
        guard held.add(bytes, ordering: .relaxed).newValue > Self.limit else { return true }
        release(bytes)
        return false
    }

    func release(_ bytes: Int) {
        let left = held.subtract(bytes, ordering: .relaxed).newValue
        precondition(left >= 0, "logins release \(-left) bytes more than they reserved")
    }
}

/// Why a login ends its connection.
enum LoginError: Error {
    /// The socket is closed, by either side.
    case closed
    /// Authentication failed; the error response is sent and the audit log is written.
    case failed
    /// Like `failed`, for a client that is to retry, or whose bare tokens have no way to carry an
    /// error.
    case failedWithoutResponse
    /// The client sent invalid input; the reason goes to the broker's log.
    case refused(String, RequestSummary? = nil)
}

/// The frames of one login, read and written one at a time.
///
/// It reads no byte beyond the current frame, and allocates only as bytes arrive.
final class LoginChannel {
    /// Frames up to this length are not counted, so ordinary logins work while ``LoginMemory`` is full.
    private static let uncountedBytes = 2 << 10
    /// Tagged fields are the only lists in the requests of a login.
    private static let maxElements = 16
    private static let closeDelay = Nanoseconds.seconds(2)

    let socket: Socket
    private let frames: FrameReader
    private let traffic: TrafficMetrics
    private let memory: LoginMemory
    /// Held until the login ends, as an exchange may keep parts of a frame.
    private var reserved = 0

    init(_ socket: Socket, frames: FrameReader, traffic: TrafficMetrics, memory: LoginMemory) {
        self.socket = socket
        self.frames = frames
        self.traffic = traffic
        self.memory = memory
    }

    deinit { memory.release(reserved) }

    // MARK: Reading

    /// The next frame, which has at least an API key, a version and a correlation id.
    func readRequest(limit: Int) async throws(LoginError) -> ByteSlice {
        let prefix = try await read(4)
        let length: Int
        do {
            length = try FrameLength.check(prefix, limit: limit)
        } catch .tooLong(let length, _) {
            throw Self.tooLong(Int(length), limit: limit)
        } catch .tls {
            throw .refused(
                "a TLS handshake reached a SASL listener where a request was expected;"
                    + " check the client's security.protocol"
            )
        } catch {
            throw .refused("\(error)")
        }
        return try await read(length)
    }

    /// The next frame after SaslHandshake 0, which holds a token and no header.
    func readBareToken(limit: Int) async throws(LoginError) -> [UInt8] {
        let length = Int(try await read(4).loadBigEndian(at: 0) as UInt32)
        guard length <= limit else { throw Self.tooLong(length, limit: limit) }
        return try await read(length).array
    }

    /// After an error response, waits until the client closes or sends more, or a delay passes.
    ///
    /// kafka-python discards a response that it reads together with the end of the connection.
    func waitForClient(on loop: EventLoop) async {
        let timer = loop.schedule(in: Self.closeDelay) { [socket] in socket.close() }
        _ = try? await read(1)
        timer.cancel()
    }

    static func tooLong(_ length: Int, limit: Int) -> LoginError {
        .refused("a frame of \(length) bytes during authentication; the limit is \(limit)")
    }

    private func read(_ count: Int) async throws(LoginError) -> ByteSlice {
        guard count > 0 else { return ByteSlice() }
        var storage = ByteStorage(capacity: min(count, Self.uncountedBytes))
        var filled = 0
        while filled < count {
            if filled == storage.capacity {
                storage = try grow(storage, to: min(count, 2 * filled))
            }
            let free = UnsafeMutableRawBufferPointer(
                start: storage.start + filled,
                count: storage.capacity - filled
            )
            guard let arrived = try? await frames.read(into: free, from: socket), arrived > 0 else {
                throw .closed
            }
            traffic.received.increment(by: arrived)
            filled += arrived
        }
        return storage.slice(0..<count)
    }

    private func grow(_ storage: ByteStorage, to capacity: Int) throws(LoginError) -> ByteStorage {
        guard memory.reserve(capacity - storage.capacity) else {
            throw .refused("too many clients are sending large frames before authentication")
        }
        reserved += capacity - storage.capacity
        let larger = ByteStorage(capacity: capacity)
        larger.start.copyMemory(from: storage.start, byteCount: storage.capacity)
        return larger
    }

    // MARK: Requests

    /// The API, version and client id of a frame from ``readRequest(limit:)``.
    static func origin(of frame: ByteSlice) -> RequestSummary {
        var reader = ByteReader(frame)
        return RequestSummary(
            apiKey: frame.loadBigEndian(at: 0),
            version: frame.loadBigEndian(at: 2),
            clientID: (try? RequestHeader(from: &reader, version: 1))?.clientId ?? ""
        )
    }

    static func decode<R: KafkaRequest>(
        _ frame: ByteSlice,
        versions: ClosedRange<Int16>
    ) throws(LoginError) -> (request: R, header: RequestHeader) {
        let version: Int16 = frame.loadBigEndian(at: 2)
        guard versions.contains(version) else {
            throw .refused(
                "\(RequestError.unsupportedVersion(served: versions))",
                origin(of: frame)
            )
        }
        var reader = ByteReader(frame)
        reader.elementsLeft = maxElements
        do {
            let headerVersion = R.apiKey.requestHeaderVersion(for: version)
            let header = try RequestHeader(from: &reader, version: headerVersion)
            return (try R(from: &reader, version: version), header)
        } catch {
            // The decoder's error could quote bytes of a password.
            throw .refused("a malformed request during authentication", origin(of: frame))
        }
    }

    // MARK: Writing

    func write(_ response: some KafkaMessage, to request: RequestHeader) async throws(LoginError) {
        let version = request.requestApiVersion
        let api = APIKey(rawValue: request.requestApiKey)
        try await write(
            ResponseFrame.encode(
                response,
                version: version,
                headerVersion: api?.responseHeaderVersion(for: version) ?? 0,
                correlationID: request.correlationId
            ) { traffic.errors.count($0, api: request.requestApiKey) }
        )
    }

    func writeBareToken(_ token: [UInt8]) async throws(LoginError) {
        let length = withUnsafeBytes(of: UInt32(token.count).bigEndian) { Array($0) }
        try await write(.response(ByteRope(ByteSlice(length + token))))
    }

    func write(_ outcome: RequestOutcome) async throws(LoginError) {
        switch outcome {
        case .noResponse: return
        case .close(let reason): throw .refused(reason)
        case .response(let rope):
            guard (try? await socket.write(rope)) != nil else { throw .closed }
            traffic.sent.increment(by: rope.count)
        }
    }
}
