import Bytes
import KafkaClient
import KafkaMessages
import KafkaProtocol
import Mirroring
import Platform
import Simulator
import TestSupport
import Testing

/// A simulated broker that serves whatever logs a test gives it; each topic has one partition.
final class ScriptedSource: MirrorSources, @unchecked Sendable {
    // Unchecked: the simulation runs on one thread.
    struct Log {
        var id: KafkaUUID
        var start: Offset = 0
        var batches: [RecordBatch] = []
        /// Where each leader epoch begins; the last is the current one.
        var epochs: [Offset] = [0]
        /// Offsets at the end for which no batch is sent.
        var emptyTail: Int64 = 0

        var end: Offset { max(start, batches.last?.nextOffset ?? 0) + emptyTail }
    }

    /// A topic in a fetch session.
    private struct Fetched {
        var asked: FetchRequest.FetchTopic
        var reported: Range<Int64>?
    }

    enum Condition { case healthy, closing, unresponsive, refusingLogin }

    static let ids = ["a": KafkaUUID(high: 1, low: 1), "b": KafkaUUID(high: 2, low: 2)]
    private static let address = SocketAddress(host: "source", port: 9092)

    var logs = ids.mapValues { Log(id: $0) }
    var condition = Condition.healthy
    var rate: Int?
    /// Its metadata has no leader epochs, and its fetches no log start and no sessions.
    var isMinimal = false
    var isOtherCluster = false
    private(set) var fetches = 0
    private(set) var sentBytes = 0
    /// With it, responses in a session are empty.
    var throttleMilliseconds: Int32 = 0
    private var sessionTopics: [Int32: [Fetched]] = [:]
    private var lastSessionID: Int32 = 0
    private let platform: SimulatedPlatform

    init(_ simulation: Simulation) {
        platform = SimulatedPlatform(simulation, host: Self.address.host)
        let loop = platform.loops[0]
        Task(executorPreference: loop) {
            let listener = try loop.listen(Self.address)
            while true {
                let socket = try loop.adopt(try await listener.accept())
                _ = Task(executorPreference: loop) {
                    try? await self.serve(socket)
                    socket.close()
                }
            }
        }
    }

    func end() { platform.end() }

    subscript(topic: String) -> Log {
        get { logs[topic] ?? Log(id: .zero) }
        set { logs[topic] = newValue }
    }

    func client(for link: KafkaUUID, on loop: EventLoop) throws(ClientError) -> ClusterClient {
        if condition == .refusingLogin {
            throw .authentication(Self.address, reason: "no such user")
        }
        var settings = ClientSettings(clientID: "link")
        if isOtherCluster { settings.check = Stranger() }
        return ClusterClient(bootstrap: [Self.address], settings, on: loop)
    }

    private struct Stranger: ConnectionCheck {
        func admit(_ connection: SocketConnection, timeout: Nanoseconds) throws(ClientError) {
            throw .otherCluster("another cluster")
        }
    }

    func bytesPerSecond(of link: KafkaUUID) -> Int? { rate }

    private func serve(_ socket: Socket) async throws {
        var frames = ResponseReader(capacity: 4096, limit: 1 << 20)
        while try await frames.receive(from: socket) {
            while let frame = try frames.next() {
                if condition == .unresponsive { continue }
                guard condition == .healthy else { return }
                let api = try unwrap(APIKey(rawValue: frame.loadBigEndian(at: 0)))
                let version: Int16 = frame.loadBigEndian(at: 2)
                var reader = ByteReader(frame)
                let headerVersion = api.requestHeaderVersion(for: version)
                var header = ResponseHeader()
                header.correlationId =
                    try RequestHeader(from: &reader, version: headerVersion).correlationId
                let response: any KafkaMessage =
                    switch api {
                    case .metadata: metadata()
                    case .listOffsets: offsets(try .init(from: &reader, version: version))
                    case .fetch: await fetch(try .init(from: &reader, version: version))
                    default: versions()
                    }
                var writer = ByteWriter()
                writer.write(Int32(0))
                try header.encode(into: &writer, version: api.responseHeaderVersion(for: version))
                try response.encode(into: &writer, version: version)
                try await socket.write(writer.finishLengthPrefixed())
            }
        }
    }

    private func versions() -> ApiVersionsResponse {
        var response = ApiVersionsResponse()
        response.apiKeys = [APIKey.metadata, .listOffsets, .fetch].map {
            var entry = ApiVersionsResponse.ApiVersion()
            (entry.apiKey, entry.maxVersion) = ($0.rawValue, 99)
            return entry
        }
        return response
    }

