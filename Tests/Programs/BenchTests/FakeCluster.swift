import Bytes
import KafkaClient
import KafkaMessages
import KafkaProtocol
import Platform
import Simulator
import TestSupport
import Testing

@testable import chronik_bench

extension BenchSettings {
    init(line: String) throws {
        let arguments = line.split(separator: " ").map(String.init)
        guard case .run(let settings) = try BenchCommandLine.parse(arguments) else {
            throw BenchError.usage("help")
        }
        self = settings
    }
}

/// Three brokers in a simulation that share their logs in memory, and fail as a test directs.
///
/// Like Kafka, only the controller changes topics, and only a partition's leader serves it.
final class FakeCluster: @unchecked Sendable {
    // Unchecked: the simulation runs on one thread.
    final class Partition {
        /// -1 during an election.
        var leader: Int32
        var batches: [RecordBatch] = []
        var end: Int64 { batches.last?.nextOffset.rawValue ?? 0 }

        init(leader: Int32) { self.leader = leader }
    }

    enum Fault {
        case error(ErrorCode)
        /// Does what was asked, and closes the connection instead of responding.
        case loseResponse
        /// Neither does it nor responds.
        case hang
    }

    let simulation: Simulation
    var topics: [String: (id: KafkaUUID, partitions: [Partition])] = [:]
    var controller: Int32 = 1
    var versionLimits: [APIKey: Int16] = [:]
    /// Asked before each request, with the number of earlier requests of that API.
    var script: (APIKey, Int) -> Fault? = { _, _ in nil }
    private(set) var requests: [APIKey: Int] = [:]
    /// The fetch offsets of each session.
    var sessions: [Int32: [Int32: Int64]] = [:]
    /// The partitions that each fetch named, and the batches of each produce.
    private(set) var namedPartitions: [APIKey: [Int]] = [:]
    private var nodes: [SimulatedPlatform] = []
    private var lastID: UInt64 = 0

    init(seed: UInt64 = 1) {
        simulation = Simulation(seed: seed)
        nodes = (0..<3).map { SimulatedPlatform(simulation, host: "n\($0)") }
        for (id, node) in nodes.enumerated() {
            let loop = node.loops[0]
            loop.execute {
                Task.immediate(executorPreference: loop) { try? await self.listen(Int32(id), loop) }
            }
        }
        _ = simulation.run(for: .milliseconds(100))
    }

    /// Of the topic that the program uses by default.
    var partitions: [Partition] { topics["chronik-bench"]?.partitions ?? [] }
    var storedRecords: Int { partitions.reduce(0) { $0 + Int($1.end) } }

    func create(_ name: String = "chronik-bench", partitions: Int32) {
        lastID += 1
        topics[name] = (
            KafkaUUID(high: 1, low: lastID), (0..<partitions).map { Partition(leader: $0 % 3) }
        )
    }

    /// Gives every partition to the next broker.
    func moveLeaders() {
        for partition in partitions { partition.leader = (partition.leader + 1) % 3 }
    }

    /// Its partitions are without a leader for a second.
    func kill(_ node: Int32) {
        let led = partitions.filter { $0.leader == node }
        simulation.after(0) { [self] in nodes[Int(node)].end() }
        for partition in led { partition.leader = -1 }
        simulation.after(.seconds(1)) { for partition in led { partition.leader = (node + 1) % 3 } }
    }

    // MARK: The program

    func load(_ line: String) throws -> RunReport {
        try run(line) { try await LoadRun(settings: $0, platform: $1).run() }
    }

    func metadata(_ line: String) throws -> MetadataReport {
        try run(line) { try await MetadataRun(settings: $0, platform: $1).run() }
    }

    private func run<Report: Sendable>(
        _ line: String,
        _ body: @escaping @Sendable (BenchSettings, any HostPlatform) async throws -> Report
    ) throws -> Report {
        let settings = try BenchSettings(line: "\(line) --bootstrap n0:9092 --quiet")
        let client = SimulatedPlatform(simulation, host: "client", loopCount: settings.threads)
        defer { client.end() }
        let result = client.run(for: .seconds(200)) { try await body(settings, client) }
        return try unwrap(result, "\(line) did not end").get()
    }

    // MARK: Connections

    private func listen(_ node: Int32, _ loop: EventLoop) async throws {
        let listener = try loop.listen(SocketAddress(host: "n\(node)", port: 9092))
        while true {
            let socket = try loop.adopt(try await listener.accept())
            _ = Task(executorPreference: loop) {
                try? await self.serve(socket, node, loop)
                socket.close()
            }
        }
    }

