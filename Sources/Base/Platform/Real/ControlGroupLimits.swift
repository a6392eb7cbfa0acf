import Glibc

/// The cgroup limits of a process, in cgroup v1 and v2.
///
/// Each is the lowest limit of the process's own group and of every visible group above it.
package struct ControlGroupLimits: Sendable, Equatable {
    /// `nil` when there is no limit.
    package private(set) var memoryBytes: Int?
    /// The processor quota, rounded up; `nil` when there is none.
    package private(set) var processors: Int?

    /// The limits of this process, read on first use.
    package static let current = ControlGroupLimits(readFile: { readKernelFile($0) })

    /// Version 1 writes "no limit" as a number near 2^63.
    private static let unlimited = 1 << 62

    init(readFile: @escaping (String) -> String?) {
        let mounts = Self.lines(readFile("/proc/self/mountinfo")).compactMap { Mount($0) }
        for membership in Self.lines(readFile("/proc/self/cgroup")) {
            // "4:cpu,cpuacct:/path" in version 1, "0::/path" in version 2.
            let fields = membership.split(
                separator: ":",
                maxSplits: 2,
                omittingEmptySubsequences: false
            )
            guard fields.count == 3 else { continue }
            let controllers = fields[1].split(separator: ",")
            for mount in mounts where mount.holds(controllers) {
                for directory in mount.directories(downTo: fields[2]) {
                    let words = { (name: String) in
                        readFile(directory + "/" + name)?.split(whereSeparator: \.isWhitespace)
                            ?? []
                    }
                    if controllers.isEmpty { readVersion2(words) }
                    if controllers.contains("memory") { readVersion1Memory(words) }
                    if controllers.contains("cpu") {
                        limitProcessors(words("cpu.cfs_quota_us") + words("cpu.cfs_period_us"))
                    }
                }
            }
        }
    }

    private mutating func readVersion2(_ words: (String) -> [Substring]) {
        limitMemory(words("memory.max").first)
        // Above `memory.high`, the process is throttled until it frees memory.
        limitMemory(words("memory.high").first)
        limitProcessors(words("cpu.max"))
    }

    private mutating func readVersion1Memory(_ words: (String) -> [Substring]) {
        limitMemory(words("memory.limit_in_bytes").first)
        // The hierarchical limit also covers the groups above the mount.
        limitMemory(
            words("memory.stat").drop { $0 != "hierarchical_memory_limit" }.dropFirst().first
        )
    }

    private mutating func limitMemory(_ text: Substring?) {
        guard let text, let bytes = Int(text), bytes > 0, bytes < Self.unlimited else { return }
        memoryBytes = min(bytes, memoryBytes ?? .max)
    }

    /// Applies a CPU quota; "max" or -1 means no limit.
    private mutating func limitProcessors(_ quotaAndPeriod: [Substring]) {
        guard quotaAndPeriod.count == 2, let quota = Int(quotaAndPeriod[0]), quota > 0,
            let period = Int(quotaAndPeriod[1]), period > 0
        else { return }
        processors = min((quota - 1) / period + 1, processors ?? .max)
    }

    private static func lines(_ text: String?) -> [Substring] { text?.split(separator: "\n") ?? [] }

    static func readKernelFile(_ path: String) -> String? {
        guard let file = fopen(path, "re") else { return nil }
        defer { fclose(file) }
        var bytes: [UInt8] = []
        var piece = [UInt8](repeating: 0, count: 4096)
        while case let count = Int(fread(&piece, 1, 4096, file)), count > 0 {
            bytes += piece[..<count]
        }
        return String(decoding: bytes, as: UTF8.self)
    }
}

/// A line of `/proc/self/mountinfo` that mounts a hierarchy of control groups.
private struct Mount {
    /// The group that is seen at `point`.
    private let root: [Substring]
    private let point: String
    /// The mount options, which include the controllers; `nil` in version 2, which has one
    /// hierarchy.
    private let options: [Substring]?

    /// "37 36 0:33 ROOT POINT rw [tags] - TYPE source OPTIONS".
    init?(_ line: Substring) {
        let fields = line.split(separator: " ")
        guard let dash = fields.firstIndex(of: "-"), dash >= 5, fields.count > dash + 3 else {
            return nil
        }
        switch fields[dash + 1] {
        case "cgroup": options = fields[dash + 3].split(separator: ",")
        case "cgroup2": options = nil
        default: return nil
        }
        root = Self.unescaped(fields[3]).split(separator: "/")
        point = Self.unescaped(fields[4])
    }

    func holds(_ controllers: [Substring]) -> Bool {
        guard let options else { return controllers.isEmpty }
        return controllers.contains { options.contains($0) }
    }

    /// The directories of `group` and of the groups above it; none when it is not under this mount.
    func directories(downTo group: Substring) -> [String] {
        let path = group.split(separator: "/")
        guard path.starts(with: root) else { return [] }
        let below = path.dropFirst(root.count)
        guard !below.contains("..") else { return [] }
        return (0...below.count).map { ([point[...]] + below.prefix($0)).joined(separator: "/") }
    }

    /// The kernel writes spaces and backslashes of a path as three octal digits.
    private static func unescaped(_ field: Substring) -> String {
        let pieces = field.split(separator: "\\", omittingEmptySubsequences: false)
        var text = String(pieces[0])
        for piece in pieces.dropFirst() {
            guard let byte = UInt8(piece.prefix(3), radix: 8) else { return String(field) }
            text.unicodeScalars.append(Unicode.Scalar(byte))
            text += piece.dropFirst(3)
        }
        return text
    }
}
