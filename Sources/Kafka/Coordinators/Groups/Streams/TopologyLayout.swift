import ClusterMetadata
import KafkaMessages

/// A status of the group that a heartbeat response reports to a member.
package struct StreamsStatus: Error, Equatable {
    package enum Code: Int8, Sendable {
        case staleTopology, missingSourceTopics, incorrectlyPartitionedTopics
        case missingInternalTopics, shutdownApplication, assignmentDelayed, missingClientTags
    }

    let code: Code
    let detail: String

    init(_ code: Code, _ detail: String) {
        self.code = code
        self.detail = detail
    }
}

/// The tasks and internal topics of a topology, as a function of the topics that exist.
struct TopologyLayout {
    let topology: StreamsTopology
    let topics: TopicsVersion
    let metadataHash: Int64
    /// By subtopology id.
    private(set) var taskCounts: [String: Int32] = [:]
    /// The partition count that each repartition and changelog topic must have.
    private(set) var partitionCounts: [String: Int32] = [:]
    /// The internal topics to create, with their partition counts.
    private(set) var missingTopics: [StreamsTopology.TopicInfo] = []
    /// Why no tasks can be assigned.
    private(set) var failure: StreamsStatus?

    init(_ topology: StreamsTopology, in image: MetadataImage) {
        self.topology = topology
        topics = TopicsVersion(image)
        metadataHash = StableHash.hash(ofTopics: topology.requiredTopics, in: image)
        let existing = { (name: String) in image.topic(name).map { Int32($0.partitions.count) } }
        do {
            try countPartitions(existing)
            try findMissingTopics(existing)
        } catch {
            failure = error
        }
    }

    var isReady: Bool { failure == nil }

    private var subtopologies: [StreamsTopology.Subtopology] { topology.record.subtopologies }

    func contains(_ task: TaskID) -> Bool {
        task.partition >= 0 && task.partition < taskCounts[task.subtopology] ?? 0
    }

    private mutating func countPartitions(_ existing: (String) -> Int32?) throws(StreamsStatus) {
        let missing = subtopologies.flatMap(\.sourceTopics).filter { existing($0) == nil }
        guard missing.isEmpty else {
            throw StreamsStatus(
                .missingSourceTopics,
                "source topics are missing: \(Self.summary(missing)); create them"
            )
        }
        var counts = topology.inputCounts { existing($0) ?? 0 }
        for subtopology in subtopologies {
            for group in subtopology.copartitionGroups {
                try Self.copartition(group, of: subtopology, &counts, existing)
            }
        }
        for subtopology in subtopologies {
            let tasks = subtopology.inputs.compactMap { existing($0) ?? counts[$0] }.max() ?? 0
            taskCounts[subtopology.subtopologyId] = tasks
            for topic in subtopology.repartitionSourceTopics {
                partitionCounts[topic.name] = counts[topic.name]
            }
            // An input topic can serve as its table's changelog, and stays what it is.
            for topic in subtopology.stateChangelogTopics where topology.readers[topic.name] == nil
            {
                partitionCounts[topic.name] = tasks
            }
        }
        let total = taskCounts.values.reduce(0) { $0 + Int($1) }
        guard total <= StreamsLimits.tasks else {
            throw Self.mismatch(
                "the topology has \(total) tasks, and a group may have \(StreamsLimits.tasks); "
                    + "use fewer partitions"
            )
        }
    }

    /// Gives the group's repartition topics the count of its sources, else of its fixed topics, else
    /// of its largest topic.
    private static func copartition(
        _ group: StreamsGroupTopologyValue.CopartitionGroup,
        of subtopology: StreamsTopology.Subtopology,
        _ counts: inout [String: Int32],
        _ existing: (String) -> Int32?
    ) throws(StreamsStatus) {
        let repartitions = subtopology.repartitionSourceTopics.elements(
            at: group.repartitionSourceTopics
        )
        let fixed =
            subtopology.sourceTopics.elements(at: group.sourceTopics)
            + repartitions.filter { $0.partitions > 0 }.map(\.name)
        let fixedCounts = Set(fixed.compactMap { counts[$0] })
        guard fixedCounts.count <= 1 else {
            let listed = fixed.map { "\($0) (\(counts[$0] ?? 0))" }
            throw mismatch("joined topics need the same number of partitions: \(summary(listed))")
        }
        let count =
            fixedCounts.first
            ?? repartitions.compactMap { existing($0.name) ?? counts[$0.name] }.max()
        for topic in repartitions { counts[topic.name] = count }
    }

    private mutating func findMissingTopics(_ existing: (String) -> Int32?) throws(StreamsStatus) {
        var missing: [StreamsTopology.TopicInfo] = []
        var seen: Set<String> = []
        for var topic in subtopologies.flatMap(\.internalTopics) {
            guard let count = partitionCounts[topic.name], seen.insert(topic.name).inserted else {
                continue
            }
            guard let found = existing(topic.name) else {
                topic.partitions = count
                missing.append(topic)
                continue
            }
            guard found == count else {
                throw Self.mismatch(
                    "the internal topic \(topic.name) has \(found) partitions and needs \(count); "
                        + "reset the application"
                )
            }
        }
        guard !missing.isEmpty else { return }
        missingTopics = missing
        throw StreamsStatus(
            .missingInternalTopics,
            "internal topics are missing: \(Self.summary(missing.map(\.name)))"
        )
    }

    private static func mismatch(_ detail: String) -> StreamsStatus {
        StreamsStatus(.incorrectlyPartitionedTopics, detail)
    }

    private static func summary(_ names: [String]) -> String {
        let shown = 10
        let rest = names.count > shown ? " and \(names.count - shown) more" : ""
        return names.sorted().prefix(shown).joined(separator: ", ") + rest
    }
}

extension Array {
    /// Skips what is out of range: a topology from the log was not checked by this node.
    fileprivate func elements(at positions: [Int16]) -> [Element] {
        positions.map(Int.init).filter(indices.contains).map { self[$0] }
    }
}
