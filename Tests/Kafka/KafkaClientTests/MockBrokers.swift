import Bytes
import KafkaClient
import KafkaMessages
import KafkaProtocol
import Platform
import Simulator
import TestSupport
import Testing

/// Three simulated brokers, n0 to n2, whose responses a test writes; topic `t` has one partition.
final class MockBrokers: @unchecked Sendable {
    // Unchecked: the simulation runs on one thread.
    struct Call {
        let node: Int32
        let api: APIKey
        let version: Int16
        let body: ByteSlice

        func request<Request: KafkaRequest>(_: Request.Type) throws -> Request {
            var reader = ByteReader(body)
            return try Request(from: &reader, version: version)
        }
    }

    enum Reply {
        case message(any KafkaMessage)
        /// A response header, then these bytes.
        case body([UInt8])
        /// These bytes, then the end of the connection.
        case raw([UInt8])
        case noResponse
    }

    /// `nil` for the default response.
    var script: (Call) throws -> Reply? = { _ in nil }
    var leader: Int32 = 0
    var maxVersions: [APIKey: Int16] = [:]
    var settings = ClientSettings(clientID: "test")
    private(set) var calls: [Call] = []
    private let simulation = Simulation(seed: 1)
    private lazy var clientFiles = SimulatedFileSystem(simulation)
    private var nodes: [SimulatedPlatform] = []

    init() {
        nodes = (0..<3).map { SimulatedPlatform(simulation, host: "n\($0)") }
        for (id, node) in nodes.enumerated() {
            let loop = node.loops[0]
            loop.execute {
                Task.immediate(executorPreference: loop) { try? await self.listen(Int32(id), loop) }
            }
        }
        _ = simulation.run(for: .milliseconds(100))
    }

    func calls(of api: APIKey) -> [Call] { calls.filter { $0.api == api } }

    func run<Value: Sendable>(
        bootstrap: [UInt16] = [9092],
        _ body: @escaping @Sendable (ClusterClient) async throws -> Value
    ) throws -> Value {
        let addresses = bootstrap.map { SocketAddress(host: "n0", port: $0) }
        return try onClient { [settings] platform in
            try await body(ClusterClient(bootstrap: addresses, settings, on: platform.loops[0]))
        }
    }

    /// Runs a process on the client's machine, whose files last.
    func onClient<Value: Sendable>(
        _ body: @escaping @Sendable (SimulatedPlatform) async throws -> Value
    ) throws -> Value {
        let platform = SimulatedPlatform(simulation, host: "client", files: clientFiles)
        defer { platform.end() }
        return try unwrap(platform.run(for: .seconds(200)) { try await body(platform) }).get()
    }

    var now: Int64 { nodes[0].clock.monotonicNanoseconds }

    private func listen(_ node: Int32, _ loop: EventLoop) async throws {
        let listener = try loop.listen(SocketAddress(host: "n\(node)", port: 9092))
        while true {
            let socket = try loop.adopt(try await listener.accept())
            _ = Task(executorPreference: loop) {
                try? await self.serve(socket, node)
                socket.close()
            }
        }
    }

    private func serve(_ socket: Socket, _ node: Int32) async throws {
        var frames = ResponseReader(capacity: 4096, limit: 1 << 24)
        while try await frames.receive(from: socket) {
            while let frame = try frames.next() {
                let api = try unwrap(APIKey(rawValue: frame.loadBigEndian(at: 0)))
                let version: Int16 = frame.loadBigEndian(at: 2)
                var reader = ByteReader(frame)
                var header = ResponseHeader()
                header.correlationId =
                    try RequestHeader(
                        from: &reader,
                        version: api.requestHeaderVersion(for: version)
                    )
                    .correlationId
                let body = try reader.readSlice(reader.remaining)
                let call = Call(node: node, api: api, version: version, body: body)
                calls.append(call)
                var writer = ByteWriter()
                writer.write(Int32(0))
                try header.encode(into: &writer, version: api.responseHeaderVersion(for: version))
                switch try script(call) ?? .message(defaultResponse(to: api)) {
                case .message(let message): try message.encode(into: &writer, version: version)
                case .body(let bytes): writer.write(ByteSlice(bytes))
                case .raw(let bytes): return try await socket.write(ByteRope(ByteSlice(bytes)))
                case .noResponse: continue
                }
                try await socket.write(writer.finishLengthPrefixed())
            }
        }
    }

    private func defaultResponse(to api: APIKey) -> any KafkaMessage {
        switch api {
        case .apiVersions:
            var response = ApiVersionsResponse()
            response.apiKeys = (0..<50).compactMap(APIKey.init).map {
                var entry = ApiVersionsResponse.ApiVersion()
                (entry.apiKey, entry.maxVersion) = ($0.rawValue, maxVersions[$0] ?? 99)
                return entry
            }
            return response
        case .saslHandshake: return SaslHandshakeResponse()
        case .initProducerId:
            var response = InitProducerIdResponse()
            response.producerId = 7
            return response
        case .listGroups: return ListGroupsResponse()
        default:
            var response = MetadataResponse()
            response.brokers = (0..<3).map {
                var broker = MetadataResponse.MetadataResponseBroker()
                (broker.nodeId, broker.host, broker.port) = (Int32($0), "n\($0)", 9092)
                return broker
            }
            response.controllerId = leader
            response.topics = [.init()]
            (response.topics[0].name, response.topics[0].partitions) = ("t", [.init()])
            response.topics[0].partitions[0].leaderId = leader
            return response
        }
    }
}
