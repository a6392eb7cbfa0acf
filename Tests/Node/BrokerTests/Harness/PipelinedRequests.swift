import Bytes
import KafkaMessages
import KafkaProtocol
import TestSupport
import Testing

extension TestClient {
    /// Sends a request without waiting for its response.
    func post<R: KafkaRequest>(_ request: R, version: Int16) async throws {
        try await send(Self.frame(request, version: version, correlationID: 1))
    }

    /// The next response, to a request that was posted.
    func response<R: KafkaRequest>(to _: R.Type, version: Int16) async throws -> R.Response {
        let frame = try await receive()
        var reader = ByteReader(try unwrap(frame))
        _ = try ResponseHeader(from: &reader, version: R.apiKey.responseHeaderVersion(for: version))
        return try R.Response(from: &reader, version: version)
    }
}

extension FetchRequest {
    /// Partitions of a topic from their first offset, in the order given.
    init(_ topic: String, partitions: [Int32], maxBytes: Int32, perPartition: Int32) {
        self.init(topic, 0, from: 0)
        self.maxBytes = maxBytes
        topics[0].partitions = partitions.map { index in
            var part = FetchPartition()
            part.partition = index
            part.partitionMaxBytes = perPartition
            return part
        }
    }
}

extension FetchResponse {
    var partitions: [PartitionData] { responses.flatMap(\.partitions) }

    /// The bytes of each partition's records.
    var sizes: [Int] { partitions.map { $0.records?.count ?? 0 } }
}
