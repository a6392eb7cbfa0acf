import KafkaClient
import KafkaMessages
import KafkaProtocol
import Patterns
import Platform

/// The partitions that `consume` reads: those of the named topics, and of the topics that match.
struct TopicSelection {
    private static let refreshInterval = Nanoseconds.seconds(3)

    /// Sorted.
    private(set) var partitions: [TopicPartition] = []
    private(set) var topics: [String: KafkaUUID] = [:]
    private let names: [String]
    private let pattern: Pattern?
    /// Empty for all.
    private let indexes: Set<Int32>
    private let cluster: ClusterClient
    private var nextRefresh: MonotonicTime = 0

    init(
        names: [String],
        pattern: Pattern?,
        indexes: Set<Int32>,
        in cluster: ClusterClient
    ) async throws {
        self.names = names.distinct
        self.pattern = pattern
        self.indexes = indexes
        self.cluster = cluster
        try await reload()
    }

    /// Reloads the partitions every few seconds, and then returns true; a failure changes nothing.
    @discardableResult
    mutating func refresh() async -> Bool {
        guard cluster.loop.clock.monotonic >= nextRefresh else { return false }
        return (try? await reload()) != nil
    }

    private mutating func reload() async throws {
        nextRefresh = cluster.loop.clock.monotonic + Self.refreshInterval
        var found: [MetadataResponse.MetadataResponseTopic] = []
        if !names.isEmpty {
            let metadata = try await cluster.metadata(of: names)
            for name in names { found.append(try metadata.topic(name)) }
        }
        if let pattern {
            found += try await cluster.metadata(of: nil).topics.filter {
                !$0.isInternal && $0.name.map(pattern.matchesWhole) == true
            }
        }
        var (chosen, ids): (Set<TopicPartition>, [String: KafkaUUID]) = ([], [:])
        for topic in found {
            let (name, all) = (topic.name ?? "", topic.partitions.map(\.partitionIndex))
            if let missing = indexes.subtracting(all).min(), names.contains(name) {
                throw CommandError.noPartition(missing, of: name, count: all.count)
            }
            for index in all where indexes.isEmpty || indexes.contains(index) {
                chosen.insert(TopicPartition(topic: name, partition: index))
            }
            ids[name] = topic.topicId
        }
        (partitions, topics) = (chosen.sorted(), ids)
    }
}
