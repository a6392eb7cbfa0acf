import ObjectStorage
import Platform

/// The state that a node's shards share to use the object store.
package struct NodeObjectStorage: Sendable {
    package let settings: ObjectStorageSettings
    package let bucket: Bucket
    package let reader: RemoteReader
    /// By loop: reads batches and lays out objects for its uploader.
    let buildWorkers: [Worker]
    /// Rewrites and checks objects that are in the store; no new upload waits for it.
    package let uploadWorker: Worker
    let uploadSlots: UploadSlots
    /// Free space that ``DiskHeadroom`` keeps.
    let headroomBytes: Int
    let uploadMetrics: UploadMetrics

    package init(
        _ settings: ObjectStorageSettings,
        memoryBytes: Int,
        on platform: any HostPlatform,
        metrics: MetricsRegistry
    ) {
        self.settings = settings
        uploadWorker = platform.makeWorker(name: "uploads")
        buildWorkers = platform.loops.map { _ in platform.makeWorker(name: "object-builds") }
        for worker in buildWorkers { worker.reuseLargeBuffers() }
        uploadSlots = UploadSlots(
            shared: memoryBytes / 8 / settings.uploadBytes,
            loops: platform.loops.count
        )
        headroomBytes = memoryBytes / 2
        uploadMetrics = UploadMetrics(in: metrics)
        bucket = Bucket(
            settings.store,
            silenceMilliseconds: settings.silenceMilliseconds,
            loop: platform.loops[0],
            generator: platform.makeGenerator(),
            metrics: metrics
        )
        reader = RemoteReader(
            bucket.reader,
            cacheBytes: settings.cacheBytes ?? memoryBytes / 8,
            blockBytes: settings.blockBytes,
            loop: platform.loops[0],
            worker: platform.makeWorker(name: "remote-reads"),
            metrics: metrics
        )
    }
}
