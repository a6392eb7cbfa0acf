import KafkaMessages
import KafkaProtocol

extension CreateTopicsRequest {
    /// A count of -1 asks for the broker's default.
    package init(
        _ names: [String],
        partitions: Int32,
        replicas: Int16,
        configs: [ConfigChange] = [],
        timeoutMs: Int32
    ) {
        self.init()
        self.timeoutMs = timeoutMs
        let entries = configs.map { key, value in
            var entry = CreatableTopicConfig()
            (entry.name, entry.value) = (key, value)
            return entry
        }
        topics = names.map { name in
            var topic = CreatableTopic()
            (topic.name, topic.configs) = (name, entries)
            (topic.numPartitions, topic.replicationFactor) = (partitions, replicas)
            return topic
        }
    }
}

extension CreatePartitionsRequest {
    /// The controller places the new partitions.
    package init(topic: String, total: Int32, timeoutMs: Int32) {
        self.init()
        var entry = CreatePartitionsTopic()
        (entry.name, entry.count, entry.assignments) = (topic, total, nil)
        (topics, self.timeoutMs) = ([entry], timeoutMs)
    }
}

extension DeleteTopicsRequest {
    /// By id, so that a new topic with the same name is never deleted; needs version 6.
    package init(ids: [KafkaUUID], timeoutMs: Int32) {
        self.init()
        self.timeoutMs = timeoutMs
        topics = ids.map { id in
            var topic = DeleteTopicState()
            topic.topicId = id
            return topic
        }
    }
}
