import ClusterMetadata
import KafkaMessages
import KafkaProtocol
import Platform
import Synchronization

/// Looks up topic configurations in metadata that is as new as the request.
///
/// A node may lead partitions while its own metadata is behind: after a restart, while it is cut off
/// from the metadata leader, or once its metadata replica has failed.
package actor CurrentConfigurations: LoopActor {
    private struct Connection {
        weak var metadata: (any MetadataStore & AnyObject)?
    }

    package nonisolated let loop: EventLoop
    private let nodeID: NodeID
    private let staticConfigs: [String: String]
    private let connection = Mutex(Connection())
    private var running: Task<MetadataImage?, Never>?
    /// Begins after `running`; all requests until then share it.
    private var next: Task<MetadataImage?, Never>?

    init(nodeID: NodeID, staticConfigs: [String: String], loop: EventLoop) {
        self.nodeID = nodeID
        self.staticConfigs = staticConfigs
        self.loop = loop
    }

    /// Until this is called, no configuration is known.
    package nonisolated func connect(_ metadata: any MetadataStore & AnyObject) {
        connection.withLock { $0.metadata = metadata }
    }

    /// `nil` if the metadata leader cannot be asked.
    func image() async -> MetadataImage? {
        let read = next ?? Task(executorPreference: loop) { await self.readImage() }
        next = read
        return await read.value
    }

    /// The topic's acts that are not final.
    ///
    /// - Returns: `nil` if `used` is not its configuration, or the metadata leader cannot be asked.
    func acts(
        ofTopic id: KafkaUUID,
        ifCurrent used: EffectiveTopicConfiguration
    ) async -> [UndoAct]? {
        guard let image = await image(), let topic = image.storedTopic(id),
            configuration(of: topic, in: image) == used
        else { return nil }
        return image.undo.acts(of: id).filter { !$0.isPurging }
    }

    nonisolated func configuration(
        of topic: MetadataImage.Topic,
        in image: MetadataImage
    ) -> EffectiveTopicConfiguration {
        TopicConfigurationResolver(image).configuration(
            of: topic,
            on: nodeID,
            staticBroker: staticConfigs
        )
    }

    private func readImage() async -> MetadataImage? {
        _ = await running?.value
        // A read that began before its request could miss a change.
        precondition(running == nil && next != nil, "two reads of the metadata overlap")
        running = next.take()
        defer { running = nil }
        return try? await connection.withLock({ $0.metadata })?.linearizableImage()
    }
}
