import Bytes
import Glibc
import Platform

/// The best performance of this machine's disk and loopback, without a broker in between.
///
/// A broker's figures are meaningful only next to these, from the same machine and hour.
struct MachineLimits: Sendable {
    private static let block = 4096
    private static let piece = 1 << 20
    private static let syncedFileBytes = 64 << 20
    private static let sequentialBytes = 512 << 20

    let settings: BenchSettings
    let platform: RealPlatform

    /// The duration of each measurement.
    private var duration: Int64 { .milliseconds(settings.durationMilliseconds?.rawValue ?? 3_000) }

    /// The two limits that a broker's figures are compared with.
    enum Limit: String, Sendable {
        case append
        case sync
    }

    struct Figures: Sendable {
        /// Set if only this limit was measured.
        var only: Limit?
        /// 4 KiB written over blocks that exist, then fdatasync; through the page cache.
        var bufferedSync = QuantileHistogram()
        /// The same with `O_DIRECT`; empty where the file system has none.
        var directSync = QuantileHistogram()
        var loopback = QuantileHistogram()
        var writeMegabytesPerSecond = 0.0
        var readMegabytesPerSecond = 0.0
        var append = AppendProbe.Figures()

        /// The minimum latency of a durable produce: the faster median sync, plus a round trip.
        var syncPlusRoundTrip: Int64 {
            let syncs = [bufferedSync, directSync].filter { $0.count > 0 }
            return (syncs.map { $0.quantile(0.5) }.min() ?? 0) + loopback.quantile(0.5)
        }
    }

    /// Blocks the calling thread between its suspensions.
    func measure() async throws(BenchError) -> Figures {
        let directory = settings.directory + "/chronik-bench-limits.\(getpid())"
        do {
            try platform.files.createDirectory(directory)
            defer { try? platform.files.removeTree(directory) }
            var figures = Figures(only: settings.onlyLimit)
            if figures.only != .append {
                try measureSync(in: directory, &figures)
                figures.loopback = try LoopbackProbe.roundTrips(clock: platform.clock)
            }
            if figures.only == nil { try measureSequential(in: directory, &figures) }
            if figures.only != .sync {
                figures.append = try await AppendProbe(settings: settings, platform: platform)
                    .measure(in: directory, for: duration)
            }
            return figures
        } catch let error as BenchError {
            throw error
        } catch {
            throw .file("\(error)")
        }
    }

    private func measureSync(in directory: String, _ figures: inout Figures) throws(FileError) {
        let path = directory + "/synced"
        let file = try platform.files.open(path, .replace)
        let zeros = ByteStorage(capacity: Self.piece, alignment: Self.block)
        zeros.start.initializeMemory(as: UInt8.self, repeating: 0, count: Self.piece)
        let bytes = UnsafeRawBufferPointer(start: zeros.start, count: Self.piece)
        for offset in stride(from: 0, to: Self.syncedFileBytes, by: Self.piece) {
            try file.write(bytes, at: offset)
        }
        try file.sync()
        let noise = UnsafeRawBufferPointer(rebasing: bytes[..<Self.block])
        figures.bufferedSync = try syncTimes(file, noise)
        let direct = try platform.files.open(path, .readWrite, direct: true)
        if Self.isDirect(direct) { figures.directSync = try syncTimes(direct, noise) }
    }

    /// Writes and syncs blocks sequentially, as a log is written.
    private func syncTimes(
        _ file: File,
        _ block: UnsafeRawBufferPointer
    ) throws(FileError) -> QuantileHistogram {
        var times = QuantileHistogram()
        let clock = platform.clock
        let end = clock.monotonicNanoseconds + duration
        var offset = 0
        while clock.monotonicNanoseconds < end {
            let before = clock.monotonicNanoseconds
            try file.write(block, at: offset)
            try file.sync()
            times.record(clock.monotonicNanoseconds - before)
            offset = (offset + block.count) % Self.syncedFileBytes
        }
        return times
    }

    /// Whether the file bypasses the page cache; opening falls back where it cannot.
    static func isDirect(_ file: File) -> Bool {
        guard let descriptor = file.descriptor else { return false }
        #if arch(x86_64)
        let flag: Int32 = 0x4000
        #else
        let flag: Int32 = 0x10000
        #endif
        return fcntl(descriptor, F_GETFL) & flag != 0
    }

