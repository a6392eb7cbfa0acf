import ClusterMetadata
import KafkaProtocol
import KafkaWire

/// Calls of one manager each, as a decision of their own.
extension MetadataController {
    mutating func createTopic(
        _ topic: NewTopic,
        id: KafkaUUID,
        validateOnly: Bool = false
    ) throws(MetadataError) -> Decision<MetadataImage.Topic> {
        try decide { (draft) throws(MetadataError) in
            try TopicManager.create(topic, id: id, validateOnly: validateOnly, in: &draft)
        }
    }

    mutating func deleteTopic(_ topic: MetadataImage.Topic) throws(MetadataError) -> Decision<Void>
    {
        try decide { (draft) throws(MetadataError) in try TopicManager.delete(topic, in: &draft) }
    }

    mutating func addPartitions(
        to name: String,
        count: Int32,
        assignments: [[NodeID]]?,
        validateOnly: Bool
    ) throws(MetadataError) -> Decision<Void> {
        try decide { (draft) throws(MetadataError) in
            try TopicManager.addPartitions(
                to: name,
                count: count,
                assignments: assignments,
                validateOnly: validateOnly,
                in: &draft
            )
        }
    }

    mutating func alterTopicConfigs(
        _ name: String,
        _ changes: ConfigurationManager.Changes,
        validateOnly: Bool
    ) throws(MetadataError) -> Decision<Void> {
        try decide { (draft) throws(MetadataError) in
            try ConfigurationManager.alterTopic(
                name,
                changes,
                validateOnly: validateOnly,
                in: &draft
            )
        }
    }

    mutating func alterBrokerConfigs(
        _ changes: ConfigurationManager.Changes,
        validateOnly: Bool
    ) throws(MetadataError) -> Decision<Void> {
        try decide { (draft) throws(MetadataError) in
            try ConfigurationManager.alterDefaults(changes, validateOnly: validateOnly, in: &draft)
        }
    }
}
