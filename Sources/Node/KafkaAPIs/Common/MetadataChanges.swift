import ClusterMetadata
import KafkaProtocol

/// The rules shared by requests that change the metadata item by item.
enum MetadataChanges {
    /// Topics, resources or partitions that one request may name; Kafka's limit of records.
    static let maxItems = 10_000

    /// Refuses a request that names more than ``maxItems``.
    static func excess(_ count: Int, of items: String) -> MetadataError? {
        guard count > maxItems else { return nil }
        return .init(
            .policyViolation,
            "the request names \(count) \(items); split it into requests of at most \(maxItems)"
        )
    }

    /// Refuses a request whose new partitions could not all exist.
    ///
    /// A request that only validates stores nothing, so the cluster's limit does not bound its work.
    /// A count that is invalid by itself is left out: its topic gets its own error.
    static func excess(partitions counts: [Int], limit: Int) -> MetadataError? {
        let total = counts.reduce(0) { $1 > 0 && $1 <= limit ? $0 + $1 : $0 }
        guard total > limit else { return nil }
        return .init(
            .policyViolation,
            "the request asks for \(total) partitions; a cluster has at most \(limit)"
        )
    }

    /// The outcomes of a request that is refused whole.
    ///
    /// Only the first has the message, so the response stays about as long as the request.
    static func refusal(_ failure: MetadataError, count: Int) -> [MetadataResult.Outcome] {
        (0..<count).map { $0 == 0 ? failure.outcome : .init(failure.code) }
    }
}