    private func measureSequential(
        in directory: String,
        _ figures: inout Figures
    ) throws(FileError) {
        let clock = platform.clock
        let file = try platform.files.open(directory + "/sequential", .replace)
        let piece = ByteStorage(capacity: Self.piece, alignment: Self.block)
        var generator = SeededGenerator(seed: 1)
        for offset in stride(from: 0, to: Self.piece, by: 8) {
            piece.start.storeBytes(of: generator.next(), toByteOffset: offset, as: UInt64.self)
        }
        let buffer = UnsafeMutableRawBufferPointer(start: piece.start, count: Self.piece)
        let began = clock.monotonicNanoseconds
        var size = 0
        while size < Self.sequentialBytes
            && clock.monotonicNanoseconds - began < 2 * duration
        {
            try file.write(UnsafeRawBufferPointer(buffer), at: size)
            try file.sync()
            size += Self.piece
        }
        let written = clock.monotonicNanoseconds
        // Drops the page cache, or the data just written would be read from memory.
        if let descriptor = file.descriptor {
            posix_fadvise(descriptor, 0, 0, POSIX_FADV_DONTNEED)
        }
        let reading = clock.monotonicNanoseconds
        for offset in stride(from: 0, to: size, by: Self.piece) {
            _ = try file.read(into: buffer, at: offset)
        }
        let read = clock.monotonicNanoseconds
        figures.writeMegabytesPerSecond = Double(size) * 1e3 / Double(max(1, written - began))
        figures.readMegabytesPerSecond = Double(size) * 1e3 / Double(max(1, read - reading))
    }
}

extension MachineLimits.Figures {
    var json: JSONValue {
        typealias Members = [(name: String, value: JSONValue)]
        let sync: Members = [
            ("sync_4k_buffered_p50_us", .number(Self.micros(bufferedSync.quantile(0.5)))),
            ("sync_4k_buffered_p99_us", .number(Self.micros(bufferedSync.quantile(0.99)))),
            ("sync_4k_direct_p50_us", .number(Self.micros(directSync.quantile(0.5)))),
            ("sync_4k_direct_p99_us", .number(Self.micros(directSync.quantile(0.99)))),
            ("has_direct", .bool(directSync.count > 0)),
            ("loopback_round_trip_p50_us", .number(Self.micros(loopback.quantile(0.5)))),
            ("loopback_round_trip_p99_us", .number(Self.micros(loopback.quantile(0.99)))),
            ("sync_plus_round_trip_p50_us", .number(Self.micros(syncPlusRoundTrip))),
        ]
        let sequential: Members = [
            ("sequential_synced_write_megabytes_per_second", .number(writeMegabytesPerSecond)),
            ("sequential_read_megabytes_per_second", .number(readMegabytesPerSecond)),
        ]
        let appending: Members = [
            ("append_once_megabytes_per_second", .number(append.megabytesPerSecond)),
            ("append_files", .integer(append.files)),
            ("append_bytes", .integer(append.pieceBytes)),
            ("append_total_bytes", .integer(append.totalBytes)),
            ("append_direct", .bool(append.isDirect)),
        ]
        return .object([("command", .string("limits"))] + measured(sync, sequential, appending))
    }

    var table: String {
        let sync = """
            fdatasync, 4 KiB over written blocks, buffered   \(Self.line(bufferedSync))
            the same with O_DIRECT                           \(Self.line(directSync))
            TCP round trip over loopback, 64 bytes           \(Self.line(loopback))
            fdatasync plus round trip                        \
            p50 \(Decimals.text(Self.micros(syncPlusRoundTrip), 1)) µs

            """
        let sequential = """
            write in pieces of 1 MiB, each synced            \(Self.rate(writeMegabytesPerSecond))
            read in pieces of 1 MiB, cache dropped           \(Self.rate(readMegabytesPerSecond))

            """
        let appending = """
            append once, each piece synced                   \
            \(Self.rate(append.megabytesPerSecond)) (\(append.files) files, \
            pieces of \(ByteSize.text(append.pieceBytes)), \(append.isDirect ? "direct" : "buffered"))

            """
        return measured(sync, sequential, appending)
    }

    private func measured<Part: RangeReplaceableCollection>(
        _ sync: Part,
        _ sequential: Part,
        _ appending: Part
    ) -> Part {
        switch only {
        case nil: sync + sequential + appending
        case .sync: sync
        case .append: appending
        }
    }

    private static func line(_ times: QuantileHistogram) -> String {
        guard times.count > 0 else { return "not available" }
        return "p50 \(Decimals.text(micros(times.quantile(0.5)), 1)) µs, "
            + "p99 \(Decimals.text(micros(times.quantile(0.99)), 1)) µs"
    }

    private static func rate(_ megabytes: Double) -> String {
        "\(Decimals.text(megabytes, 0)) MB/s"
    }

    private static func micros(_ nanoseconds: Int64) -> Double { Double(nanoseconds) / 1e3 }
}
