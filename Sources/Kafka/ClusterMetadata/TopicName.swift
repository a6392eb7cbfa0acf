import KafkaProtocol

/// The rules for a topic's name that do not depend on other topics.
package enum TopicName {
    package static func check(_ name: String) throws(MetadataError) {
        let allowed = name.utf8.allSatisfy { byte in
            switch byte {
            case UInt8(ascii: "a")...UInt8(ascii: "z"), UInt8(ascii: "A")...UInt8(ascii: "Z"),
                UInt8(ascii: "0")...UInt8(ascii: "9"), UInt8(ascii: "."), UInt8(ascii: "_"),
                UInt8(ascii: "-"):
                true
            default: false
            }
        }
        guard allowed, !name.isEmpty, name.utf8.count <= 249, name != ".", name != ".." else {
            throw .init(
                .invalidTopicException,
                "a topic's name is 1 to 249 of the characters a-z A-Z 0-9 . _ -, and not '.' or '..'"
            )
        }
        guard name != InternalTopic.clusterMetadata.rawValue else {
            throw .init(.invalidTopicException, "'\(name)' is reserved for the metadata log")
        }
    }
}
