import Platform

/// The result of recovery, before any file is changed; the default is an empty directory.
struct RecoveredLog {
    var files = RecoveredFiles()
    /// Where the next batch goes in the last live file; `nil` if a file has to be created for it.
    var end: (offset: Int, unconfirmed: Int)?
    var nextNumber: UInt64 = 1
    var highestTerm: UInt64 = 0
    /// The oldest file that the log should have.
    ///
    /// A missing one stays in the bounds until the next release, so that each start reports it.
    var oldest: UInt64 = 1
    /// Whether the newest batches are lost; until another is written, only the bounds record that.
    var isEndLost = false
    /// Damaged files that hold no record: the clean-shutdown marker, and prepared files.
    var discarded: [String] = []
    /// The header positions of the batches after a torn one, which were in flight with it.
    var cut: [(file: WALFile, offset: Int)] = []

    /// Makes the directory ready for the next batch.
    func resume(
        _ configuration: WALConfiguration,
        _ maker: FileMaker,
        salt: () -> UInt64
    ) throws(FileError) -> ResumedLog {
        for name in try maker.files.list(maker.directory)
        where FileName.isUnfinished(name) || discarded.contains(name) {
            try maker.files.remove(maker.path(name))
        }
        var files = files
        if end == nil {
            let size = max(WALBlock.roundedUp(configuration.firstFileBytes), 2 * WALBlock.size)
            files.live.append(
                try maker.make(sequence: files.nextSequence, salt: salt(), size: size, atMost: size)
            )
            files.nextSequence += 1
        }
        let logEnd = LogEnd(
            file: files.live[files.live.count - 1],
            offset: end?.offset ?? WALBlock.size,
            nextNumber: nextNumber,
            unconfirmed: end?.unconfirmed ?? WALBlock.size,
            highestTerm: highestTerm
        )
        if end != nil { try logEnd.makeDurable() }
        for file in files.next {
            try file.rewriteSize()
            try file.file.sync()
        }
        let tail = LogBounds.Tail(
            sequence: logEnd.file.sequence,
            size: logEnd.file.capacity,
            offset: logEnd.offset,
            nextNumber: nextNumber,
            termLimit: configuration.termLimit(above: highestTerm)
        )
        let bounds = try writeBounds(tail, maker)
        // This follows the bounds, since a cut batch may be the only proof of earlier damage.
        try eraseCutBatches()
        try remove(FileName.cleanShutdown, maker)
        return ResumedLog(files: files, end: logEnd, bounds: bounds, tail: tail)
    }

    /// Erases the cut batches before the next write, because their numbers are reused.
    private func eraseCutBatches() throws(FileError) {
        for (file, offset) in cut {
            try ZeroFill.run(file.file, from: offset, to: offset + WALBlock.size)
            try file.file.sync()
            CoverageMark.walOverlappedTailCut.hit()
        }
    }

    /// Returns `nil` on a full disk, where a node must still start, without bounds, so that topics
    /// can be deleted.
    private func writeBounds(
        _ tail: LogBounds.Tail,
        _ maker: FileMaker
    ) throws(FileError) -> BoundsFile? {
        do {
            return try BoundsFile(maker, oldest: oldest, tail: tail)
        } catch {
            guard error.reason == .noSpace, !isEndLost else { throw error }
            try remove(FileName.bounds, maker)
            return nil
        }
    }

    private func remove(_ name: String, _ maker: FileMaker) throws(FileError) {
        guard maker.files.exists(maker.path(name)) else { return }
        try maker.files.remove(maker.path(name))
        try maker.files.syncDirectory(maker.directory)
    }
}

/// A log that is ready to be written.
struct ResumedLog {
    let files: RecoveredFiles
    let end: LogEnd
    /// `nil` if the disk had no space for the file.
    let bounds: BoundsFile?
    /// The tail that the bounds currently record.
    let tail: LogBounds.Tail
}
