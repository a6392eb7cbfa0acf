import Bytes
import KafkaMessages
import Raft

/// What the cluster knows of a node that starts without a log of the metadata.
struct Introduction: Sendable, BinaryCodable {
    /// The data directory it counts with; zero if it is new, or may be replaced.
    var directory = KafkaUUID.zero
    /// The term of whoever tells: the node may have voted up to there, on a disk that is gone.
    var term = Term.zero
    /// How far the metadata has come, and with it all that the node may have promised before; `nil`
    /// for one that may found the cluster with the others.
    var end: LogIndex?

    static let layout = Layout(
        { Self(directory: $0, term: Term($1), end: $2 == 0 ? nil : LogIndex($2)) },
        fields: Field(\.directory),
        Field(\.term.rawValue),
        Field { $0.end?.rawValue ?? 0 }
    ).ignoringTrailingBytes
}
