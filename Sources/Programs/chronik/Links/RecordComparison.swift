import Bytes
import KafkaProtocol

/// Compares a partition's records here and on the source, in the order of their offsets.
///
/// The two clusters compact on their own, so in a compacted topic a record may be on one side only.
struct RecordComparison {
    /// Beyond this number, a compacted topic's missing records are counted without being checked.
    private static let maxMissingKeys = 1 << 20

    private(set) var equal: Int64 = 0
    private(set) var compacted: Int64 = 0
    /// The records here that the source is known to have lost.
    private(set) var extra: Int64 = 0
    private(set) var difference: String?
    private let isCompacted: Bool
    private let lostAtSource: [ClosedRange<Int64>]
    /// By the key's hash, the offset of a record that is missing here and not yet superseded.
    private var missing: [Int: Int64] = [:]

    init(isCompacted: Bool, lostAtSource: [ClosedRange<Int64>] = []) {
        self.isCompacted = isCompacted
        self.lostAtSource = lostAtSource
    }

    /// Takes the records of one offset, of which one may be absent.
    mutating func add(here: Record?, source: Record?) {
        guard let record = here ?? source else { return }
        let offset = record.offset.rawValue
        if !missing.isEmpty { missing[Self.hash(record)] = nil }
        if here == source {
            equal += 1
        } else if here != nil, source != nil {
            difference = "the records at offset \(offset) differ"
        } else if source == nil, lostAtSource.contains(where: { $0.contains(offset) }) {
            extra += 1
        } else if isCompacted {
            compacted += 1
            let needsSuccessor = here == nil && record.value != nil
            if needsSuccessor, missing.count < Self.maxMissingKeys {
                missing[Self.hash(record)] = offset
            }
        } else {
            difference = "offset \(offset) is only \(here == nil ? "on the source" : "here")"
        }
    }

    /// Requires each key's last value; call it only if no later record here may have compacted one
    /// away.
    mutating func requireLatestValues() {
        guard difference == nil, let offset = missing.values.min() else { return }
        difference = "offset \(offset), the last of its key, is only on the source"
    }

    private static func hash(_ record: Record) -> Int { (record.key?.array).hashValue }
}
