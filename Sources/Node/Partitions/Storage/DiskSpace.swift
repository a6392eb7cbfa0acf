import Platform

/// The free space of the disk that has the segments.
package struct DiskSpace: Sendable {
    package let free: Int
    /// With less free space than this, what is kept beyond retention has to yield.
    package let reserve: Int

    /// A disk that cannot be measured counts as empty.
    package static func measure(in environment: ShardEnvironment, on worker: Worker) async -> Self {
        let (files, directory) = (environment.files, environment.dataDirectory)
        return await worker.run {
            // It may be a volume of its own, and is made by the first flush.
            let topics = directory + "/topics"
            let path = files.exists(topics) ? topics : directory
            guard let free = try? files.availableBytes(path),
                let total = try? files.totalBytes(path)
            else { return Self(free: .max, reserve: 0) }
            return Self(free: free, reserve: max(total / 20, min(total / 4, 2 << 30)))
        }
    }
}
