import ObjectStorage
import Platform

/// What the shards of a node share to use the object store.
struct NodeObjectStorage: Sendable {
    let settings: ObjectStorageSettings
    let bucket: Bucket

    /// `nil` for a node without an object store.
    init?(_ node: Node.Settings, on platform: any HostPlatform, metrics: MetricsRegistry) {
        guard let settings = node.objectStorage else { return nil }
        self.settings = settings
        bucket = Bucket(
            settings.store,
            loop: platform.loops[0],
            generator: platform.makeGenerator(),
            metrics: metrics
        )
    }
}
