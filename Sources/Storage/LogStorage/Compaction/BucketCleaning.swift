import KafkaProtocol

/// The next step of cleaning the bucket: the leader's cleaned batches for its oldest dirty extents.
///
/// Captured on the log's loop, and read on a worker.
package struct BucketCleaning: Sendable {
    private let extents: [RemoteExtent]
    private let batches: LocalBatches
    private let cleanedThrough: Offset
    private let maxBytes: Int

    /// `nil` unless ``PartitionLog/canCleanBucket``.
    package init?(of log: PartitionLog, maxBytes: Int) {
        let state = CompactionState(log.sections)
        let start = log.logStartOffset
        extents = log.remote.extents(from: start)
            .drop { CollectionOfOne($0).cleanedThrough(from: start) >= state.upTo }
            .prefix { $0.offsets.lowerBound < state.upTo }
            .compactMap { $0.clamped(to: start..<log.logEndOffset) }
        guard log.canCleanBucket, let first = extents.first else { return nil }
        batches = log.localBatches(from: first.offsets.lowerBound, maxBytes: maxBytes)
        cleanedThrough = state.cleanedThrough
        self.maxBytes = maxBytes
    }

    /// Reads batches until they reach `maxBytes`; blocks.
    ///
    /// - Throws: ``SegmentDamage`` or `FileError`.
    package func read() throws -> ExtentReplacement? {
        let end = extents[extents.count - 1].offsets.upperBound
        let found = try batches.read(below: end, maxBytes: maxBytes)
        return ExtentReplacement(of: extents, by: found, cleanedThrough: cleanedThrough)
    }
}

extension PartitionLog {
    /// Whether this replica has carried out a compaction that the bucket still lacks.
    package var canCleanBucket: Bool {
        let state = CompactionState(sections)
        return state.cleanedThrough >= state.upTo && remote.cleanedThrough < state.upTo
            && !lacksPrefix && damage.isEmpty
    }
}
