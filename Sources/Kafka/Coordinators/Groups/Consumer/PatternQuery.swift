import ClusterMetadata
import KafkaMessages
import Patterns
import Platform

/// A request to match a group's patterns against the names of all topics, away from the event loop.
///
/// The result goes to ``GroupCoordinatorShard/patternsResolved(_:of:now:)``.
package struct PatternQuery: Sendable {
    package let group: String
    package let patterns: [String]
    package let image: MetadataImage
    /// Per pattern, the topics that its last user may see; missing before that member's first
    /// heartbeat.
    package let visibility: [String: any TopicVisibility]

    /// Sorted; its cost grows with the number of topics.
    package var topicNames: [String] { image.sortedTopics.map(\.name) }

    /// The names that a pattern matches as a whole, in their order.
    package static func matches(of pattern: String, in names: some Sequence<String>) -> [String] {
        // A member's pattern has compiled before it was committed.
        guard let compiled = try? Pattern(pattern.wireText) else { return [] }
        return names.filter(compiled.matchesWhole)
    }
}

/// Differs between two images of a cluster if their topics or partition counts do.
struct TopicsVersion: Equatable {
    private let nextRaftGroupID: UInt64
    private let topicCount: Int
    private let endedActs: Int64

    /// Every new partition takes a Raft group id, a topic returns only as its act ends, and a
    /// deletion alone lowers the count.
    init(_ image: MetadataImage) {
        nextRaftGroupID = image.nextGroupID
        topicCount = image.topicCount
        endedActs = image.undo.nextID - Int64(image.undo.count)
    }
}

/// When to resolve the patterns of one group again.
struct PatternRefresh {
    /// The minimum time between two resolutions.
    private static let interval: Milliseconds = 1_000

    private enum State {
        case idle(notBefore: Uptime)
        case running
    }

    private var state = State.idle(notBefore: .min)
    /// The topics that the last resolution saw.
    private var topics: TopicsVersion?

    /// Whether a resolution is due; if so it counts as running.
    mutating func begin(_ current: TopicsVersion, _ isIncomplete: Bool, now: Uptime) -> Bool {
        guard case .idle(let notBefore) = state, notBefore <= now, isIncomplete || topics != current
        else { return false }
        (state, topics) = (.running, current)
        return true
    }

    /// Whether a resolution was running.
    mutating func end(now: Uptime) -> Bool {
        guard case .running = state else { return false }
        state = .idle(notBefore: now + Self.interval)
        return true
    }

    /// The last result was not committed.
    mutating func invalidate() { topics = nil }
}
