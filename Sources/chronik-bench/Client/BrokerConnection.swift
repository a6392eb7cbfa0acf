import Bytes
import KafkaMessages
import KafkaProtocol
import Platform

/// A client's connection to one broker, confined to the event loop it was made on.
final class BrokerConnection {
    static let clientID = "chronik-bench"
    /// Longer than the 30 s that requests give the broker, so that its own timeout comes first.
    static let requestTimeout = Int64.seconds(35)
    private static let connectTimeout = Int64.seconds(10)

    let address: SocketAddress
    let socket: Socket
    private var reader: FrameReader
    private var versions: [Int16: ClosedRange<Int16>] = [:]
    private var lastCorrelationID: Int32 = 0
    private(set) var isOpen = true
    private let loop: EventLoop
    private var deadline: Int64?
    private var timer: LoopTimer?

    private init(_ socket: Socket, _ address: SocketAddress, on loop: EventLoop, bufferBytes: Int) {
        self.loop = loop
        self.socket = socket
        self.address = address
        reader = FrameReader(capacity: bufferBytes)
    }

    /// Connects and asks which versions the broker speaks.
    static func connect(
        to address: SocketAddress,
        on loop: EventLoop,
        bufferBytes: Int = 64 << 10
    ) async throws(BenchError) -> BrokerConnection {
        let socket = try await open(address, on: loop).get()
        let connection = BrokerConnection(socket, address, on: loop, bufferBytes: bufferBytes)
        do {
            let request = ApiVersionsRequest()
            let answer = try await connection.call(request, version: 0, timeout: connectTimeout)
            try check(answer.errorCode, "ApiVersions")
            for api in answer.apiKeys where api.minVersion <= api.maxVersion {
                connection.versions[api.apiKey] = api.minVersion...api.maxVersion
            }
        } catch {
            connection.close()
            throw error
        }
        return connection
    }

    /// Gives up on a host that does not respond long before the kernel would.
    private static func open(
        _ address: SocketAddress,
        on loop: EventLoop
    ) async -> Result<Socket, BenchError> {
        await withUnsafeContinuation { continuation in
            // The timer and the task both run on the loop.
            let timer = loop.schedule(after: connectTimeout) {
                let error = BenchError.network("cannot connect to \(address): timed out")
                continuation.resume(returning: .failure(error))
            }
            _ = Task(executorPreference: loop) {
                let result: Result<Socket, BenchError>
                do throws(NetworkError) {
                    result = .success(try await loop.connect(address))
                } catch {
                    result = .failure(.network("cannot connect to \(address): \(describe(error))"))
                }
                let hasTimedOut = timer.body == nil
                timer.cancel()
                guard hasTimedOut else { return continuation.resume(returning: result) }
                if case .success(let socket) = result { socket.close() }
            }
        }
    }

    private static func describe(_ error: NetworkError) -> String {
        if case .refused(_, let reason) = error { reason } else { "\(error)" }
    }

    /// The highest version both sides speak, at most `limit`.
    func version<Request: KafkaRequest>(
        of request: Request.Type,
        limit: Int16 = .max
    ) throws(BenchError) -> Int16 {
        let ours = Request.validVersions
        guard let theirs = versions[Request.apiKey.rawValue] else {
            throw .broker("\(address) does not speak \(Request.name)")
        }
        let highest = min(ours.upperBound, theirs.upperBound, limit)
        guard highest >= max(ours.lowerBound, theirs.lowerBound) else {
            throw .broker("\(address) speaks \(Request.name) in versions \(theirs) only")
        }
        return highest
    }

    func close() {
        guard isOpen else { return }
        isOpen = false
        timer.take()?.cancel()
        socket.close()
    }

    var closedError: BenchError { .network("the connection to \(address) is closed") }

    func nextCorrelationID() -> Int32 {
        lastCorrelationID &+= 1
        return lastCorrelationID
    }

