import ClusterMetadata
import KafkaWire
import Platform
import Synchronization

/// The issues that the metadata leader has found per link, for the status and the health.
final class LinkIssues: Sendable {
    struct Entry: Sendable {
        var ofFollower: [String] = []
        var ofCutOver: [String] = []
        /// The differences in the last round to which the source responded.
        var differences: [Difference]?
        /// When the source last responded to a whole round.
        var followedAt: WallTime?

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
