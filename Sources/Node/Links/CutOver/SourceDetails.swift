import Bytes
import JSONParsing
import KafkaClient
import KafkaMessages
import KafkaProtocol
import KafkaWire
import Platform

/// Details that only a Chronik source reports; see ``PrivateTag/cutOver``.
struct SourceDetails: Sendable {
    /// A broker that takes longer would save no time.
    private static let timeout = Nanoseconds.milliseconds(700)

    let source: SourceCluster

    func links() async throws(ClientError) -> [String] {
        do {
            let response = try await source.client.send(Self.request(about: []))
            return Self.details(in: response)?["links"]?.arrayValue?.compactMap(\.stringValue) ?? []
        } catch {
            guard case .unsupported = error else { throw error }
            return []
        }
    }

    /// Whether every broker confirms that the topics' ends are final, as far as clients move them.
    func hasStoppedWriters(of topics: [String]) async -> Bool {
        let (client, request) = (source.client, Self.request(about: topics))
        let brokers = client.routes.brokers.keys.sorted()
        let results = await client.concurrently(brokers) { broker async throws(ClientError) in
            try await client.sendOnce(request, to: .broker(broker), timeout: Self.timeout)
        }
        return !brokers.isEmpty
            && results.allSatisfy { result in
                // The response also lists brokers that are cut off, which may still lead a
                // partition.
                guard let response = try? result.get() else { return false }
                return Set(response.brokers.map(\.brokerId)).isSubset(of: brokers)
                    && Self.details(in: response)?["writers_stopped"]?.boolValue == true
            }
    }

    private static func request(about topics: [String]) -> DescribeClusterRequest {
        var request = DescribeClusterRequest()
        request.includeFencedBrokers = !topics.isEmpty
        let names = ByteSlice(topics.joined(separator: ","))
        request.unknownTaggedFields = [TaggedField(tag: PrivateTag.cutOver, data: names)]
        return request
    }

    private static func details(in response: DescribeClusterResponse) -> JSONValue? {
        response.unknownTaggedFields.first { $0.tag == PrivateTag.cutOver }.flatMap {
            try? JSONReader.parse(String(decoding: $0.data.array, as: UTF8.self)[...])
        }
    }
}
