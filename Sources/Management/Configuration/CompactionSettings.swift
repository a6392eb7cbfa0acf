import Platform
import ServerDefaults

extension ServerSettings {
    static let compaction = SettingGroup(
        heading: "Compaction",
        settings: [
            Setting(
                "log.cleaner.backoff.ms",
                \.cleanerBackoffMilliseconds,
                .duration(.milliseconds, 0...Int(Int32.max)),
                "Time between two checks for partitions to compact; below 100ms it counts as 100ms."
            ),
            Setting(
                "log.cleaner.dedupe.buffer.size",
                optional: \.cleanerDedupeBytes,
                .bytes(1024...Int.max),
                "Memory for the cleaners' key maps; else an eighth of memory.bytes, at most 128MiB."
            ),
            Setting(
                "log.cleaner.min.cleanable.ratio",
                \.cleanerMinCleanableRatio,
                .ratio,
                "Share of uncompacted bytes above which a partition is compacted."
            ),
            Setting(
                "log.cleaner.min.compaction.lag.ms",
                \.cleanerMinLagMilliseconds,
                .duration(.milliseconds, 0...Int.max),
                "Shortest time that a record stays uncompacted."
            ),
            Setting(
                "log.cleaner.max.compaction.lag.ms",
                optional: \.cleanerMaxLagMilliseconds,
                .duration(.milliseconds, 1...Int.max),
                "Age at which a record is compacted, however few others are; else no limit."
            ),
            Setting(
                "log.cleaner.delete.retention.ms",
                \.cleanerDeleteRetentionMilliseconds,
                .duration(.milliseconds, 0...Int.max),
                "Time that a tombstone stays after every live replica has compacted it."
            ),
        ]
    )
}

extension ServerConfiguration {
    /// `log.cleaner.dedupe.buffer.size`, or its default.
    package var keyMapBytes: Int { cleanerDedupeBytes ?? min(128 << 20, broker.memoryBytes / 8) }
}

extension ValueType<Double> {
    fileprivate static let ratio = Self(
        placeholder: "RATIO",
        allowed: "a number from 0 to 1",
        parse: { Double($0).flatMap { (0...1).contains($0) ? $0 : nil } },
        text: { "\($0)" }
    )
}

extension ValueType<String> {
    static let cleanupPolicy = Self(
        placeholder: "delete|compact|compact,delete",
        allowed: "delete, compact, or both with a comma between; empty keeps everything",
        parse: { text in
            let policies = text.lowercased().listItems
            let isKnown = policies.allSatisfy { $0 == "delete" || $0 == "compact" }
            guard isKnown, Set(policies).count == policies.count else {
                return nil
            }
            return policies.joined(separator: ",")
        },
        text: { $0 },
        form: .list
    )
}
