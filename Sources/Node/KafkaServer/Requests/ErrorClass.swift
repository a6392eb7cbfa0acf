import KafkaMessages
import KafkaProtocol

/// What an error in a response means to an operator.
package enum ErrorClass: String, Sendable {
    /// A step of the protocol, a redirect, or the result of a lookup; healthy clients get these.
    case routine
    /// The request is wrong or not allowed.
    case refused
    /// The cluster could not serve a valid request.
    case failed

    package init(_ code: ErrorCode, in api: APIKey) {
        switch code {
        // Leaders and coordinators move; the health reports those that stay away.
        case .notLeaderOrFollower, .leaderNotAvailable, .fencedLeaderEpoch, .unknownLeaderEpoch,
            .offsetNotAvailable, .notController, .notCoordinator, .coordinatorNotAvailable,
            .coordinatorLoadInProgress, .rebootstrapRequired:
            self = .routine
        // Steps of groups, transactions and sessions.
        case .memberIdRequired, .rebalanceInProgress, .staleMemberEpoch, .concurrentTransactions,
            .unstableOffsetCommit, .fetchSessionIdNotFound, .invalidFetchSessionEpoch,
            .fetchSessionTopicIdError, .shareSessionNotFound, .invalidShareSessionEpoch,
            .unknownSubscriptionId:
            self = .routine
        // There was nothing to do.
        case .none, .topicAlreadyExists, .electionNotNeeded, .noReassignmentInProgress:
            self = .routine
        case .unsupportedVersion where api == .apiVersions: self = .routine
        case .unknownTopicOrPartition, .unknownTopicId, .groupIdNotFound, .transactionalIdNotFound,
            .resourceNotFound, .securityDisabled:
            self = Self.lookups.contains(api) ? .routine : .refused
        case .unknownServerError, .requestTimedOut, .brokerNotAvailable, .replicaNotAvailable,
            .networkException, .notEnoughReplicas, .notEnoughReplicasAfterAppend,
            .kafkaStorageError, .preferredLeaderNotAvailable, .eligibleLeadersNotAvailable,
            .shareSessionLimitReached:
            self = .failed
        default: self = .refused
        }
    }

    /// The APIs with which clients find out whether something exists.
    private static let lookups: [APIKey] = [
        .metadata, .describeTopicPartitions, .describeConfigs, .offsetFetch, .describeGroups,
        .consumerGroupDescribe, .shareGroupDescribe, .streamsGroupDescribe,
        .describeShareGroupOffsets, .describeTransactions, .describeAcls,
        .describeUserScramCredentials,
    ]
}
