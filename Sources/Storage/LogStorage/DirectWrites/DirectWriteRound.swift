import Platform

/// The direct writes of many partitions, which share one sync of the volume.
///
/// They go through the page cache, so the kernel hands all of them to the disk at once, and commits
/// its journal once. A round that creates directories needs a second sync, for their identity files.
package struct DirectWriteRound: Sendable {
    private let writes: [DirectWrite]

    /// The partitions' directories have the same parent.
    package init(_ writes: [DirectWrite]) { self.writes = writes }

    /// Blocks; returns a result per write, in their order.
    ///
    /// If the sync fails, all writes fail.
    package func perform() -> [DirectWriteResult] {
        guard writes.count > 1 else { return writes.map { $0.perform() } }
        // The volume is opened first, because it reports only later errors.
        guard let volume = writes[0].directory.place.openVolume() else {
            return writes.map { $0.declined(.noSharedSync) }
        }
        var results: [DirectWriteResult] = []
        var unsynced: [(index: Int, writer: SegmentWriter)] = []
        for (index, write) in writes.enumerated() {
            guard volume.contains(write.directory.path) else {
                results.append(write.perform())
                continue
            }
            #if CHRONIK_PLANT
            if PlantedMistake.inForce == .roundSyncedEarly, index == writes.count - 1 {
                try? volume.sync()
            }
            #endif
            let writer = write.makeWriter(sharing: volume)
            results.append(write.perform(with: writer))
            if results[index].error == nil { unsynced.append((index, writer)) }
        }
        guard !unsynced.isEmpty else { return results }
        do {
            try sync(volume, publishing: unsynced.map { writes[$0.index].directory })
            CoverageMark.writeSyncShared.hit()
            for (_, writer) in unsynced { writer.dropCache() }
        } catch {
            #if CHRONIK_PLANT
            if PlantedMistake.inForce == .roundErrorIgnored { return results }
            #endif
            for (index, writer) in unsynced {
                writes[index].undo(writer)
                (results[index].written, results[index].error) = ([], .file(error))
            }
        }
        return results
    }

    private func sync(
        _ volume: any Volume,
        publishing directories: [ClaimedDirectory]
    ) throws(FileError) {
        #if CHRONIK_PLANT
        if [.roundNotSynced, .roundSyncedEarly].contains(PlantedMistake.inForce),
            !directories.contains(where: \.isStaged)
        {
            return
        }
        #endif
        try volume.sync()
        let staged = directories.filter(\.isStaged)
        guard !staged.isEmpty else { return }
        for directory in staged { try directory.publish() }
        try volume.sync()
        for directory in staged { directory.published() }
    }
}
