import ClusterMetadata
import KafkaMessages
import KafkaProtocol

/// An application's subtopologies and the topics between them, with indexes.
///
/// A class, so that what was derived from a topology can name it cheaply.
final class StreamsTopology {
    typealias Subtopology = StreamsGroupTopologyValue.Subtopology
    typealias TopicInfo = StreamsGroupTopologyValue.TopicInfo

    let record: StreamsGroupTopologyValue
    /// By input topic, the subtopology that reads it.
    let readers: [String: Subtopology]
    let subtopologies: [String: Subtopology]
    /// An estimate of the memory that it takes, with its ``TopologyLayout``.
    let byteCount: Int

    init(_ record: StreamsGroupTopologyValue) {
        self.record = record
        let all = record.subtopologies
        readers = Dictionary(all.flatMap { each in each.inputs.map { ($0, each) } }) { $1 }
        subtopologies = Dictionary(all.map { ($0.subtopologyId, $0) }) { $1 }
        byteCount = all.reduce(0) { $0 + 512 + 4 * $1.byteCount }
    }

    var epoch: Int32 { record.epoch }

    /// The topics that must exist before tasks are assigned.
    var requiredTopics: Set<String> {
        Set(record.subtopologies.flatMap { $0.inputs + $0.stateChangelogTopics.map(\.name) })
    }

    /// The partition count of each input topic, before copartitioning.
    ///
    /// A repartition topic without a count of its own gets that of its writer's largest input. It is
    /// left out if no path from a source topic leads to it.
    func inputCounts(sourceCount: (String) -> Int32) -> [String: Int32] {
        var counts: [String: Int32] = [:]
        for subtopology in record.subtopologies {
            for name in subtopology.sourceTopics { counts[name] = sourceCount(name) }
            for topic in subtopology.repartitionSourceTopics where topic.partitions > 0 {
                counts[topic.name] = topic.partitions
            }
        }
        var queue = record.subtopologies[...]
        var done: Set<String> = []
        while let writer = queue.popFirst() {
            guard !done.contains(writer.subtopologyId),
                let count = writer.inputs.compactMap({ counts[$0] }).max()
            else { continue }
            done.insert(writer.subtopologyId)
            for sink in writer.repartitionSinkTopics where counts[sink] == nil {
                guard let reader = readers[sink] else { continue }
                counts[sink] = count
                queue.append(reader)
            }
        }
        return counts
    }
}

extension StreamsGroupTopologyValue.Subtopology {
    var inputs: [String] { sourceTopics + repartitionSourceTopics.map(\.name) }

    var internalTopics: [StreamsTopology.TopicInfo] {
        repartitionSourceTopics + stateChangelogTopics
    }

    fileprivate var topics: [String] {
        sourceTopics + repartitionSinkTopics + internalTopics.map(\.name)
    }

    fileprivate var configTexts: [String] {
        internalTopics.flatMap(\.topicConfigs).flatMap { [$0.key, $0.value] }
    }

    fileprivate var byteCount: Int {
        copartitionGroups.reduce(([subtopologyId] + topics + configTexts).byteCount) {
            $0 + 16 + 2 * ($1.sourceTopics.count + $1.repartitionSourceTopics.count)
        }
    }
}

// MARK: Validation

extension StreamsTopology {
    private typealias Sent = StreamsGroupHeartbeatRequest

    /// The topology of a joining member, if tasks can be derived from it.
    convenience init(validating sent: StreamsGroupHeartbeatRequest.Topology) throws(GroupRefusal) {
        guard sent.epoch >= 0 else {
            throw GroupRefusal(.streamsInvalidTopologyEpoch, "the topology epoch must be 0 or more")
        }
        var record = StreamsGroupTopologyValue()
        record.epoch = sent.epoch
        var bytes = 0
        for entry in sent.subtopologies {
            guard entry.sourceTopicRegex.isEmpty else {
                throw GroupRefusal(
                    .invalidRequest,
                    "source topics cannot be patterns; name them, or use group.protocol=classic"
                )
            }
            let subtopology = Self.stored(entry)
            bytes += subtopology.byteCount
            guard bytes <= StreamsLimits.topologyBytes else {
                throw Self.invalid(
                    "it has more than \(StreamsLimits.topologyBytes) bytes; split the application"
                )
            }
            try Self.check(subtopology)
            record.subtopologies.append(subtopology)
        }
        // Streams numbers its subtopologies from the sources on; this is the order of those numbers.
        record.subtopologies.sort {
            ($0.subtopologyId.utf8.count, $0.subtopologyId)
                < ($1.subtopologyId.utf8.count, $1.subtopologyId)
        }
        self.init(record)
        try checkConnections()
    }

