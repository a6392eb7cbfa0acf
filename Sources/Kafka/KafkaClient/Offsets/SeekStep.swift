import KafkaProtocol

/// The planned move of a group's offset in one partition.
package struct SeekStep: Equatable, Sendable {
    package let partition: TopicPartition
    package let old: Int64?
    package let new: Int64
    /// The lag after the move.
    package let lag: Int64
}

extension SeekStep {
    /// `nil` for a shift in a partition in which the group has no offset.
    package init?(
        _ partition: TopicPartition,
        in bounds: OffsetBounds,
        from old: Int64?,
        to target: OffsetTarget
    ) {
        guard let new = target.offset(in: bounds, committed: old) else { return nil }
        self.init(partition: partition, old: old, new: new, lag: bounds.end &- new)
    }
}

extension [SeekStep] {
    package var newOffsets: [TopicPartition: Int64] {
        Dictionary(map { ($0.partition, $0.new) }) { $1 }
    }
}
