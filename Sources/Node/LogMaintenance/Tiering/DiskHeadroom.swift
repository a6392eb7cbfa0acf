import Partitions
import Platform

/// Keeps uploads that are behind from filling the disk; confined to one loop.
///
/// Segments are dropped only once their upload is committed, and a full disk commits nothing. So
/// produces to tiered topics are refused while there is still space to flush the records in memory.
final class DiskHeadroom: @unchecked Sendable {
    // Unchecked: confined to its loop.
    private static let checkInterval = Nanoseconds.milliseconds(100)

    private let loop: EventLoop
    private let dataDisk: DataDisk
    private let storage: NodeObjectStorage
    private var isWatching = false
    /// Uploads are behind, and the disk has less than the headroom free.
    private(set) var isUsedUp = false

    init(loop: EventLoop, dataDisk: DataDisk, storage: NodeObjectStorage) {
        self.loop = loop
        self.dataDisk = dataDisk
        self.storage = storage
    }

    /// Checks the free space for as long as `isBehind` holds.
    func watch(while isBehind: @escaping @Sendable () -> Bool) {
        loop.preconditionInEventLoop()
        guard !isWatching else { return }
        isWatching = true
        Task(executorPreference: loop) { [self] in
            await loop.sleep(for: Self.checkInterval)
            while isBehind() {
                isUsedUp = await freeBytes() ?? .max < storage.headroomBytes
                await loop.sleep(for: Self.checkInterval)
            }
            (isWatching, isUsedUp) = (false, false)
        }
    }

    /// `nil` if the volume cannot be measured, which must not refuse produces.
    private func freeBytes() async -> Int? {
        let (files, root) = (dataDisk.files, dataDisk.dataDirectory)
        return await storage.uploadWorker.run {
            // It may be a volume of its own, and is made by the first flush.
            let topics = root + "/topics"
            return try? files.availableBytes(files.exists(topics) ? topics : root)
        }
    }
}
