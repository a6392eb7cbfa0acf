import ClusterMetadata
import KafkaMessages
import KafkaProtocol
import NodeCore
import Security

/// Authorizes the partitions of one fetch, and finds their Raft groups.
struct FetchAuthorization {
    enum Source: Equatable {
        case group(UInt64)
        case refused(ErrorCode)
    }

    /// The inputs of the decisions; a session reuses its decisions while these stay the same.
    struct Basis: Equatable {
        fileprivate let access: Access
        fileprivate let imageVersion: UInt64
        fileprivate let isFromConsumer: Bool

        static func == (left: Self, right: Self) -> Bool {
            left.access.isSame(as: right.access) && left.imageVersion == right.imageVersion
                && left.isFromConsumer == right.isFromConsumer
        }
    }

    private enum Topic {
        case readable(PartitionList)
        case refused(ErrorCode)
    }

    let basis: Basis
    private let published: PublishedImage
    private let byID: Bool
    private let isRefusedReplica: Bool
    /// The last topic that was looked up, since a topic's partitions are mostly consecutive.
    private var last: (key: FetchSession.Key, topic: Topic)?

    init(_ access: Access, isFromConsumer: Bool, byID: Bool, in published: PublishedImage) {
        basis = Basis(
            access: access,
            imageVersion: published.version,
            isFromConsumer: isFromConsumer
        )
        self.published = published
        self.byID = byID
        isRefusedReplica = !isFromConsumer && access.denial(of: .clusterAction, on: .cluster) != nil
    }

    /// Whether no metadata has been published since this value was created.
    var isCurrent: Bool { published.version == basis.imageVersion }

    mutating func source(of key: FetchSession.Key) -> Source {
        let topic: Topic
        if let last, last.key.hasTopic(of: key) {
            topic = last.topic
        } else {
            topic = lookUp(key)
            last = (key, topic)
        }
        switch topic {
        case .refused(let error): return .refused(error)
        case .readable(let partitions):
            guard key.index >= 0, Int(key.index) < partitions.count else {
                return .refused(.unknownTopicOrPartition)
            }
            return .group(partitions[Int(key.index)].groupID)
        }
    }

    private func lookUp(_ key: FetchSession.Key) -> Topic {
        if isRefusedReplica { return .refused(.topicAuthorizationFailed) }
        let access = basis.access
        if basis.isFromConsumer, !access.isUnrestricted {
            // Refuse an unknown id here, because a second lookup might find the topic without an
            // ACL check.
            guard let name = byID ? access.topicName(of: key.topicID) : key.topic else {
                return .refused(.unknownTopicId)
            }
            if let denial = access.denial(of: .read, on: .topic(name)) {
                return .refused(denial.error)
            }
        }
        let partitions = published.read { [byID] in
            (byID ? $0.topic(key.topicID) : $0.topic(key.topic))?.partitions
        }
        return partitions.map(Topic.readable)
            ?? .refused(byID ? .unknownTopicId : .unknownTopicOrPartition)
    }
}

/// Requires Read on each topic of the fetch's session, or ClusterAction to fetch as a replica.
extension FetchRequest: AuthorizedRequest {
    package func authorize(_ access: Access, version: Int16) -> Authorization<Self> {
        .checkedByHandler
    }
}
