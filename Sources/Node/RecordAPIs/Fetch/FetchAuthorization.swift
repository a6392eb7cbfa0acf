import KafkaMessages
import KafkaProtocol
import NodeCore
import Partitions
import Security

/// Splits a fetch into the partitions that its client may read, and the refused ones.
///
/// It works on the plan, so that every fetch of a session is authorized for all its partitions.
struct FetchAuthorization {
    /// The plan without the refused partitions.
    private(set) var allowed: FetchPlan
    /// In ascending order of their places in the whole plan.
    private var refusals: [(place: Int, error: ErrorCode)] = []

    init(_ plan: FetchPlan, isFromConsumer: Bool, _ access: Access) {
        allowed = plan
        guard !access.isUnrestricted else { return }
        guard isFromConsumer else {
            if access.denial(of: .clusterAction, on: .cluster) != nil {
                refusals = plan.partitions.indices.map { ($0, .topicAuthorizationFailed) }
                allowed.partitions = []
            }
            return
        }
        var error: ErrorCode?
        for (place, partition) in plan.partitions.enumerated() {
            // A topic's partitions mostly follow one another.
            if place == 0 || !partition.hasTopic(of: plan.partitions[place - 1]) {
                error = Self.refusal(of: partition, byID: plan.usesTopicIDs, access)
            }
            if let error {
                if refusals.isEmpty { allowed.partitions.removeSubrange(place...) }
                refusals.append((place, error))
            } else if !refusals.isEmpty {
                allowed.partitions.append(partition)
            }
        }
    }

    private static func refusal(
        of partition: FetchPlan.Partition,
        byID: Bool,
        _ access: Access
    ) -> ErrorCode? {
        // An id that is unknown now must not reach the reader, which might know it.
        guard let name = byID ? access.topicName(of: partition.topicID) : partition.topic else {
            return .unknownTopicId
        }
        return access.denial(of: .read, on: .topic(name))?.error
    }

    /// The results for the whole plan, from those for ``allowed``.
    func results(with read: [FetchResult]) -> [FetchResult] {
        guard !refusals.isEmpty else { return read }
        var results: [FetchResult] = []
        var rest = read[...]
        for (place, error) in refusals {
            let count = place - results.count
            results += rest.prefix(count)
            rest = rest.dropFirst(count)
            results.append(FetchResult(outcome: ReadOutcome(error: error)))
        }
        return results + rest
    }
}

extension FetchPlan.Partition {
    fileprivate func hasTopic(of other: Self) -> Bool {
        topicID == other.topicID && topic == other.topic
    }
}

/// Read on each topic of the fetch's session, or ClusterAction to fetch as a replica.
extension FetchRequest: AuthorizedRequest {
    package func authorize(_ access: Access, version: Int16) -> Authorization<Self> {
        .checkedByHandler
    }
}
