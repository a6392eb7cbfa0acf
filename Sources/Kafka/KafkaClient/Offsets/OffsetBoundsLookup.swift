import KafkaProtocol

extension OffsetBounds {
    /// Looks up the starts, the ends and the offsets at `time`, in this order.
    ///
    /// `atTime` is the end if no record is that late. The ends come before the times, so that such
    /// an end includes no record that arrived after the lookup of the time.
    package static func find<Partition: Hashable & Comparable, Failure: Error>(
        _ partitions: [Partition],
        time: Int64?,
        listOffsets: (OffsetLookup.Position, [Partition]) async -> [Partition: Result<
            Int64, Failure
        >]
    ) async -> [Partition: Result<OffsetBounds, Failure>] {
        var bounds = await listOffsets(.earliest, partitions).mapValues {
            $0.map { OffsetBounds(start: $0, end: $0, atTime: $0) }
        }
        // A partition that has failed is not asked again: its leader may take a timeout each time.
        func refine(
            at position: OffsetLookup.Position,
            _ change: (OffsetBounds, Int64) -> OffsetBounds
        ) async {
            let known = bounds.compactMapValues { try? $0.get() }
            for (partition, found) in await listOffsets(position, known.keys.sorted()) {
                if let old = known[partition] { bounds[partition] = found.map { change(old, $0) } }
            }
        }
        await refine(at: .latest) { OffsetBounds(start: $0.start, end: $1, atTime: $1) }
        guard let time else { return bounds }
        await refine(at: .time(time)) {
            $1 < 0 ? $0 : OffsetBounds(start: $0.start, end: $0.end, atTime: $1)
        }
        return bounds
    }
}
