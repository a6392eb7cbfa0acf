import KafkaProtocol
import LogStorage
import Platform

/// Searches extents by time; it downloads only the blocks whose timestamps allow a better result.
package struct RemoteTimeLookup: Sendable {
    private let reader: RemoteReader
    private let extents: [RemoteExtent]
    private let deadline: MonotonicTime

    /// Records outside the extents' offsets do not count.
    package init(
        in extents: [RemoteExtent],
        with reader: RemoteReader,
        until deadline: MonotonicTime
    ) {
        self.reader = reader
        self.extents = extents
        self.deadline = deadline
    }

    /// The first record with at least that timestamp.
    package func first(
        atOrAfter timestamp: Int64
    ) async throws(ObjectStoreError) -> TimeLookup
        .Found?
    {
        for extent in extents where extent.maxTimestamp >= timestamp {
            guard let content = extent.content else { continue }
            let index = try await reader.index(of: content, until: deadline)
            for entry in index.blocks
            where entry.maxTimestamp >= timestamp && entry.offsets.overlaps(extent.offsets) {
                let block = try await reader.block(
                    entry,
                    of: content,
                    index: index,
                    until: deadline
                )
                let found = await reader.worker.run {
                    block.firstRecord(atOrAfter: timestamp, in: extent.offsets)
                }
                guard let found else { continue }
                CoverageMark.remoteTimestampFound.hit()
                return found
            }
        }
        return nil
    }

    /// The first record with the largest timestamp, among the extents and `other`.
    ///
    /// A stated timestamp may be that of a deleted record, so it is only an upper bound.
    package func newest(
        or other: TimeLookup.Found?
    ) async throws(ObjectStoreError) -> TimeLookup
        .Found?
    {
        var best = other
        func isBetter(_ timestamp: Int64, _ offset: Offset) -> Bool {
            guard let best else { return timestamp >= 0 }
            return (timestamp, best.offset) > (best.timestamp, offset)
        }
        let candidates = extents.filter { isBetter($0.maxTimestamp, $0.offsets.lowerBound) }
        for extent in candidates.sorted(by: { $0.maxTimestamp > $1.maxTimestamp }) {
            guard let content = extent.content,
                isBetter(extent.maxTimestamp, extent.offsets.lowerBound)
            else { continue }
            let index = try await reader.index(of: content, until: deadline)
            for entry in index.blocks.sorted(by: { $0.maxTimestamp > $1.maxTimestamp })
            where entry.offsets.overlaps(extent.offsets)
                && isBetter(entry.maxTimestamp, entry.offsets.lowerBound)
            {
                let block = try await reader.block(
                    entry,
                    of: content,
                    index: index,
                    until: deadline
                )
                let found = await reader.worker.run { block.newestRecord(in: extent.offsets) }
                if let found, isBetter(found.timestamp, found.offset) { best = found }
            }
        }
        return best
    }
}
