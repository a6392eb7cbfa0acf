import ClusterMetadata
import KafkaMessages
import NodeCore
import Security

/// Caches the metadata lookups of a connection's last request until the metadata changes.
///
/// Most requests resemble the previous one, and so need neither the image's node-wide lock nor a
/// hash. Confined to the loop of its connection.
package final class ConnectionCache {
    private var lastAccess: (access: Access, imageVersion: UInt64)?
    private var lastTopic: MetadataImage.Topic?
    private var topicImageVersion: UInt64 = 0

    /// The permissions of a request that starts now.
    func access(_ control: AccessControl, client: ClientIdentity, api: APIKey) -> Access {
        let version = control.authorizer.published.version
        if let lastAccess, lastAccess.imageVersion == version, lastAccess.access.isOf(client, api) {
            return lastAccess.access
        }
        let access = Access(control, client: client, api: api)
        lastAccess = (access, version)
        return access
    }

    /// The topic as the published image has it.
    package func topic(_ key: TopicKey, in published: PublishedImage) -> MetadataImage.Topic? {
        let version = published.version
        if version == topicImageVersion, let lastTopic, key.names(lastTopic) { return lastTopic }
        lastTopic = key.topic(in: published)
        topicImageVersion = version
        return lastTopic
    }

    /// How a request names a topic.
    package enum TopicKey {
        case name(String)
        case id(KafkaUUID)

        package func topic(in published: PublishedImage) -> MetadataImage.Topic? {
            switch self {
            case .name(let name): published.read { $0.topic(name) }
            case .id(let id): published.read { $0.topic(id) }
            }
        }

        fileprivate func names(_ topic: MetadataImage.Topic) -> Bool {
            switch self {
            case .name(let name): name == topic.name
            case .id(let id): id == topic.id
            }
        }
    }
}
