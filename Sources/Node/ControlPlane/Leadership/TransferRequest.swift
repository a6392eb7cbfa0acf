import Admin
import Bytes
import KafkaProtocol
import NodeCore
import Platform

/// The request that a partition's leader hand over to another node.
struct TransferRequest: Sendable, Equatable, BinaryCodable {
    var id: TopicPartition
    var node: NodeID

    init(_ id: TopicPartition, to node: NodeID) {
        self.id = id
        self.node = node
    }

    static let layout = Layout(
        { Self(TopicPartition(topic: $2, partition: $1), to: $0) },
        fields: Field(\.node, as: Int32.layout.nonNegative.typed(as: NodeID.self)),
        Field(\.id.partition),
        Field(\.id.topic, as: .shortText)
    ).ignoringTrailingBytes
}

extension LeadershipTransfer: BinaryCodable {
    package static let layout = Layout<Self>(cases: [
        Case(1, .transferred),
        Case(2, .alreadyLeader),
        Case(3, .unknownPartition),
        Case(4, Self.notAReplica, as: .list(Int32.layout, count: .uint16)) {
            if case .notAReplica(let replicas) = $0 { replicas } else { nil }
        },
        Case(5, .leaderless),
        Case(6, Self.targetUnavailable, as: .shortText) {
            if case .targetUnavailable(let reason) = $0 { reason } else { nil }
        },
        Case(7, .busy),
        Case(8, .timedOut),
        Case(9, Self.failed, as: .shortText) {
            if case .failed(let reason) = $0 { reason } else { nil }
        },
    ]).ignoringTrailingBytes
}
