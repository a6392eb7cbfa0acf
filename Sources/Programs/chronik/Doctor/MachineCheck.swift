import Configuration
import Glibc
import Platform

/// Whether this machine's disk and limits suit a node; its calls block.
enum MachineCheck {
    private static let syncCount = 21

    static func findings(directory: String, on platform: any HostPlatform) -> [Finding] {
        let physical = sysconf(Int32(_SC_PHYS_PAGES)) * sysconf(Int32(_SC_PAGESIZE))
        let limits = [
            openFiles(limit: RealPlatform.raiseFileLimit()),
            memory(bytes: min(physical, ControlGroupLimits.current.memoryBytes ?? .max)),
        ]
        do {
            let files = platform.files
            let space = freeSpace(
                try files.availableBytes(directory),
                of: try files.totalBytes(directory)
            )
            let latency = syncLatency(try medianSync(in: directory, on: platform))
            return [fileSystem(fileSystemType(of: directory)), space, latency] + limits
        } catch {
            let remedy = "name an existing directory, and run this as the node's user"
            return [Finding(.failed, "disk", "\(error)", remedy: remedy)] + limits
        }
    }

    static func fileSystem(_ type: String?) -> Finding {
        guard let type else {
            return Finding(.skipped, "file system", "/proc/self/mounts does not name it")
        }
        let risk: String? =
            switch type {
            case "ext4", "xfs", "btrfs": nil
            case "tmpfs", "ramfs": "which loses all records when the machine restarts"
            case "overlay": "which loses all records when the container is removed"
            default: "which is untested, and on which each partition needs syncs of its own"
            }
        return Finding(
            risk == nil ? .ok : .warning,
            "file system",
            risk.map { "\(type), \($0)" } ?? type,
            remedy: "put the data directory on a volume with ext4, XFS or Btrfs"
        )
    }

    /// The write-ahead log alone takes up to 1 GiB by default.
    static func freeSpace(_ free: Int, of total: Int) -> Finding {
        Finding(
            free < 1 << 30 ? .failed : free < total / 10 ? .warning : .ok,
            "free space",
            "\(Cell.size(free).text) of \(Cell.size(total).text)",
            remedy: "grow the disk, or lower retention.ms or retention.bytes of the largest topics"
                + " and free their space with 'chronik undo purge --topic TOPIC', which is final"
        )
    }

    static func syncLatency(_ nanoseconds: Nanoseconds) -> Finding {
        Finding(
            nanoseconds > .milliseconds(10) ? .warning : .ok,
            "sync latency",
            "\(Decimals.text(Double(nanoseconds.rawValue) / 1e6, 2)) ms, the median of \(syncCount) writes",
            remedy:
                "every produce waits for a sync: use an SSD that other programs do not keep busy"
        )
    }

    static func openFiles(limit: Int) -> Finding {
        Finding(
            limit < 65_536 ? .warning : .ok,
            "open files",
            "the hard limit of this shell is \(limit)",
            remedy:
                "raise ulimit -Hn or the unit's LimitNOFILE to 65536 or more; a partition takes 3"
        )
    }

    static func memory(bytes: Int) -> Finding {
        Finding(
            bytes < 1 << 30 ? .warning : .ok,
            "memory",
            "\(Cell.size(bytes).text) for this shell's control group",
            remedy: "give the node 1 GiB or more, and keep memory.bytes below half of it"
        )
    }

    private static func fileSystemType(of directory: String) -> String? {
        guard let path = realpath(directory, nil) else { return nil }
        defer { free(path) }
        let mounts = (try? TextFile.read("/proc/self/mounts")).map(MountTable.init)
        return mounts?.fileSystem(of: String(cString: path))
    }

    private static func medianSync(
        in directory: String,
        on platform: any HostPlatform
    ) throws(FileError) -> Nanoseconds {
        var generator = platform.makeGenerator()
        let path = "\(directory)/.doctor-\(String(generator.next(), radix: 16))"
        let file = try platform.files.open(path, .create)
        // Unlinked at once, so that an interruption leaves nothing among a node's files.
        try platform.files.remove(path)
        let block = [UInt8](repeating: 1, count: FileSystem.directAlignment)
        var times: [Nanoseconds] = []
        for _ in 0..<syncCount {
            let start = platform.clock.monotonic
            try block.withUnsafeBytes { bytes in
                Result { () throws(FileError) in try file.write(bytes, at: 0) }
            }.get()
            try file.sync()
            times.append(platform.clock.monotonic - start)
        }
        return times.sorted()[syncCount / 2]
    }
}
