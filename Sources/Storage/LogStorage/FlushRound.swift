import Platform

/// The flushes of several partitions, which share their syncs where the file system allows it.
///
/// | step | a power cut after it leaves |
/// |---|---|
/// | write batches, and checkpoints under temporary names; sync | the old checkpoints |
/// | rename the identity files of new directories; sync | the same, and no log without an owner |
/// | rename the checkpoints; sync | either checkpoint of each partition, then the new ones |
/// | remove retired segments | files that the next start removes |
///
/// The volume's sync also waits for the unsynced writes of other programs. So a round syncs file by
/// file at each step if it has few partitions, or if there are many such writes
/// (docs/decisions/0006-segments-are-written-later.md).
package struct FlushRound: Sendable {
    /// Up to this many partitions are always synced file by file.
    package static let mostSyncedAlone = 8

    /// How the partitions that go through the steps together share their syncs.
    private enum Sharing {
        case alone
        case few(any Volume)
        case many(any Volume)

        var volume: (any Volume)? {
            switch self {
            case .alone: nil
            case .few(let volume), .many(let volume): volume
            }
        }

        func makeScope() -> SyncScope {
            switch self {
            case .alone: .file
            case .few: .deferred(DeferredSyncs())
            case .many(let volume): .volume(volume)
            }
        }
    }

    private let work: [FlushWork]
    private let isPaced: Bool

    /// The partitions' directories have the same parent.
    ///
    /// A paced round takes longer, and keeps the syncs of the write-ahead log short (``WritePacer``).
    package init(_ work: [FlushWork], isPaced: Bool = false) {
        self.work = work
        self.isPaced = isPaced
    }

    /// Blocks; returns a result per partition, in their order.
    package func perform() -> [FlushResult] {
        var results = work.map { FlushResult(retired: $0.retired) }
        let pacer = isPaced ? WritePacer(for: work.map(\.directory.place)) : nil
        let volume = openVolume()
        var (shared, others): ([Int], [Int]) = ([], [])
        for (index, flush) in work.enumerated() {
            if let volume, !flush.syncsAlone, volume.contains(flush.directory.path) {
                shared.append(index)
            } else {
                others.append(index)
            }
        }
        for index in others { perform([index], .alone, pacer, into: &results) }
        guard let volume else { return results }
        // Each partition syncs a segment, a checkpoint and its directory.
        if shared.count > Self.mostSyncedAlone,
            work[0].directory.files.isVolumeSyncQuicker(thanSyncsOf: 3 * shared.count)
        {
            perform(shared, .many(volume), pacer, into: &results)
            return results
        }
        for first in stride(from: 0, to: shared.count, by: DeferredSyncs.mostPartitions) {
            let part = Array(shared[first...].prefix(DeferredSyncs.mostPartitions))
            perform(part, .few(volume), pacer, into: &results)
        }
        return results
    }

    private func openVolume() -> (any Volume)? {
        guard work.count(where: { !$0.syncsAlone }) > 1 else { return nil }
        return work[0].directory.place.openVolume()
    }

    private func perform(
        _ indices: [Int],
        _ sharing: Sharing,
        _ pacer: WritePacer?,
        into results: inout [FlushResult]
    ) {
        let scopes = Dictionary(uniqueKeysWithValues: indices.map { ($0, sharing.makeScope()) })
        var staged: [Int: FlushWork.Staged] = [:]
        var live = indices
        func each(_ step: (Int) throws(FileError) -> Void) {
            live = live.filter { index in
                do throws(FileError) {
                    try step(index)
                    return true
                } catch {
                    results[index].error = error
                    return false
                }
            }
        }
        func sync() {
            guard case .many(let volume) = sharing, !live.isEmpty else {
                return each { (index) throws(FileError) in
                    guard case .deferred(let syncs) = scopes[index] else { return }
                    try syncs.perform(on: work[index].directory.files)
                }
            }
            do throws(FileError) { try volume.sync() } catch {
                for index in live { results[index].error = error }
                live = []
            }
        }
        each { (index) throws(FileError) in
            try work[index].prepare(&results[index])
            staged[index] = try work[index].stage(
                scopes[index] ?? .file,
                pacer: pacer,
                lost: results[index].lost
            )
        }
        #if CHRONIK_PLANT
        if PlantedMistake.inForce != .sharedSyncSkipped { sync() }
        #else
        sync()
        #endif
        if live.contains(where: { work[$0].directory.isStaged }) {
            each { (index) throws(FileError) in try work[index].directory.publish() }
            sync()
            for index in live { work[index].directory.published() }
        }
        for index in live { results[index].written = staged[index] }
        for index in indices where results[index].written == nil {
            // The flush reports its own error. A file that remains is overwritten, or is a leftover.
            for files in staged[index]?.begun ?? [] { try? files.remove() }
        }
        each { (index) throws(FileError) in
            guard let staged = staged[index] else { preconditionFailure("a flush is not staged") }
            try work[index].publish(staged, on: sharing.volume, scopes[index] ?? .file)
        }
        sync()
        if case .many = sharing, !live.isEmpty { CoverageMark.flushSyncShared.hit() }
        for index in live {
            guard results[index].error == nil, let checkpoint = results[index].written?.checkpoint
            else {
                preconditionFailure("\(work[index].directory.path) has no new durable checkpoint")
            }
            let removal = work[index].removeRetired(beside: checkpoint)
            (results[index].retired, results[index].removalError) = (removal.left, removal.error)
        }
        each { (index) throws(FileError) in
            try ReusedSize.update(staged[index]?.checkpoint.segments ?? [])
        }
    }
}
