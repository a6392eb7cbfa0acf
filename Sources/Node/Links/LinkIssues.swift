import ClusterMetadata
import KafkaWire
import Synchronization

/// What the metadata leader's work on each link has run into, for the status and the health.
final class LinkIssues: Sendable {
    struct Entry: Sendable {
        var ofFollower: [String] = []
        var ofCutOver: [String] = []
        /// Of the last round that the source answered.
        var differences: [Difference]?
        /// When the source last answered a whole round, in milliseconds since 1970.
        var followedAt: Int64?

        var issues: [String] { ofCutOver + ofFollower }
    }

    private let entries = Mutex<[KafkaUUID: Entry]>([:])

    subscript(link: KafkaUUID) -> Entry { entries.withLock { $0[link] } ?? Entry() }

    func update(_ link: KafkaUUID, _ change: (inout Entry) -> Void) {
        entries.withLock { change(&$0[link, default: Entry()]) }
    }

    func keep(only links: [KafkaUUID]) {
        entries.withLock { $0 = $0.filter { links.contains($0.key) } }
    }
}
