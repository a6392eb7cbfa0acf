import KafkaClient
import KafkaMessages
import KafkaProtocol
import Platform

/// Reads and writes single keys of many topics and brokers, in few requests.
///
/// A broker's keys go to that broker, since Kafka accepts them nowhere else. If it is down they go
/// to any broker, which Chronik accepts.
struct ConfigValues {
    struct Key: Hashable {
        enum Resource: Int8 {
            case topic = 2
            case broker = 4
        }

        let resource: Resource
        let name: String
        let key: String

        fileprivate var type: ConfigResourceType { resource == .topic ? .topic : .broker }

        fileprivate var destination: Destination {
            resource == .broker ? Int32(name).map(Destination.broker) ?? .any : .any
        }
    }

    enum Value: Equatable {
        /// Set on the resource itself.
        case own(String?)
        case inherited(String?)
        /// The key belongs to a Kafka broker that is down.
        case unreachable

        var text: String? {
            switch self {
            case .own(let text), .inherited(let text): text
            case .unreachable: nil
            }
        }

        var ownText: String? { if case .own(let text) = self { text } else { nil } }
    }

    private static let resourcesPerRequest = 5_000
    /// Short, because another broker may respond in place of one that hangs.
    private static let brokerTimeout = Nanoseconds.seconds(5)

    let client: ClusterClient

    /// Whether a Kafka broker refuses to describe another broker.
    ///
    /// Only the text distinguishes this from other reasons for INVALID_REQUEST.
    private static func isAboutAnotherBroker(_ message: String?) -> Bool {
        message?.hasPrefix("Unexpected broker id") == true
    }

    /// A topic or broker that no longer exists has no values.
    func read(_ keys: [Key]) async throws(ClientError) -> [Key: Value] {
        var values: [Key: Value] = [:]
        for batch in Self.batches(keys) {
            var request = DescribeConfigsRequest()
            request.resources = batch.flatMap { keys in
                DescribeConfigsRequest(keys[0].type, [keys[0].name], keys: keys.map(\.key))
                    .resources
            }
            let response = try await send(request, about: batch[0][0], versions: 1...4) {
                $0.results.map(\.errorCode)
            }
            for result in response.results {
                let name = result.resourceName
                guard let resource = Key.Resource(rawValue: result.resourceType) else { continue }
                if Self.isAboutAnotherBroker(result.errorMessage) {
                    for key in batch[0] { values[key] = .unreachable }
                }
                if ErrorCode(rawValue: result.errorCode) == Self.absence(of: resource) { continue }
                try ClientError.check(
                    result.errorCode,
                    "reading the configuration of \(resource) \(name)",
                    message: result.errorMessage
                )
                for entry in result.configs {
                    // The sources DYNAMIC_TOPIC_CONFIG and DYNAMIC_BROKER_CONFIG.
                    let isOwn = entry.configSource == (resource == .topic ? 1 : 2)
                    values[Key(resource: resource, name: name, key: entry.name)] =
                        isOwn ? .own(entry.value) : .inherited(entry.value)
                }
            }
        }
        return values
    }

    /// Sets each key to its value, and deletes those that have none.
    func write(_ keys: [Key], _ value: (Key) -> String?) async throws(ClientError) {
        for batch in Self.batches(keys) {
            var request = IncrementalAlterConfigsRequest()
            request.resources = batch.flatMap { keys in
                let changes = keys.map { (key: $0.key, value: value($0)) }
                return IncrementalAlterConfigsRequest(keys[0].type, keys[0].name, changes).resources
            }
            let response = try await send(request, about: batch[0][0], versions: 0...1) {
                $0.responses.map(\.errorCode)
            }
            for result in response.responses
            where ErrorCode(rawValue: result.errorCode) != Self.absence(of: .topic) {
                try ClientError.check(
                    result.errorCode,
                    "changing the throttle of \(result.resourceName)",
                    message: result.errorMessage
                )
            }
        }
    }

    private func send<Request: KafkaRequest>(
        _ request: Request,
        about key: Key,
        versions: ClosedRange<Int16>,
        errorCodes: (Request.Response) -> [Int16]
    ) async throws(ClientError) -> Request.Response {
        var destination = key.destination
        if destination != .any {
            // Probes once, because a broker that is down is not worth the retries of `send`.
            let probe = try? await client.sendOnce(
                ApiVersionsRequest(),
                to: destination,
                versions: 0...0,
                timeout: Self.brokerTimeout
            )
            if probe == nil { destination = .any }
        }
        return try await client.send(
            request,
            to: destination,
            versions: versions,
            errorCodes: errorCodes
        )
    }

    private static func absence(of resource: Key.Resource) -> ErrorCode {
        resource == .topic ? .unknownTopicOrPartition : .invalidRequest
    }

    /// Groups keys by request and then by resource, which a request may name only once; each broker
    /// has its own request.
    private static func batches(_ keys: [Key]) -> [[[Key]]] {
        let resources = Dictionary(grouping: keys) { "\($0.resource) \($0.name)" }
            .sorted { $0.key < $1.key }.map(\.value)
        let topics = resources.filter { $0[0].resource == .topic }
        return resources.filter { $0[0].resource == .broker }.map { [$0] }
            + stride(from: 0, to: topics.count, by: resourcesPerRequest).map {
                Array(topics[$0...].prefix(resourcesPerRequest))
            }
    }
}
