import KafkaClient
import KafkaProtocol
import Platform

/// New values of a topic's keys that delete records which the old values keep.
///
/// It gives the command's estimate where no node makes a plan, as against Kafka.
struct RetentionChange: Sendable, Equatable {
    static let keys = ["retention.ms", "retention.bytes", "cleanup.policy"]

    /// The age limit in milliseconds; `nil` unless it becomes shorter.
    let maxAge: Int64?
    /// The size limit of a partition; `nil` unless it becomes smaller.
    let maxBytes: Int64?
    let startsCompaction: Bool

    /// `old` has all ``keys``; `nil` if the changes delete nothing more.
    init?(from old: [String: String], applying changes: [String: String]) {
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
    func cutoff(now: Int64) -> Int64? { maxAge.map { max(0, now - $0) } }

    /// Counts a partition whose `bounds` were looked up for the ``cutoff(now:)``.
    ///
    /// - Returns: The offsets that would be deleted or compacted; `nil` if unknown.
    func count(_ bounds: OffsetBounds?, bytes: Int64?, in loss: inout RecordLoss) -> Range<Int64>? {
        guard let bounds, bounds.start >= 0, bytes != nil || maxBytes == nil else {
            loss.add(nil)
            return nil
        }
        let (start, end) = (bounds.start, max(bounds.start, bounds.end))
        var kept = maxAge == nil ? start : min(max(start, bounds.atTime ?? end), end)
        if let maxBytes, let bytes, bytes > maxBytes {
            let lost = Double(end - start) * Double(bytes - maxBytes) / Double(bytes)
            kept = max(kept, start + min(Int64(exactly: lost.rounded()) ?? .max, end - start))
        }
        if maxAge != nil || maxBytes != nil { loss.add(OffsetBounds(start: start, end: kept)) }
        if startsCompaction { loss.add(compacted: OffsetBounds(start: kept, end: end)) }
        return start..<(startsCompaction ? end : kept)
    }
}
