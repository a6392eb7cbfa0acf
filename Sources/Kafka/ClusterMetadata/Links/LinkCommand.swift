import KafkaProtocol
import KafkaWire
import Platform

/// A change of links or their topics; it needs ``FeatureLevel/level3``, and may be sent again.
package enum LinkCommand: Sendable, Equatable {
    /// A new mirror of a topic of the source.
    package struct NewMirror: Sendable, Equatable {
        package var topic: MetadataCommand.TopicCreation
        package var sourceTopicID: KafkaUUID
        /// The highest leader epoch of the source's partitions; the mirror's epochs begin above it.
        package var sourceEpoch: LeaderEpoch
        /// A topic of the same name: a rejoining one is quarantined, and a mirror is deleted.
        package var replacing: KafkaUUID?

        package init(
            _ topic: MetadataCommand.TopicCreation,
            sourceTopicID: KafkaUUID,
            sourceEpoch: LeaderEpoch,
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
        /// The offsets of the promotion, per partition.
        package var offsets: [Offset]
        package var promotedAt: WallTime
        package var mayMoveAside: Bool

        package init(
            topicID: KafkaUUID,
            sourceTopicID: KafkaUUID,
            offsets: [Offset],
            promotedAt: WallTime,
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
    /// Takes effect only if the first value is still current.
    case replace(ClusterLink, with: ClusterLink)
    /// Refused while the link has a topic that is not promoted.
    case delete(id: KafkaUUID)
    /// Each topic has its own outcome.
    case addTopics(linkID: KafkaUUID, [NewMirror])
    /// Each topic has its own outcome.
    case addPartitions([MetadataCommand.PartitionGrowth])
    /// Atomic.
    case rejoin(linkID: KafkaUUID, [Rejoin])
    /// Atomic, and only from the given states.
    case transition([Transition])
    /// Begins or cancels a planned promotion: a transition, with its terms. Since level 4.
    case promotion(linkID: KafkaUUID, PromotionTerms, [Transition])
    /// Makes the link mirror promoted topics again that were deleted here. Since level 4.
    case reclaim(linkID: KafkaUUID, topics: [String])
    /// Cancels the promotion that the topic is draining for; changes nothing once that is committing.
    /// Below level 6 the failure must be ``TopicFailure/stored(at:)`` that level.
    case fail(topicID: KafkaUUID, TopicFailure)
    /// New producers get ids above this id, which was seen on the source.
    case raiseProducerIDs(above: Int64)
    /// Sets or removes ACLs, quotas and credentials; each has an outcome. See ``CopiedRules``.
    case followRules(linkID: KafkaUUID, [SecurityRecord])
    /// Makes the link the owner of these local rules and users; needs ``FeatureLevel/level4``.
    case adoptRules(linkID: KafkaUUID, [SecurityRecord])
    /// Takes effect only while the stored link has the given link's addresses and credentials;
    /// needs ``FeatureLevel/level4``.
    case rememberBrokers(of: ClusterLink, [BrokerEndpoint])
}