    private func serve(_ socket: Socket, _ node: Int32, _ loop: EventLoop) async throws {
        var frames = ResponseReader(capacity: 4096, limit: 1 << 30)
        while try await frames.receive(from: socket) {
            while let frame = try frames.next() {
                let api = try unwrap(APIKey(rawValue: frame.loadBigEndian(at: 0)))
                let fault = script(api, requests[api, default: 0])
                requests[api, default: 0] += 1
                var error: Int16?
                if case .error(let code) = fault { error = code.rawValue }
                while case .hang = fault { await loop.sleep(nanoseconds: .seconds(1000)) }
                let response = try respond(to: frame.copied(), api, node, error)
                if case .loseResponse = fault { return }
                // In place of a fetch's wait for records.
                if api == .fetch { await loop.sleep(nanoseconds: .milliseconds(20)) }
                if let response { try await socket.write(ByteRope(response)) }
            }
        }
    }

    private func respond(
        to frame: ByteSlice,
        _ api: APIKey,
        _ node: Int32,
        _ error: Int16?
    ) throws -> ByteSlice? {
        let version: Int16 = frame.loadBigEndian(at: 2)
        var reader = ByteReader(frame)
        var header = ResponseHeader()
        header.correlationId =
            try RequestHeader(from: &reader, version: api.requestHeaderVersion(for: version))
            .correlationId
        func read<Request: KafkaRequest>() throws -> Request {
            try Request(from: &reader, version: version)
        }
        let adminError = error ?? (node == controller ? nil : ErrorCode.notController.rawValue)
        let response: any KafkaMessage
        switch api {
        case .apiVersions: response = versions()
        case .metadata: response = describe(try read())
        case .createTopics: response = createTopics(try read(), adminError)
        case .deleteTopics: response = deleteTopics(try read(), adminError)
        case .listOffsets: response = listOffsets(try read(), node, error)
        case .fetch: response = fetch(try read(), node, error)
        case .produce:
            let request: ProduceRequest = try read()
            response = try produce(request, node, error)
            if request.acks == 0 { return nil }
        case .initProducerId:
            var granted = InitProducerIdResponse()
            lastID += 1
            (granted.errorCode, granted.producerId) = (error ?? 0, Int64(lastID))
            response = granted
        default:
            var altered = IncrementalAlterConfigsResponse()
            altered.responses = [.init()]
            altered.responses[0].errorCode = adminError ?? 0
            response = altered
        }
        var writer = ByteWriter(capacity: 256)
        writer.write(Int32(0))
        try header.encode(into: &writer, version: api.responseHeaderVersion(for: version))
        try response.encode(into: &writer, version: version)
        let bytes = writer.finishContiguous()
        bytes.patchBigEndian(Int32(bytes.count - 4), at: 0)
        return bytes
    }

    // MARK: Metadata

    private func versions() -> ApiVersionsResponse {
        let apis: [APIKey] = [
            .produce, .fetch, .listOffsets, .metadata, .createTopics, .deleteTopics,
            .initProducerId, .incrementalAlterConfigs,
        ]
        var response = ApiVersionsResponse()
        response.apiKeys = apis.map {
            var api = ApiVersionsResponse.ApiVersion()
            (api.apiKey, api.maxVersion) = ($0.rawValue, versionLimits[$0] ?? 99)
            return api
        }
        return response
    }

    /// Without leader epochs, which not every broker has.
    private func describe(_ request: MetadataRequest) -> MetadataResponse {
        var response = MetadataResponse()
        response.controllerId = controller
        response.brokers = nodes.indices.filter { nodes[$0].isOn }.map {
            var broker = MetadataResponse.MetadataResponseBroker()
            (broker.nodeId, broker.host, broker.port) = (Int32($0), "n\($0)", 9092)
            return broker
        }
        for wanted in request.topics ?? [] {
            var topic = MetadataResponse.MetadataResponseTopic()
            topic.name = wanted.name
            let partitions = topics[wanted.name ?? ""]?.partitions ?? []
            if partitions.isEmpty { topic.errorCode = ErrorCode.unknownTopicOrPartition.rawValue }
            topic.partitions = partitions.enumerated().map {
                var partition = MetadataResponse.MetadataResponsePartition()
                (partition.partitionIndex, partition.leaderId) = (Int32($0), $1.leader)
                return partition
            }
            response.topics.append(topic)
        }
        return response
    }

    private func createTopics(
        _ request: CreateTopicsRequest,
        _ error: Int16?
    ) -> CreateTopicsResponse {
        var response = CreateTopicsResponse()
        for topic in request.topics {
            var result = CreateTopicsResponse.CreatableTopicResult()
            result.name = topic.name
            let exists = topics[topic.name] != nil
            result.errorCode = error ?? (exists ? ErrorCode.topicAlreadyExists.rawValue : 0)
            if result.errorCode == 0 {
                create(topic.name, partitions: topic.numPartitions)
                result.topicId = topics[topic.name]?.id ?? .zero
            }
            response.topics.append(result)
        }
        return response
    }

