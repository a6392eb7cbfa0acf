import Bytes
import ClusterMetadata
import KafkaProtocol
import NodeCore

/// The outcome of one call to the metadata leader.
package enum MetadataAttempt: Sendable, BinaryCodable {
    /// The command took effect, and is in every image that reaches `position`, an offset of the
    /// metadata log.
    case responded(MetadataResult, position: Offset)
    /// The command did not take effect, and must not be retried.
    case refused(MetadataError)
    /// The command did not take effect, and should be sent to another node.
    case notLeading(MetadataError)
    /// The command may have taken effect, and should be resent as a retry.
    case unknown(MetadataError)

    package static let layout = Layout<Self>(cases: [
        Case(1, { .responded($1, position: $0) }) {
            if case .responded(let result, let position) = $0 { (position, result) } else { nil }
        },
        Case(2, Self.refused, as: error) {
            if case .refused(let error) = $0 { error } else { nil }
        },
        Case(3, Self.notLeading, as: error) {
            if case .notLeading(let error) = $0 { error } else { nil }
        },
        Case(4, Self.unknown, as: error) {
            if case .unknown(let error) = $0 { error } else { nil }
        },
    ])

    private static let error = Layout(
        { MetadataError($0 == .none ? .unknownServerError : $0, $1) },
        fields: Field(\.code, as: .anyErrorCode),
        Field(\.message, as: .shortText)
    ).ignoringTrailingBytes
}

extension MetadataCommand {
    /// Whether its result is of use to a node that has not applied it.
    var onlyAsksForNumber: Bool {
        switch request {
        case .registerBroker, .allocateProducerIDs: true
        default: false
        }
    }
}
