import Admin
import ClusterMetadata
import KafkaClient
import KafkaMessages
import KafkaProtocol
import NodeCore
import Platform

extension Array {
    /// The only result of a request about one item.
    func only() throws(ConsoleError) -> Element {
        guard let first, count == 1 else {
            throw ConsoleError(500, "the node responded with \(count) results instead of one")
        }
        return first
    }

    /// The only result of a request about one item; throws the error in that result, if any.
    @discardableResult
    func onlySuccess() throws(ConsoleError) -> Element where Element: ItemResult {
        let result = try only()
        try ConsoleError.check(result.errorCode, result.errorMessage)
        return result
    }
}

extension ConsoleError {
    static let groupHasMembers = ConsoleError(
        409,
        "the group has members; stop its consumers first"
    )

    static func nodeIsDown(_ node: NodeID) -> ConsoleError {
        ConsoleError(503, "node \(node) is down; retry once another has taken over")
    }

    /// The failure of a Kafka request that has no response.
    init(_ error: ClientError?, of api: APIKey, at node: NodeID) {
        switch error {
        case .unreachable: self = .nodeIsDown(node)
        case .timedOut: self.init(504, "node \(node) did not respond; retry")
        case .authentication:
            self.init(403, "a Kafka listener of node \(node) demands a login; log in as a user")
        case .unsupported(let reason): self.init(400, reason)
        case .errorCode: self.init(429, "your quota on node \(node) is used up; retry later")
        default:
            self.init(
                503,
                "node \(node) sent no usable response to \(api); retry, or use its console"
            )
        }
    }

    init(balancer error: MetadataError) {
        self = Self(code: error.code.rawValue, message: error.message) ?? Self(500, "\(error)")
    }

    /// `nil` if the Kafka error code means success.
    init?(code: Int16, message: String? = nil) {
        let error = ErrorCode(rawValue: code) ?? .unknownServerError
        let text = message.flatMap { $0.isEmpty ? nil : $0.wireText } ?? error.name
        switch error {
        case .none: return nil
        case .topicAuthorizationFailed, .groupAuthorizationFailed, .clusterAuthorizationFailed:
            self.init(403, text)
        case .unknownMemberId, .illegalGeneration, .rebalanceInProgress, .nonEmptyGroup:
            self = .groupHasMembers
        case .topicAlreadyExists, .topicDeletionDisabled, .policyViolation, .securityDisabled,
            .reassignmentInProgress, .throttlingQuotaExceeded:
            self.init(409, text)
        case .groupIdNotFound, .resourceNotFound: self.init(404, text)
        case .invalidRequest, .invalidConfig, .invalidTopicException, .invalidPartitions,
            .invalidReplicationFactor, .invalidRecord, .invalidTimestamp, .messageTooLarge,
            .recordListTooLarge, .unacceptableCredential, .unsupportedVersion,
            .invalidReplicaAssignment:
            self.init(400, text)
        default:
            self.init(error.isRetriable ? 503 : 500, error.isRetriable ? "\(text); retry" : text)
        }
    }

    /// Throws the first failure of a change; its status says "may have taken effect" if any part may have.
    static func check(partitions: [Int32: Result<some Any, ConsoleError>]) throws(ConsoleError) {
        let failures = partitions.compactMapValues { result -> ConsoleError? in
            if case .failure(let error) = result { error } else { nil }
        }
        guard let (index, first) = failures.min(by: { $0.key < $1.key }) else { return }
        let refusals = failures.values.count { $0.status < 500 }
        throw ConsoleError(
            refusals == partitions.count ? first.status : 503,
            "\(failures.count) of \(counted(partitions.count, "partition")) failed; "
                + "partition \(index): \(first.message)"
        )
    }

    static func check(_ code: Int16, _ message: String? = nil) throws(ConsoleError) {
        if let error = ConsoleError(code: code, message: message) { throw error }
    }
}