    /// Closes the connection after that time, unless this is called again before; `nil` for never.
    func setTimeout(_ nanoseconds: Int64?) {
        deadline = nanoseconds.map { loop.clock.monotonicNanoseconds + $0 }
        // One timer serves many requests: it looks at the newest deadline when it fires.
        guard isOpen, let deadline, let nanoseconds, deadline < timer?.deadline ?? .max else {
            return
        }
        timer?.cancel()
        timer = loop.schedule(after: nanoseconds) { [self] in
            timer = nil
            guard let deadline = self.deadline else { return }
            let left = deadline - loop.clock.monotonicNanoseconds
            if left > 0 { setTimeout(left) } else { close() }
        }
    }

    // MARK: One question, one answer

    func call<Request: KafkaRequest>(
        _ request: Request,
        limit: Int16 = .max,
        timeout: Int64 = requestTimeout
    ) async throws(BenchError) -> Request.Response {
        let version = try version(of: Request.self, limit: limit)
        return try await call(request, version: version, timeout: timeout)
    }

    func call<Request: KafkaRequest>(
        _ request: Request,
        version: Int16,
        timeout: Int64 = requestTimeout
    ) async throws(BenchError) -> Request.Response {
        setTimeout(timeout)
        defer { setTimeout(nil) }
        let id = nextCorrelationID()
        let bytes: ByteSlice
        do {
            bytes = try Self.frame(request, version: version, correlationID: id)
        } catch {
            throw .usage("\(Request.name) cannot be sent: \(error)")
        }
        try await write(ByteRope(bytes))
        guard let frame = try await receive() else {
            throw .network("\(address) did not respond to \(Request.name)")
        }
        return try Self.decode(Request.self, frame, version: version, correlationID: id)
    }

    // MARK: Many in flight

    func write(_ rope: ByteRope) async throws(BenchError) {
        do {
            try await socket.write(rope)
        } catch {
            throw .network("\(error)")
        }
    }

    /// The next answer, or `nil` when the connection has ended; its bytes are lent until the next.
    func receive() async throws(BenchError) -> ByteSlice? {
        while true {
            if let frame = try reader.next() { return frame }
            guard try await reader.receive(from: socket) else { return nil }
        }
    }

    // MARK: Bytes

    /// The whole frame of a request, with its length.
    static func frame<Request: KafkaRequest>(
        _ request: Request,
        version: Int16,
        correlationID: Int32
    ) throws(EncodingProblem) -> ByteSlice {
        var header = RequestHeader()
        header.requestApiKey = Request.apiKey.rawValue
        header.requestApiVersion = version
        header.correlationId = correlationID
        header.clientId = clientID
        var writer = ByteWriter(capacity: 1024)
        writer.write(Int32(0))
        try header.encode(
            into: &writer,
            version: Request.apiKey.requestHeaderVersion(for: version)
        )
        try request.encode(into: &writer, version: version)
        let frame = writer.finishContiguous()
        frame.patchBigEndian(Int32(frame.count - 4), at: 0)
        return frame
    }

    static func decode<Request: KafkaRequest>(
        _ request: Request.Type,
        _ frame: ByteSlice,
        version: Int16,
        correlationID: Int32
    ) throws(BenchError) -> Request.Response {
        do {
            var reader = ByteReader(frame)
            let header = try ResponseHeader(
                from: &reader,
                version: Request.apiKey.responseHeaderVersion(for: version)
            )
            guard header.correlationId == correlationID else {
                throw BenchError.protocolViolation(
                    "answer \(header.correlationId) to request \(correlationID)"
                )
            }
            return try Request.Response(from: &reader, version: version)
        } catch let error as BenchError {
            throw error
        } catch {
            throw .protocolViolation("\(Request.name) version \(version): \(error)")
        }
    }

    static func check(_ code: Int16, _ what: @autoclosure () -> String) throws(BenchError) {
        guard code != 0 else { return }
        throw .errorCode(code, what())
    }

    static func errorName(_ code: Int16) -> String {
        ErrorCode(rawValue: code)?.name ?? "ERROR_\(code)"
    }
}
