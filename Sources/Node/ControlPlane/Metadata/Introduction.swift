import Bytes
import KafkaMessages
import Raft

/// The cluster's response to a node that starts without a metadata log.
struct Introduction: Sendable, BinaryCodable {
    /// The node's registered data directory; zero if the node is new or may be replaced.
    var directory = KafkaUUID.zero
    /// The responder's term: the node may have voted up to that term, on a disk that is gone.
    var term = Term.zero
    /// The metadata's commit index, which covers everything that the node may have acknowledged.
    ///
    /// It is `nil` for a node that may form the cluster with the others.
    var end: LogIndex?

    static let layout = Layout(
        { Self(directory: $0, term: Term($1), end: $2 == 0 ? nil : LogIndex($2)) },
        fields: Field(\.directory),
        Field(\.term.rawValue),
        Field { $0.end?.rawValue ?? 0 }
    ).ignoringTrailingBytes
}
