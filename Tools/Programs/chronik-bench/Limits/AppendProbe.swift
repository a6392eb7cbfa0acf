import Platform

/// The write-once limit: appends pieces to new files with direct I/O, and syncs each piece.
///
/// The files are written side by side, as a broker may write the segments of its partitions.
struct AppendProbe: Sendable {
    static let maxThreads = 64

    struct Figures: Sendable {
        var files = 0
        var pieceBytes = 0
        var totalBytes = 0
        var nanoseconds: Int64 = 0
        var isDirect = false

        var megabytesPerSecond: Double { Double(totalBytes) * 1e3 / Double(max(1, nanoseconds)) }
    }

    let settings: BenchSettings
    let platform: any HostPlatform

    /// Direct I/O takes whole blocks.
    private var pieceBytes: Int {
        let block = FileSystem.directAlignment
        return (settings.appendBytes + block - 1) / block * block
    }

    /// Leaves its files in `directory`.
    func measure(in directory: String, for duration: Int64) async throws(FileError) -> Figures {
        let workers = (0..<min(settings.files, Self.maxThreads))
            .map { platform.makeWorker(name: "append-\($0)") }
        defer { for worker in workers { worker.stop() } }
        let (files, pieces) = try await workers[0]
            .run { Result { () throws(FileError) in try prepare(directory) } }.get()
        let start = platform.clock.monotonicNanoseconds
        let results = await withTaskGroup(of: Result<Int, FileError>.self) { group in
            for (index, worker) in workers.enumerated() {
                let own = stride(from: index, to: files.count, by: workers.count).map { files[$0] }
                let rounds = (pieces + files.count - 1) / files.count
                group.addTask {
                    await worker.run {
                        Result { () throws(FileError) in
                            try append(to: own, rounds: rounds, until: start + duration)
                        }
                    }
                }
            }
            var results: [Result<Int, FileError>] = []
            while let result = await group.next() { results.append(result) }
            return results
        }
        var figures = Figures(files: files.count, pieceBytes: pieceBytes)
        figures.nanoseconds = platform.clock.monotonicNanoseconds - start
        figures.isDirect = MachineLimits.isDirect(files[0])
        for result in results { figures.totalBytes += try result.get() }
        return figures
    }

    /// Creates the files, and counts the pieces to write: at most half of the free space.
    private func prepare(_ directory: String) throws(FileError) -> ([File], pieces: Int) {
        var files: [File] = []
        for index in 0..<settings.files {
            let path = "\(directory)/append-\(index)"
            files.append(try platform.files.open(path, .replace, direct: true))
        }
        let bytes = min(settings.totalBytes, try platform.files.availableBytes(directory) / 2)
        return (files, max(1, bytes / pieceBytes))
    }

    /// Returns the number of bytes written, which is at least one piece.
    private func append(to files: [File], rounds: Int, until end: Int64) throws(FileError) -> Int {
        let buffer = TransferBuffer()
        var generator = SeededGenerator(seed: 1)
        for offset in stride(from: 0, to: pieceBytes, by: 8) {
            buffer.start.storeBytes(of: generator.next(), toByteOffset: offset, as: UInt64.self)
        }
        var written = 0
        for round in 0..<rounds {
            for file in files {
                let piece = UnsafeRawBufferPointer(start: buffer.start, count: pieceBytes)
                try file.write(piece, at: round * pieceBytes)
                try file.sync()
                written += pieceBytes
                if platform.clock.monotonicNanoseconds >= end { return written }
            }
        }
        return written
    }
}