    private func deleteTopics(
        _ request: DeleteTopicsRequest,
        _ error: Int16?
    ) -> DeleteTopicsResponse {
        var response = DeleteTopicsResponse()
        let wanted: [(name: String?, id: KafkaUUID)] =
            request.topicNames.map { ($0, .zero) } + request.topics.map { ($0.name, $0.topicId) }
        for (name, id) in wanted {
            let found = topics.first { $0.key == name || $0.value.id == id }?.key
            var result = DeleteTopicsResponse.DeletableTopicResult()
            (result.name, result.topicId) = (name, id)
            result.errorCode = error ?? (found == nil ? ErrorCode.unknownTopicId.rawValue : 0)
            if error == nil, let found { topics[found] = nil }
            response.responses.append(result)
        }
        return response
    }

    // MARK: Records

    private func lookUp(_ index: Int32, _ node: Int32, _ error: Int16?) -> (Partition?, Int16) {
        if let error { return (nil, error) }
        let all = partitions
        guard index < all.count else { return (nil, ErrorCode.unknownTopicOrPartition.rawValue) }
        let partition = all[Int(index)]
        return partition.leader == node
            ? (partition, 0) : (nil, ErrorCode.notLeaderOrFollower.rawValue)
    }

    private func listOffsets(
        _ request: ListOffsetsRequest,
        _ node: Int32,
        _ error: Int16?
    ) -> ListOffsetsResponse {
        var response = ListOffsetsResponse()
        response.topics = [.init()]
        response.topics[0].name = request.topics[0].name
        for wanted in request.topics.flatMap(\.partitions) {
            let (partition, code) = lookUp(wanted.partitionIndex, node, error)
            var result = ListOffsetsResponse.ListOffsetsPartitionResponse()
            (result.partitionIndex, result.errorCode) = (wanted.partitionIndex, code)
            result.offset = wanted.timestamp == -1 ? partition?.end ?? 0 : 0
            response.topics[0].partitions.append(result)
        }
        return response
    }

    /// At most five batches per partition, so that reading takes several fetches.
    private func fetch(_ request: FetchRequest, _ node: Int32, _ error: Int16?) -> FetchResponse {
        var response = FetchResponse()
        guard var offsets = request.sessionEpoch > 0 ? sessions[request.sessionId] : [:] else {
            response.errorCode = ErrorCode.fetchSessionIdNotFound.rawValue
            return response
        }
        let named = request.topics.flatMap(\.partitions)
        namedPartitions[.fetch, default: []].append(named.count)
        for wanted in named { offsets[wanted.partition] = wanted.fetchOffset }
        for index in request.forgottenTopicsData.flatMap(\.partitions) { offsets[index] = nil }
        if request.sessionEpoch >= 0 {
            let newID = Int32(requests[.fetch, default: 0])
            response.sessionId = request.sessionEpoch == 0 ? newID : request.sessionId
            sessions[response.sessionId] = offsets
        }
        response.responses = [.init()]
        for (index, offset) in offsets.sorted(by: <) {
            let (partition, code) = lookUp(index, node, error)
            var result = FetchResponse.PartitionData()
            (result.partitionIndex, result.errorCode) = (index, code)
            var records = ByteRope()
            let rest = partition?.batches.filter { $0.nextOffset.rawValue > offset }
            for batch in (rest ?? []).prefix(5) { records.append(batch.bytes) }
            result.records = records
            response.responses[0].partitions.append(result)
        }
        return response
    }

    private func produce(
        _ request: ProduceRequest,
        _ node: Int32,
        _ error: Int16?
    ) throws -> ProduceResponse {
        let batches = try unwrap(request.topicData.first).partitionData
        namedPartitions[.produce, default: []].append(batches.count)
        var response = ProduceResponse()
        response.responses = [.init()]
        response.responses[0].partitionResponses = try batches.reversed().map { data in
            let batch = try RecordBatch.validated(try unwrap(data.records?.joined()))
            let (partition, code) = lookUp(data.index, node, error)
            var result = ProduceResponse.PartitionProduceResponse()
            result.index = data.index
            result.errorCode = partition.map { append(batch, to: $0).rawValue } ?? code
            return result
        }
        return response
    }

    private func append(_ batch: RecordBatch, to partition: Partition) -> ErrorCode {
        let known = partition.batches.filter { $0.producerID == batch.producerID }.suffix(5)
        if batch.hasProducer, let last = known.last {
            if known.contains(where: { $0.baseSequence == batch.baseSequence }) { return .none }
            guard batch.baseSequence == last.lastSequence + 1 else {
                return .outOfOrderSequenceNumber
            }
        }
        batch.assign(baseOffset: Offset(partition.end), leaderEpoch: LeaderEpoch(0))
        partition.batches.append(batch)
        return .none
    }
}
