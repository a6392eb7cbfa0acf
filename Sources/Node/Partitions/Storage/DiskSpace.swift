import Platform

/// The free space of the disk that has the segments.
package struct DiskSpace: Sendable {
    package let free: Int
    /// Below this much free space, data that is kept beyond retention is deleted.
    package let reserve: Int

    /// A disk that cannot be measured counts as empty.
    package static func measure(in environment: ShardEnvironment, on worker: Worker) async -> Self {
        let (files, directory) = (environment.files, environment.dataDirectory)
        return await worker.run {
            // The topics directory may be a separate volume, and is created by the first flush.
            let topics = directory + "/topics"
            let path = files.exists(topics) ? topics : directory
            guard let free = try? files.availableBytes(path),
                let total = try? files.totalBytes(path)
            else { return Self(free: .max, reserve: 0) }
            return Self(free: free, reserve: max(total / 20, min(total / 4, 2 << 30)))
        }
    }
}
