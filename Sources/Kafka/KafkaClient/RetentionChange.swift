import KafkaProtocol

/// New values of a topic's keys that delete records which the old values keep.
package struct RetentionChange: Sendable, Equatable {
    package static let keys = ["retention.ms", "retention.bytes", "cleanup.policy"]

    /// The age limit in milliseconds; `nil` unless it becomes shorter.
    package let maxAge: Int64?
    /// The size limit of a partition; `nil` unless it becomes smaller.
    package let maxBytes: Int64?
    package let startsCompaction: Bool

    /// `old` has all ``keys``; `nil` if the changes delete nothing more.
    package init?(from old: [String: String], applying changes: [String: String]) {
        let new = old.merging(changes) { $1 }
        func has(_ policy: String, _ values: [String: String]) -> Bool {
            values["cleanup.policy", default: ""].split { $0 == "," || $0 == " " }
                .contains(policy[...])
        }
        func limit(_ key: String, _ values: [String: String]) -> Int64 {
            guard has("delete", values), let limit = values[key].flatMap({ Int64($0) }), limit >= 0
            else { return .max }
            return limit
        }
        func lowered(_ key: String) -> Int64? {
            limit(key, new) < limit(key, old) ? limit(key, new) : nil
        }
        (maxAge, maxBytes) = (lowered("retention.ms"), lowered("retention.bytes"))
        startsCompaction = has("compact", new) && !has("compact", old)
        if maxAge == nil, maxBytes == nil, !startsCompaction { return nil }
    }

    /// The time before which records are deleted.
    package func cutoff(now: Int64) -> Int64? { maxAge.map { max(0, now - $0) } }
}

/// How many records a deletion or a ``RetentionChange`` takes from some partitions.
///
/// It is an estimate: it counts offsets, and retention deletes whole segments.
package struct RecordLoss: Sendable {
    private var deleted: Double?
    private var compacted: Double?
    private var unknownPartitions = 0

    package init() {}

    /// A partition that loses all its records; `nil` if its leader did not respond.
    package mutating func add(_ bounds: OffsetBounds?) {
        guard let bounds else { return unknownPartitions += 1 }
        deleted = (deleted ?? 0) + Self.count(bounds.start, bounds.end)
    }

    /// Adds a partition whose `bounds` were looked up for the change's cutoff.
    ///
    /// - Returns: The offsets of the records that would be deleted; `nil` if unknown.
    @discardableResult
    package mutating func add(
        _ bounds: OffsetBounds?,
        bytes: Int64?,
        under change: RetentionChange
    ) -> Range<Int64>? {
        guard let bounds, bytes != nil || change.maxBytes == nil else {
            unknownPartitions += 1
            return nil
        }
        let all = Self.count(bounds.start, bounds.end)
        var lost = change.maxAge.map { _ in Self.count(bounds.start, bounds.atTime ?? bounds.end) }
        if let limit = change.maxBytes, let bytes {
            lost = max(lost ?? 0, bytes > limit ? all * Double(bytes - limit) / Double(bytes) : 0)
        }
        if let lost { deleted = (deleted ?? 0) + lost }
        if change.startsCompaction { compacted = (compacted ?? 0) + all - (lost ?? 0) }
        let last = Double(bounds.start) + (change.startsCompaction ? all : lost ?? 0)
        let end = min(Int64(exactly: last.rounded()) ?? .max, bounds.end)
        return bounds.start..<max(bounds.start, end)
    }

    package var sentences: [String] {
        func records(_ count: Double) -> String {
            let whole = Int64(exactly: count.rounded()) ?? .max
            return "\(whole) record\(whole == 1 ? "" : "s")"
        }
        let unknown = "\(unknownPartitions) partition\(unknownPartitions == 1 ? "" : "s")"
        return [
            deleted.map { "About \(records($0)) would go." },
            compacted.map { "Of \(records($0)), compaction would keep only each key's last." },
            unknownPartitions > 0 ? "The records of \(unknown) could not be counted." : nil,
        ].compactMap(\.self)
    }

    private static func count(_ start: Int64, _ end: Int64) -> Double {
        max(0, Double(end) - Double(start))
    }
}
