import Bytes
import KafkaProtocol
import Platform

/// A partition in a recovery point: its state at one offset, and the location of its records.
package struct PartitionManifest: Sendable, Equatable {
    /// Offsets, epochs, producers, transactions, features and sections; no Raft index or `remote`.
    package private(set) var state = Checkpoint()
    /// Extents that cover exactly ``offsets``; those of offsets that were not uploaded have no
    /// content.
    package private(set) var extents: [RemoteExtent] = []
    /// False if the partition did not upload, so that all its records, or the newest, are missing.
    package let isComplete: Bool

    package var offsets: Range<Offset> { state.logStartOffset..<state.logEndOffset }

    package var byteCount: Int { extents.reduce(0) { $0 + $1.byteCount } }

    /// A log's state at the moment of a cut, while the records below its end may still be uploading.
    package struct Capture: Sendable {
        fileprivate var state = Checkpoint()
        package let isUploading: Bool
        let hold: CompactionHold

        /// Copies nothing: the log's tables are shared until the log changes them.
        package init(of log: PartitionLog, isUploading: Bool) {
            self.isUploading = isUploading
            hold = CompactionHold(stableEnd: log.firstUnstableOffset)
            state.raftTerm = log.appliedTerm
            // A restored cluster has no acts, so what is hidden now is deleted there.
            state.logStartOffset = log.visibleStartOffset
            state.logEndOffset = log.logEndOffset
            state.epochs = log.epochs
            state.features = log.features
            log.producers.store(in: &state)
        }

        package var end: Offset { state.logEndOffset }
    }

    /// Combines a capture with the extents that the same log has in the bucket now.
    ///
    /// `nil` while an uploading log has records below the captured end that the bucket lacks, and
    /// once compaction has passed the capture, which ``CompactionHolds`` prevent.
    package init?(_ capture: Capture, of log: PartitionLog, now: ClusterTime) {
        guard let sections = log.sections(restorableTo: capture.hold.stableEnd) else { return nil }
        state = capture.state
        state.sections = sections
        state.sections.hidden = HiddenRecords()
        isComplete = capture.isUploading
        let end = state.logEndOffset
        var start = min(max(state.logStartOffset, log.logStartOffset), end)
        extents = log.remote.extents(from: start).compactMap { $0.clamped(to: start..<end) }
        let uploaded = extents.last?.offsets.upperBound ?? start
        guard extents.first?.offsets.lowerBound ?? start == start else { return nil }
        #if CHRONIK_PLANT
        let mayLackRecords = !isComplete || PlantedMistake.inForce == .pointNotUploaded
        #else
        let mayLackRecords = !isComplete
        #endif
        guard uploaded == end || mayLackRecords else { return nil }
        if extents.isEmpty, !isComplete {
            start = end
            forgetRecords()
        } else if uploaded < end {
            extents.append(.gap(uploaded..<end, at: now))
        }
        state.logStartOffset = start
        state.epochs.truncate(before: start)
    }

    /// Keeps only the state that continues the offsets and epochs of a log that has no record in
    /// the bucket.
    private mutating func forgetRecords() {
        state.forgottenThrough = state.producers.keys.reduce(state.forgottenThrough, max)
        state.producers = [:]
        state.transactions = TransactionState()
        state.sections = CheckpointSections()
        state.features.forgetRecords()
    }

    /// The manifest as Raft entries of bounded size: the first has a gap, which the uploads fill.
    package func entries(in term: LeaderEpoch) -> (first: PartitionManifest, rest: [UploadCommand])
    {
        let count = ExtentFile.maxExtents
        guard extents.count > count else { return (self, []) }
        var first = self
        first.extents = [.gap(offsets, at: extents[extents.count - 1].uploaded)]
        let rest = stride(from: 0, to: extents.count, by: count).map {
            UploadCommand(
                term: term,
                logStart: offsets.lowerBound,
                extents: Array(extents[$0...].prefix(count))
            )
        }
        return (first, rest)
    }

}

extension PartitionManifest: BinaryCodable {
    package static let layout = Layout(
        Self.init(isComplete:extents:state:),
        fields: Field(\.isComplete, as: .nonZero),
        Field(\.extents, as: .extents),
        Field(\.state, as: checkpoint)
    )
    .version(1)
    .require(\.coversOffsets) { .invalidLength($0.state.logEndOffset.rawValue) }

    /// A self-contained checkpoint without segments, which extends to the end of the bytes.
    private static let checkpoint = Layout<Checkpoint>(minimumSize: 0) { state, writer in
        writer.write(state.encoded(.level2, isSelfContained: true))
    } read: { (reader) throws(MalformedBytes) in
        try Checkpoint(decoding: try reader.readSlice(reader.remaining), in: nil)
    }

    private init(isComplete: Bool, extents: [RemoteExtent], state: Checkpoint) {
        self.isComplete = isComplete
        self.extents = extents
        self.state = state
    }

    private var coversOffsets: Bool {
        extents.first?.offsets.lowerBound ?? state.logEndOffset == state.logStartOffset
            && extents.last?.offsets.upperBound ?? state.logStartOffset == state.logEndOffset
    }
}
