import KafkaMessages
import KafkaProtocol
import Platform

/// The sender of an offset commit, as the request identifies it.
struct Committer {
    enum Source: Equatable {
        case offsetCommit(version: Int16)
        case transaction
    }

    struct Partition {
        let topic: String
        let topicID: KafkaUUID
        let index: Int32
    }

    let group: String
    let memberID: String
    let instanceID: String?
    /// The generation or the member epoch; negative for a committer outside the group.
    let epoch: GroupEpoch
    let source: Source
    /// Called only if `epoch` is not current.
    let partitions: () -> [Partition]

    /// A transactional producer that names no member, which a group accepts unless a rewind fences it.
    var isAnonymousProducer: Bool {
        source == .transaction && epoch < 0 && memberID.isEmpty && instanceID == nil
    }
}
