import Bytes
import KafkaMessages
import Security

extension MetadataRequest {
    /// `nil` asks for all topics; `creating` lets the broker create those that are missing.
    package init(topics names: [String]?, creating: Bool = false) {
        self.init()
        allowAutoTopicCreation = creating
        topics = names?.map { name in
            var topic = MetadataRequestTopic()
            topic.name = name
            return topic
        }
    }
}

extension SaslHandshakeRequest {
    package init(_ mechanism: SaslMechanism) {
        self.init()
        self.mechanism = mechanism.rawValue
    }
}

extension SaslAuthenticateRequest {
    package init(_ message: [UInt8]) {
        self.init()
        authBytes = ByteSlice(message)
    }
}
