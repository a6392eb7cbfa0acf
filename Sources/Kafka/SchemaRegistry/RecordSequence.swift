/// Decides which records of Redpanda's registry are valid.
///
/// That registry has no single writer. A key's `seq` is the end of the log as its writer knew it,
/// so a record at a later offset has lost a race. A link or a restore keeps offsets, but other
/// tools that copy a topic close the gaps that compaction left.
struct RecordSequence {
    enum Verdict {
        case counts
        /// Its writer never acknowledged it, but release 0.3.0 served it.
        case lost
        /// It lost to a record that is gone or has no `seq`, or a copy has moved it to a later offset.
        case unknown
    }

    private var highest: Int64?

    mutating func verdict(on sequence: Int64?, at offset: Int64) -> Verdict {
        guard let sequence else { return .counts }
        // An earlier record had at least the offset that this one expected, in any copy.
        if let highest, sequence <= highest {
            // Unless Redpanda went on with a copy, whose earlier records it ignores.
            return sequence == offset && sequence < highest ? .unknown : .lost
        }
        highest = sequence
        return offset <= sequence ? .counts : .unknown
    }
}
