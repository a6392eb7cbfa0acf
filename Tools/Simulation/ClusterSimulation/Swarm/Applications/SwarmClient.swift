import Bytes
import KafkaClient
import KafkaHistory
import KafkaMessages
import KafkaProtocol
import KafkaWire
import Platform

/// An application's client library: it keeps its metadata until a request fails.
final class SwarmClient: @unchecked Sendable {
    // Unchecked: the simulation runs on one thread.
    /// What a record has in common with its row in a table.
    struct Content: Equatable {
        let key: [UInt8]?
        let value: [UInt8]?
        let header: [UInt8]?

        var id: Int? { SwarmClient.id(header: header, value: value) }
    }

    struct Fetched {
        /// The committed records.
        var records: [(id: Int, offset: Int64)] = []
        /// The same by offset, in a run with tables.
        var contents: [Int64: Content] = [:]
        /// The jobs of the dead letters that have only the broker's headers.
        var jobsWithoutCopy: [(partition: TopicPartition, offset: Int64)] = []
        /// Where the next fetch begins.
        var next: Int64
        /// librdkafka's position, which only records and markers advance.
        var position: Int64?
    }

    enum FetchResult {
        case fetched(Fetched)
        case outOfRange, failed
    }

    enum Position: Int64 {
        case earliest = -2, latest = -1
    }

    static let idHeader = "id"

    let site: SwarmSite
    let requests: UndoRequests
    let coordinators: RetryingClient
    private var topics: [UndoRequests.Topic] = []

    init(_ name: String, of site: SwarmSite) {
        self.site = site
        requests = UndoRequests(name, in: site.world)
        coordinators = RetryingClient(name, requestTimeout: .seconds(5), in: site.world)
    }

    func close() {
        requests.client.closeAll()
        coordinators.close()
    }

    func topic(where isWanted: (UndoRequests.Topic) -> Bool) async -> UndoRequests.Topic? {
        if !topics.contains(where: isWanted) { topics = await requests.topics() ?? [] }
        return topics.first(where: isWanted)
    }

    /// Names the partitions of an assignment, as far as the metadata has their topics.
    func resolve(_ assignment: [(KafkaUUID, [Int32])]) async -> [TopicPartition: KafkaUUID] {
        var partitions: [TopicPartition: KafkaUUID] = [:]
        for (id, indexes) in assignment {
            guard let topic = await topic(where: { $0.id == id }) else { continue }
            for index in indexes { partitions[topic.topicPartition(Int(index))] = id }
        }
        return partitions
    }

    func askLeader<Request: KafkaRequest>(
        of partition: TopicPartition,
        _ request: Request,
        version: Int16,
        errorCode: (Request.Response) -> Int16?
    ) async -> Request.Response? {
        guard let topic = await topic(where: { $0.name == partition.topic }),
            let leader = topic.leaders.dropFirst(Int(partition.partition)).first
        else { return nil }
        let response = await requests.ask(leader, request, version)
        if response.flatMap(errorCode) != 0 { topics = [] }
        return response
    }

    /// One attempt; the response is returned whatever its error.
    func askCoordinator<Request: KafkaRequest>(
        of group: String,
        _ request: Request,
        version: Int16,
        errorCode: (Request.Response) -> Int16?
    ) async -> Request.Response? {
        var response: Request.Response?
        let target = RetryingClient.Destination.groupCoordinator(group)
        _ = await coordinators.send(request, version: version, to: target, attempts: 1) {
            response = $0
            return errorCode($0)
        }
        return response
    }

    func offset(_ position: Position, of partition: TopicPartition) async -> Int64? {
        var request = PartitionReader.lookup(position.rawValue, in: partition)
        request.replicaId = -1
        let found = await askLeader(of: partition, request, version: 5) {
            $0.topics.first?.partitions.first?.errorCode
        }?.topics.first?.partitions.first
        return found?.errorCode == 0 ? found?.offset : nil
    }

    func fetch(_ partition: TopicPartition, from offset: Int64, wait: Int32) async -> FetchResult {
        var request = PartitionReader.request(partition, offset, waitMilliseconds: wait)
        request.isolationLevel = 1
        let part = await askLeader(of: partition, request, version: 11) {
            $0.responses.first?.partitions.first?.errorCode
        }?.responses.first?.partitions.first
        guard let part, part.errorCode == 0 else {
            return part?.errorCode == ErrorCode.offsetOutOfRange.rawValue ? .outOfRange : .failed
        }
        var fetched = Fetched(next: offset)
        var filter = AbortedBatchFilter(part.abortedTransactions)
        for (batch, records) in decode(part.records?.joined()) {
            fetched.next = max(fetched.next, batch.nextOffset.rawValue)
            guard !filter.drops(batch) || batch.isControl else { continue }
            for record in records where record.offset.rawValue >= offset {
                fetched.position = record.offset.rawValue + 1
                guard !batch.isControl else { continue }
                if site.plan.has(.table) {
                    fetched.contents[record.offset.rawValue] = Content(
                        key: record.key?.array,
                        value: record.value?.array,
                        header: record.headers.first { $0.key == Self.idHeader }?.value?.array
                    )
                }
                let isLetter = site.plan.deadLetterTopics.contains(partition.topic)
                if let id = isLetter ? id(ofJob: record) : id(of: record) {
                    fetched.records.append((id, record.offset.rawValue))
                } else if let job = record.deadLetterSource {
                    fetched.jobsWithoutCopy.append(job)
                }
            }
        }
        return .fetched(fetched)
    }

    func decode(_ bytes: ByteSlice?) -> [(batch: RecordBatch, records: [Record])] {
        ReplicaView.split(bytes ?? ByteSlice()).compactMap { bytes in
            guard let batch = try? RecordBatch.framed(bytes), batch.isIntact,
                let records = try? batch.records()
            else {
                site.world.report(.damagedBatch, "\(requests.client.name) got one")
                return nil
            }
            return (batch, records)
        }
    }

    static func id(of record: Record) -> Int? {
        let header = record.headers.first { $0.key == idHeader }?.value
        return id(header: header?.array, value: record.value?.array)
    }

    /// A record from version 2 of HTTP's produce has no header.
    static func id(header: [UInt8]?, value: @autoclosure () -> [UInt8]?) -> Int? {
        if let header { return Int(String(decoding: header, as: UTF8.self)) }
        return value().flatMap { UndoLedger.names(in: $0).first }.flatMap { Int($0) }
    }

    /// The id of a record that was delivered as committed.
    private func id(of record: Record) -> Int? {
        let id = Self.id(of: record)
        if let id { site.checkCommitted(id, gotBy: requests.client.name) }
        return id
    }

    func id(ofJob record: Record) -> Int? {
        let id = Self.id(of: record)
        if let id { site.checkCommitted(job: id, gotBy: requests.client.name) }
        return id
    }
}
