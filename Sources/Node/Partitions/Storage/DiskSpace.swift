import Platform
import ReplicaPlanning

/// The size and the free space of a volume, in bytes.
package struct DiskSpace: Sendable, Equatable {
    /// Used plus free space, as in the percentages of `df`; 0 if the volume could not be measured.
    package let total: Int
    /// The space that the node may still write to, without the blocks that are reserved for root.
    package let free: Int
    /// The volume's nominal size, which includes those blocks.
    package private(set) var size: Int

    /// Counts as an empty volume.
    package static let unknown = Self(total: 0, free: .max)

    package init(total: Int, free: Int) {
        self.total = total
        self.free = free
        size = total
    }

    /// Measures the volume that has `path`, and may block.
    package init(at path: String, in files: FileSystem) throws(FileError) {
        let (size, withheld) = (try files.totalBytes(path), try files.withheldBytes(path))
        self.init(total: max(0, size - withheld), free: try files.availableBytes(path))
        self.size = size
    }

    package var used: Int { max(0, total - free) }

    /// Below this much free space, data that is kept beyond retention is deleted.
    package var reserve: Int { max(total / 20, min(total / 4, 2 << 30)) }

    /// The free space that a moved replica must leave.
    package var moveHeadroom: Int { Int(DiskCapacity.headroom(of: Int64(total))) }

    /// The free space that a replica must leave if its partition lacks it; the WAL needs that much.
    package var refillHeadroom: Int { min(total / 20, 256 << 20) }

    /// Measures the volume that has the segments.
    package static func measure(in dataDisk: DataDisk, on worker: Worker) async -> Self {
        let (files, directory) = (dataDisk.files, dataDisk.dataDirectory)
        return await worker.run { ofSegments(under: directory, in: files) }
    }

    /// Like ``measure(in:on:)``, but may block.
    package static func ofSegments(under dataDirectory: String, in files: FileSystem) -> Self {
        (try? Self(at: segmentsPath(under: dataDirectory, in: files), in: files)) ?? .unknown
    }

    /// The topics directory may be a separate volume, and is created by the first flush.
    package static func segmentsPath(under dataDirectory: String, in files: FileSystem) -> String {
        files.exists(dataDirectory + "/topics") ? dataDirectory + "/topics" : dataDirectory
    }
}
