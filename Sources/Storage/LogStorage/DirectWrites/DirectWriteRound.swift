import Platform
import Synchronization

/// The direct writes of several partitions, which are all handed to the disk before any is synced.
///
/// They go through the page cache, and the disk begins on each while the next is copied. One sync of
/// the volume then covers them all, or else each file has its own. Rounds of different partitions
/// may overlap with each other and with flushes:
///
/// | rule | what it prevents |
/// |---|---|
/// | A round makes its own sync, after its last write. | Trusting a sync that began before the bytes were written. |
/// | The volume and the files are opened before the writes. | Missing a failed write-back that another round's sync has already reported. |
/// | A write-back that was started counts for nothing. | Bytes without their file's size, or in the disk's volatile cache. |
package final class DirectWriteRound: @unchecked Sendable {
    // Unchecked: its steps run one after the other, on one worker.

    /// Lets the rounds that share it sync the volume one after the other.
    ///
    /// Two such syncs at once wait for each other's bytes, and so both end with the later one.
    package final class SyncOrder: Sendable {
        fileprivate let turn = Mutex(())

        package init() {}
    }

    private struct Member {
        let index: Int
        let writer: SegmentWriter
    }

    private let writes: [DirectWrite]
    private var results: [DirectWriteResult] = []
    private var volume: (any Volume)?
    /// The members that wait for the volume's sync, and those that wait for their own.
    private var sharing: [Member] = []
    private var deferred: [(member: Member, syncs: DeferredSyncs)] = []
    private var synced: [Member] = []
    #if CHRONIK_PLANT
    nonisolated(unsafe) private static var volumeSyncs = 0
    private var volumeSyncsBefore = 0
    #endif

    /// The partitions' directories have the same parent.
    package init(_ writes: [DirectWrite]) { self.writes = writes }

    /// The first step, in which a round of one write also syncs it; blocks.
    package func write() {
        guard writes.count > 1 else {
            results = writes.map { $0.perform() }
            return
        }
        let place = writes[0].directory.place
        if place.files.isVolumeSyncQuicker(thanSyncsOf: writes.count) {
            volume = place.openVolume()
        }
        for (index, write) in writes.enumerated() {
            let scope: SyncScope =
                if let volume, volume.contains(write.directory.path) {
                    .volume(volume)
                } else {
                    .deferred(DeferredSyncs())
                }
            #if CHRONIK_PLANT
            if PlantedMistake.inForce == .roundSyncedEarly, index == writes.count - 1 {
                try? volume?.sync()
            }
            volumeSyncsBefore = Self.volumeSyncs
            #endif
            let writer = write.makeWriter(scope, isBuffered: true)
            results.append(write.perform(with: writer))
            guard results[index].error == nil else { continue }
            if results[index].ampleSpaceAt != nil { writer.allocateAhead() }
            let member = Member(index: index, writer: writer)
            guard case .deferred(let syncs) = scope else {
                sharing.append(member)
                continue
            }
            deferred.append((member, syncs))
            if deferred.count == DeferredSyncs.mostPartitions { syncDeferred() }
        }
    }

    private func syncDeferred() {
        defer { deferred = [] }
        #if CHRONIK_PLANT
        if PlantedMistake.inForce == .writeBackTakenForSync { return }
        #endif
        for (member, syncs) in deferred {
            CoverageMark.writeSyncedByFile.hit()
            finish([member]) { () throws(FileError) in
                try syncs.perform(on: writes[member.index].directory.files)
            }
        }
    }

    /// The second step; blocks, and returns a result per write, in their order.
    ///
    /// If the volume's sync fails, so do all writes that depend on it.
    package func sync(in order: SyncOrder) -> [DirectWriteResult] {
        precondition(results.count == writes.count, "a round is synced before it is written")
        syncDeferred()
        if let volume, !sharing.isEmpty {
            finish(sharing) { () throws(FileError) in
                let directories = sharing.map { writes[$0.index].directory }
                try order.turn.withLock { (_) throws(FileError) in
                    try sync(volume, publishing: directories)
                }
                CoverageMark.writeSyncShared.hit()
            }
        }
        volume = nil
        return results
    }

    /// The last step, which nothing waits for; blocks.
    package func dropCache() {
        for member in synced { member.writer.dropCache() }
    }

    private func finish(_ members: [Member], after sync: () throws(FileError) -> Void) {
        do {
            try sync()
            synced += members
        } catch {
            #if CHRONIK_PLANT
            if PlantedMistake.inForce == .roundErrorIgnored { return }
            #endif
            for member in members {
                writes[member.index].undo(member.writer)
                (results[member.index].written, results[member.index].error) = ([], .file(error))
            }
        }
    }

    /// New directories need a second sync, for the names of their identity files.
    private func sync(
        _ volume: any Volume,
        publishing directories: [ClaimedDirectory]
    ) throws(FileError) {
        let staged = directories.filter(\.isStaged)
        #if CHRONIK_PLANT
        let planted = staged.isEmpty ? PlantedMistake.inForce : nil
        if planted == .roundNotSynced || planted == .roundSyncedEarly { return }
        if planted == .otherRoundsSyncTrusted, Self.volumeSyncs > volumeSyncsBefore { return }
        Self.volumeSyncs += 1
        if planted == .volumeOpenedAfterWrites {
            try directories[0].place.openVolume()?.sync()
            return
        }
        #endif
        try volume.sync()
        guard !staged.isEmpty else { return }
        for directory in staged { try directory.publish() }
        try volume.sync()
        for directory in staged { directory.published() }
    }
}