    private static func invalid(_ reason: String) -> GroupRefusal {
        GroupRefusal(.streamsInvalidTopology, "the topology is invalid: \(reason)")
    }

    private static func check(_ subtopology: Subtopology) throws(GroupRefusal) {
        guard subtopology.subtopologyId.wireByteCount <= StreamsLimits.idBytes else {
            throw invalid("a subtopology id has more than \(StreamsLimits.idBytes) bytes")
        }
        let name = "subtopology \(subtopology.subtopologyId)"
        for topic in subtopology.topics {
            guard InternalTopic(rawValue: topic) == nil else {
                throw invalid("\(name) uses \(topic), which belongs to the broker")
            }
            do {
                try TopicName.check(topic)
            } catch {
                throw invalid("\(name) has a topic with a wrong name; \(error.message)")
            }
        }
        guard !subtopology.inputs.isEmpty else { throw invalid("\(name) reads no topic") }
        if let topic = subtopology.stateChangelogTopics.first(where: { $0.partitions != 0 }) {
            throw invalid("the changelog \(topic.name) must leave its partition count at 0")
        }
        if let topic = subtopology.repartitionSourceTopics.first(where: { $0.partitions < 0 }) {
            throw invalid("the partition count of \(topic.name) must be 0 or more")
        }
        guard subtopology.configTexts.allSatisfy({ $0.wireByteCount <= GroupRecords.maxNameBytes })
        else { throw invalid("a topic configuration of \(name) is too long") }
        let (sources, repartitions) = (
            subtopology.sourceTopics, subtopology.repartitionSourceTopics
        )
        let isInRange = subtopology.copartitionGroups.allSatisfy { group in
            group.sourceTopics.allSatisfy { sources.indices.contains(Int($0)) }
                && group.repartitionSourceTopics.allSatisfy {
                    repartitions.indices.contains(Int($0))
                }
        }
        guard isInRange else { throw invalid("\(name) copartitions a topic that it does not read") }
    }

    private func checkConnections() throws(GroupRefusal) {
        guard subtopologies.count == record.subtopologies.count else {
            throw Self.invalid("two subtopologies have the same id")
        }
        let counts = inputCounts { _ in 1 }
        var seen: Set<String> = []
        for topic in record.subtopologies.flatMap(\.inputs) {
            guard seen.insert(topic).inserted else {
                throw Self.invalid("\(topic) is read twice; a topic has one subtopology")
            }
            guard counts[topic] != nil else {
                throw Self.invalid("no source topic leads to the repartition topic \(topic)")
            }
        }
    }

    private static func stored(_ sent: Sent.Subtopology) -> Subtopology {
        var subtopology = Subtopology()
        subtopology.subtopologyId = sent.subtopologyId
        subtopology.sourceTopics = sent.sourceTopics
        subtopology.repartitionSinkTopics = sent.repartitionSinkTopics
        subtopology.repartitionSourceTopics = sent.repartitionSourceTopics.map(stored)
        subtopology.stateChangelogTopics = sent.stateChangelogTopics.map(stored)
        subtopology.copartitionGroups = sent.copartitionGroups.map { sent in
            var group = StreamsGroupTopologyValue.CopartitionGroup()
            group.sourceTopics = sent.sourceTopics
            group.repartitionSourceTopics = sent.repartitionSourceTopics
            return group
        }
        return subtopology
    }

    private static func stored(_ sent: Sent.TopicInfo) -> TopicInfo {
        var topic = TopicInfo()
        (topic.name, topic.partitions) = (sent.name, sent.partitions)
        topic.replicationFactor = sent.replicationFactor
        topic.topicConfigs = sent.topicConfigs.map { sent in
            var config = StreamsGroupTopologyValue.TopicConfig()
            (config.key, config.value) = (sent.key, sent.value)
            return config
        }
        return topic
    }
}
