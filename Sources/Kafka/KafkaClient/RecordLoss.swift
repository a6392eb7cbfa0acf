import KafkaProtocol

/// How many records a deletion or a new configuration takes from some partitions.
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

    /// A partition of which compaction would keep only each key's last record.
    package mutating func add(compacted bounds: OffsetBounds) {
        compacted = (compacted ?? 0) + Self.count(bounds.start, bounds.end)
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
