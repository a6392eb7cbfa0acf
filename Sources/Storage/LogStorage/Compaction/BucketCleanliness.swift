import KafkaProtocol

#if CHRONIK_PLANT
import Platform
#endif

// For compaction the bucket is one more replica, which is never stale: every extent is clean below
// `cleanEverywhere`. So no extent holds an older value of a dropped tombstone, or a record of a
// forgotten aborted transaction (docs/decisions/0037-the-leader-decides-compaction.md).

extension Sequence<RemoteExtent> {
    /// Below this offset, no record from `start` on is aborted or superseded by one below it.
    func cleanedThrough(from start: Offset) -> Offset {
        #if CHRONIK_PLANT
        if PlantedMistake.inForce == .cleanedBeforeUpload { return Offset(.max) }
        #endif
        return reduce(Offset(.max)) { clean, extent in
            guard extent.content != nil, extent.offsets.upperBound > start else { return clean }
            return Swift.min(
                clean,
                Swift.max(extent.cleanedThrough, extent.offsets.lowerBound, start)
            )
        }
    }
}

extension RemoteLog {
    /// The offset below which all extents are clean; unbounded if there are none.
    package var cleanedThrough: Offset { extents.cleanedThrough(from: start ?? .zero) }
}

extension PartitionLog {
    /// Applies a committed decision, as far as the bucket is clean.
    package func apply(_ decision: CompactionCommand, raftIndex: UInt64) {
        // A checkpoint has the compaction state and the extents as of the same entry. Replaying an
        // earlier decision against later extents would let it go further.
        guard raftIndex > remote.raftIndex else { return }
        var (state, decision) = (CompactionState(sections), decision)
        decision.cleanEverywhere = min(decision.cleanEverywhere, remote.cleanedThrough)
        state.apply(decision, logEnd: logEndOffset)
        state.store(in: &sections)
    }

    /// False for an upload that a compaction decision has overtaken, which must not be applied.
    package func isCleanEnough(_ upload: UploadCommand) -> Bool {
        let start = max(remote.start ?? .zero, upload.logStart)
        return upload.extents.cleanedThrough(from: start)
            >= CompactionState(sections).cleanEverywhere
    }

    /// The ``RemoteExtent/cleanedThrough`` of an upload from `base` on; `nil` if this replica must
    /// clean before it uploads.
    package func cleanedThrough(ofUploadFrom base: Offset) -> Offset? {
        let state = CompactionState(sections)
        return state.isStale && base < state.cleanEverywhere ? nil : state.cleanedThrough
    }

    /// The aborted transactions that match the current extents.
    ///
    /// The leader that uploaded them may have dropped markers that this replica still has.
    package var abortedInBucket: AbortedIndex {
        var aborted = producers.transactions.aborted
        aborted.removeCompacted(before: CompactionState(sections).dropBefore)
        return aborted
    }

    /// The sections of a log that is restored from the current extents, and has no segments yet.
    ///
    /// `nil` once compaction has passed `stableEnd`, because a value may have been superseded by a
    /// record that the restored log lacks or aborts.
    func sections(restorableTo stableEnd: Offset) -> CheckpointSections? {
        guard sections[.compaction] != nil else { return sections }
        var (state, restored) = (CompactionState(sections), sections)
        guard state.upTo <= stableEnd else { return nil }
        state.cleanedThrough = state.upTo
        state.tombstonesDroppedBefore = state.dropBefore
        state.mayHoldExpiredTombstones = false
        state.store(in: &restored)
        return restored
    }
}