    private func metadata() -> MetadataResponse {
        var broker = MetadataResponse.MetadataResponseBroker()
        (broker.host, broker.port) = (Self.address.host, Int32(Self.address.port))
        var response = MetadataResponse()
        response.brokers = [broker]
        response.topics = logs.sorted { $0.key < $1.key }.map { name, log in
            var partition = MetadataResponse.MetadataResponsePartition()
            partition.leaderEpoch = isMinimal ? -1 : Int32(log.epochs.count - 1)
            var topic = MetadataResponse.MetadataResponseTopic()
            (topic.name, topic.topicId, topic.partitions) = (name, log.id, [partition])
            return topic
        }
        return response
    }

    private func offsets(_ request: ListOffsetsRequest) -> ListOffsetsResponse {
        var response = ListOffsetsResponse()
        response.topics = request.topics.map { asked in
            let (log, time) = (self[asked.name], asked.partitions[0].timestamp)
            let atTime = log.batches.first { $0.maxTimestamp >= time }?.offsets.lowerBound
            var partition = ListOffsetsResponse.ListOffsetsPartitionResponse()
            partition.offset =
                (time == -2 ? log.start : time == -1 ? log.end : atTime ?? -1).rawValue
            var topic = ListOffsetsResponse.ListOffsetsTopicResponse()
            (topic.name, topic.partitions) = (asked.name, [partition])
            return topic
        }
        return response
    }

    private func fetch(_ request: FetchRequest) async -> FetchResponse {
        fetches += 1
        var response = FetchResponse()
        let isIncremental = request.sessionEpoch > 0
        guard var topics = isIncremental ? sessionTopics[request.sessionId] : [] else {
            response.errorCode = ErrorCode.fetchSessionIdNotFound.rawValue
            return response
        }
        let replaced =
            request.topics.map { ($0.topic, $0.topicId) }
            + request.forgottenTopicsData.map { ($0.topic, $0.topicId) }
        topics.removeAll { old in replaced.contains { $0 == (old.asked.topic, old.asked.topicId) } }
        topics += request.topics.map { Fetched(asked: $0) }
        if topics.allSatisfy({ respond($0.asked).partitions[0].records?.isEmpty == true }) {
            await platform.loops[0].sleep(nanoseconds: .milliseconds(Int64(request.maxWaitMs)))
        }
        if isIncremental { response.throttleTimeMs = throttleMilliseconds }
        for index in topics.indices where response.throttleTimeMs == 0 {
            let topic = respond(topics[index].asked)
            let data = topic.partitions[0]
            let offsets = min(data.logStartOffset, data.highWatermark)..<data.highWatermark
            let hasNews =
                data.records?.isEmpty == false || data.errorCode != 0
                || data.divergingEpoch.endOffset >= 0 || offsets != topics[index].reported
            topics[index].reported = offsets
            if hasNews { response.responses.append(topic) }
            sentBytes += data.records?.count ?? 0
        }
        guard !isMinimal, request.sessionEpoch >= 0 else { return response }
        if !isIncremental { lastSessionID += 1 }
        response.sessionId = isIncremental ? request.sessionId : lastSessionID
        sessionTopics[response.sessionId] = topics
        return response
    }

    private func respond(_ asked: FetchRequest.FetchTopic) -> FetchResponse.FetchableTopicResponse {
        var topic = FetchResponse.FetchableTopicResponse()
        let log = logs[asked.topic] ?? logs.values.first { $0.id == asked.topicId }
        (topic.topic, topic.topicId) = (asked.topic, asked.topicId)
        topic.partitions = [read(asked.partitions[0], log)]
        return topic
    }

    private func read(
        _ asked: FetchRequest.FetchPartition,
        _ log: Log?
    ) -> FetchResponse.PartitionData {
        var data = FetchResponse.PartitionData()
        guard let log else {
            data.errorCode = ErrorCode.unknownTopicId.rawValue
            return data
        }
        guard !isMinimal || asked.lastFetchedEpoch < 0 else {
            data.errorCode = ErrorCode.invalidRequest.rawValue
            return data
        }
        let (offset, next) = (Offset(asked.fetchOffset), Int(asked.lastFetchedEpoch) + 1)
        if next > 0, next < log.epochs.count, log.epochs[next] < offset {
            data.divergingEpoch.epoch = asked.lastFetchedEpoch
            data.divergingEpoch.endOffset = log.epochs[next].rawValue
            return data
        }
        guard (log.start...log.end).contains(offset) else {
            data.errorCode = ErrorCode.offsetOutOfRange.rawValue
            return data
        }
        let batches = log.batches.filter { $0.nextOffset > offset }
        // As in Kafka, the first batch is whole and the last may be cut.
        let limit = max(Int(asked.partitionMaxBytes), batches.first?.bytes.count ?? 0)
        var records = ByteRope()
        for batch in batches where records.count < limit {
            records.append(batch.bytes.prefix(limit - records.count))
        }
        data.records = records
        (data.logStartOffset, data.highWatermark, data.lastStableOffset) = (
            isMinimal ? -1 : log.start.rawValue, log.end.rawValue, log.end.rawValue
        )
        return data
    }
}
