import KafkaWire

/// A change of links or their topics; it needs ``FeatureLevel/level3``, and may be sent again.
package enum LinkCommand: Sendable, Equatable {
    /// A new mirror of a topic of the source.
    package struct NewMirror: Sendable, Equatable {
        package var topic: MetadataCommand.TopicCreation
        package var sourceTopicID: KafkaUUID
        /// The highest leader epoch of the source's partitions; ours begin above it.
        package var sourceEpoch: Int32
        /// A rejoining topic of that name, which goes to the quarantine.
        package var replacing: KafkaUUID?

        package init(
            _ topic: MetadataCommand.TopicCreation,
            sourceTopicID: KafkaUUID,
            sourceEpoch: Int32,
            replacing: KafkaUUID? = nil
        ) {
            self.topic = topic
            self.sourceTopicID = sourceTopicID
            self.sourceEpoch = sourceEpoch
            self.replacing = replacing
        }
    }

    /// A local topic from which the source's was promoted.
    package struct Rejoin: Sendable, Equatable {
        package var topicID: KafkaUUID
        package var sourceTopicID: KafkaUUID
        /// Of the promotion, by partition.
        package var offsets: [Int64]
        /// In milliseconds since 1970.
        package var promotedAt: Int64
        package var mayMoveAside: Bool

        package init(
            topicID: KafkaUUID,
            sourceTopicID: KafkaUUID,
            offsets: [Int64],
            promotedAt: Int64,
            mayMoveAside: Bool
        ) {
            self.topicID = topicID
            self.sourceTopicID = sourceTopicID
            self.offsets = offsets
            self.promotedAt = promotedAt
            self.mayMoveAside = mayMoveAside
        }
    }

    package struct Transition: Sendable, Equatable {
        package var topicID: KafkaUUID
        package var from: TopicMirror.State
        package var to: TopicMirror.State

        package init(_ topicID: KafkaUUID, from: TopicMirror.State, to: TopicMirror.State) {
            self.topicID = topicID
            self.from = from
            self.to = to
        }
    }

    case create(ClusterLink)
    /// Takes effect only if the first is current.
    case replace(ClusterLink, with: ClusterLink)
    /// Refused while it has a topic that is not promoted.
    case delete(id: KafkaUUID)
    /// Each has an outcome.
    case addTopics(linkID: KafkaUUID, [NewMirror])
    /// Each has an outcome.
    case addPartitions([MetadataCommand.PartitionGrowth])
    /// All or none.
    case rejoin(linkID: KafkaUUID, [Rejoin])
    /// All or none, and only from the given states.
    case transition([Transition])
    /// Begins or cancels a planned promotion: a transition, with its terms. Since level 4.
    case promotion(linkID: KafkaUUID, PromotionTerms, [Transition])
    /// Has the link mirror promoted topics again that were deleted here. Since level 4.
    case reclaim(linkID: KafkaUUID, topics: [String])
    /// Cancels the promotion that the topic is draining for; changes nothing once that is committing.
    case fail(topicID: KafkaUUID, reason: String)
    /// New producers get higher ids than this one of the source's.
    case raiseProducerIDs(above: Int64)
    /// Sets or removes ACLs, quotas and credentials; each has an outcome. See ``CopiedRules``.
    case followRules(linkID: KafkaUUID, [SecurityRecord])
    /// Makes these of the cluster's own rules and users the link's; needs ``FeatureLevel/level4``.
    case adoptRules(linkID: KafkaUUID, [SecurityRecord])
    /// Takes effect only while the link has this one's addresses and credentials, and from
    /// ``FeatureLevel/level4`` on.
    case rememberBrokers(of: ClusterLink, [BrokerEndpoint])
}
