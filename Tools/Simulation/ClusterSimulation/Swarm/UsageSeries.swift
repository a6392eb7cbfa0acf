import Bytes
import Glibc
import Platform
import Simulator

/// The memory, disk space and bucket space of a long run, once a day.
struct UsageSeries {
    /// At the defaults a segment is open for a week, and then kept for another.
    private static let warmUpDays = 14
    /// Processes end only on these first days: a restart would hide a leak, and the caches take
    /// the rest of the warm-up to fill again.
    static let restartDays = 10
    private static let week = 7
    /// The percentage by which the last week's mean may exceed that of the week before.
    private static let tolerance = 10
    private static let names = ["memory", "disk", "bucket"]

    /// By day, the bytes in the order of the ``names``; `nil` where they cannot be measured.
    var days: [[Int?]] = []

    mutating func sample(_ sites: [SwarmSite]) {
        let disks = sites.flatMap(\.world.nodes).map(\.disk)
        // Until a sync, a simulated disk keeps the removed files that a power cut could bring back.
        for disk in disks { try? disk.openVolume(of: "/data")?.sync() }
        let disk = disks.reduce(0) { $0 + $1.usedBytes }
        let objects = sites.compactMap(\.store).flatMap(\.objects.values)
        let bucket = objects.reduce(0) { $0 + $1.count }
        let simulated = disks.reduce(bucket) { $0 + $1.memoryBytes }
        days.append([Self.heapBytes.map { $0 - simulated }, disk, bucket])
    }

    var lines: [String] {
        days.enumerated().map { day, bytes in
            let figures = zip(Self.names, bytes).map { name, count in
                "\(name) \(count.map { "\($0 >> 10) KiB" } ?? "unknown")"
            }
            return "day \(day + 1): " + figures.joined(separator: ", ")
        }
    }

    /// Describes a figure that has not levelled off; a run of less than four weeks has none.
    var growth: String? {
        guard days.count >= Self.warmUpDays + 2 * Self.week else { return nil }
        for (index, name) in Self.names.enumerated() {
            let bytes = days.suffix(2 * Self.week).compactMap { $0[index] }
            guard bytes.count == 2 * Self.week else { return "\(name) cannot be measured" }
            let before = bytes.prefix(Self.week).reduce(0, +) / Self.week
            let last = bytes.suffix(Self.week).reduce(0, +) / Self.week
            // The heap also has what the killed processes left, which must not widen the tolerance.
            let base = name == "memory" ? min(before, days[0][index] ?? 0) : before
            // A bucket has one to three weeks of records, depending on when its segments began.
            let isUsual = name == "bucket" && bytes.prefix(Self.week).contains { $0 >= last }
            if (last - before) * 100 > base * Self.tolerance, !isUsual {
                return "\(name) grew from \(before) to \(last) bytes in the last week"
            }
        }
        return nil
    }

    /// What jemalloc has allocated for the whole process, the simulated disks included.
    private static var heapBytes: Int? {
        typealias Pointer = UnsafeMutablePointer<Int>?
        typealias Control =
            @convention(c) (UnsafePointer<CChar>, Pointer, Pointer, Pointer, Int) -> Int32
        guard let symbol = dlsym(nil, "mallctl") else { return nil }
        let control = unsafeBitCast(symbol, to: Control.self)
        var (value, size) = (1, MemoryLayout<Int>.size)
        // A new epoch refreshes the statistics.
        guard control("thread.tcache.flush", nil, nil, nil, 0) == 0,
            control("epoch", nil, nil, &value, size) == 0,
            control("stats.allocated", &value, &size, nil, 0) == 0
        else { return nil }
        return value
    }
}
