import Bytes
import ClusterMetadata
import KafkaProtocol

/// What came of asking the metadata's leader once.
package enum MetadataAttempt: Sendable, BinaryCodable {
    /// Done, and part of every image that reaches `position`, an offset of the metadata's log.
    case responded(MetadataResult, position: Int64)
    /// Not done, and not to be tried again.
    case refused(MetadataError)
    /// Not done: to be tried with another node.
    case notLeading(MetadataError)
    /// Perhaps done: to be sent again as a retry.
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
