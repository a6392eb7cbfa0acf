import Platform

/// The end of the log: writes one group after the other and makes each durable.
final class GroupWriter: @unchecked Sendable {
    // Unchecked: confined to the run that the intake has planned, of which there is one at a time.
    enum Outcome {
        /// See ``GroupWriter/positions``.
        case durable
        /// The disk has no room; nothing was written.
        case full(FileError)
        /// What reached the disk is unknown.
        case failed(FileError)
    }

    private let inventory: FileInventory
    private let configuration: WALConfiguration
    private let clock: any Clock
    private let metrics: WALMetrics
    private var file: WALFile
    private(set) var end: Int
    private(set) var nextNumber: UInt64
    private(set) var highestTerm: UInt64
    private let life: UInt64
    private let bounds: BoundsFile?
    private var recordedTail: LogBounds.Tail
    /// The size of `file` as of its last sync.
    private var durableSize: Int
    /// After a durable commit, the place of each record of each batch.
    private(set) var positions: [[WALPosition]] = []
    private(set) var estimator = DiskCostEstimator()
    /// The log has taken more of the disk since the last look.
    private var hasGrown = false

    init(
        _ configuration: WALConfiguration,
        inventory: FileInventory,
        clock: any Clock,
        metrics: WALMetrics,
        resuming log: ResumedLog,
        life: UInt64
    ) {
        self.configuration = configuration
        self.inventory = inventory
        self.clock = clock
        self.metrics = metrics
        file = log.end.file
        end = log.end.offset
        nextNumber = log.end.nextNumber
        highestTerm = log.end.highestTerm
        bounds = log.bounds
        recordedTail = log.tail
        durableSize = log.tail.size
        self.life = life
    }

    var marker: CleanShutdownMarker {
        CleanShutdownMarker(
            sequence: file.sequence,
            offset: UInt64(end),
            nextNumber: nextNumber,
            highestTerm: highestTerm
        )
    }

    /// True once after a file was begun or grew.
    func takeHasGrown() -> Bool {
        defer { hasGrown = false }
        return hasGrown
    }

    func commit(_ group: [WALBatch]) -> Outcome {
        let count = group.reduce(0) { $0 + $1.records.count }
        clearPositions(for: group.count)
        guard count > 0 else { return .durable }
        let length = group.reduce(BatchHeader.size) { $0 + $1.bytes }
        do {
            try makeRoom(for: WALBlock.roundedUp(length))
        } catch {
            guard error.reason == .noSpace else { return .failed(error) }
            CoverageMark.walDiskFull.hit()
            return .full(error)
        }
        for batch in group { highestTerm = max(highestTerm, batch.highestTerm) }
        var header = BatchHeader(
            sequence: file.sequence,
            number: nextNumber,
            life: life,
            offset: end,
            length: length,
            count: count,
            highestTerm: highestTerm
        )
        let began = clock.monotonicNanoseconds
        do {
            try updateBounds()
            var encoder = BatchEncoder(maxWriteBytes: configuration.maxWriteBytes)
            try encoder.write(group, as: &header, to: file, at: end, positions: &positions)
        } catch {
            // Where blocks are copied when they are written, a disk can be full for filled ones, too.
            // The same place is written again.
            return error.reason == .noSpace ? .full(error) : .failed(error)
        }
        do {
            let written = clock.monotonicNanoseconds
            if configuration.syncs {
                try sync()
                durableSize = file.capacity
            }
            let durable = clock.monotonicNanoseconds
            // If the file has grown, a cut in its new part must not pass for a torn write.
            try updateBounds()
            estimator.record(
                bytes: header.paddedLength,
                write: written - began,
                sync: durable - written
            )
            nextNumber += 1
            end += header.paddedLength
            metrics.count(group: group.count, records: count, bytes: header.paddedLength)
            if configuration.syncs {
                metrics.fdatasyncs.increment()
                metrics.syncLatency.record(durable - written)
            }
            metrics.commitLatency.record(durable - began)
            inventory.written(end, of: file.capacity)
            return .durable
        } catch {
            return .failed(error)
        }
    }

    /// Costs a sync per file, per growth and per `termHeadroom` terms, and nothing otherwise.
    private func updateBounds() throws(FileError) {
        guard
            file.sequence != recordedTail.sequence || durableSize > recordedTail.size
                || highestTerm > recordedTail.termLimit
        else { return }
        // Without syncs, no batch is known to be durable.
        let tail = LogBounds.Tail(
            sequence: file.sequence,
            size: durableSize,
            offset: configuration.syncs ? end : WALBlock.size,
            nextNumber: configuration.syncs ? nextNumber : 0,
            termLimit: configuration.termLimit(above: highestTerm)
        )
        try bounds?.record(tail)
        recordedTail = tail
    }

    private func sync() throws(FileError) {
        #if CHRONIK_PLANT
        switch PlantedMistake.inForce {
        case .logNotSynced: return
        case .syncErrorIgnored:
            try? file.file.sync()
            return
        default: break
        }
        #endif
        try file.file.sync()
    }

    /// Finds room for `bytes` behind the last batch: in this file, in the next, or by growing.
    ///
    /// An empty file is never left behind, so that one without a batch before one with batches is
    /// always damage.
    private func makeRoom(for bytes: Int) throws(FileError) {
        guard end + bytes > file.capacity || file.sequence < inventory.erasedBelow else { return }
        if end > WALBlock.size {
            if let next = inventory.takeNext() {
                file = next
                durableSize = next.capacity
                end = WALBlock.size
                hasGrown = true
            } else {
                inventory.wantNext()
            }
        }
        let missing = end + bytes - file.capacity
        guard missing > 0 else { return }
        do {
            try grow(by: max(missing, configuration.growthBytes))
        } catch {
            guard error.reason == .noSpace, missing < configuration.growthBytes else { throw error }
            try grow(by: missing)
        }
    }

    /// Whether there is room for `waiting` bytes more and the reserve.
    ///
    /// Where no next file can be made the one in use grows ahead of need: once the disk is full, it
    /// is too late.
    func hasReserve(behind waiting: () -> Int) -> Bool {
        guard inventory.cannotMakeNext else { return true }
        inventory.wantNext()
        let missing = end + waiting() + configuration.reserveBytes - file.capacity
        guard missing > 0 else { return true }
        return (try? grow(by: max(missing, configuration.growthBytes))) != nil
    }

    private func grow(by wanted: Int) throws(FileError) {
        let bytes = WALBlock.roundedUp(wanted)
        guard file.capacity + bytes <= Int(UInt32.max) else {
            // Files this far over their size mean that none could be made for a long time.
            throw FileError(.noSpace, operation: "grow", path: file.file.path)
        }
        try file.grow(by: bytes)
        CoverageMark.walFileGrown.hit()
        inventory.grew()
        hasGrown = true
    }

    /// Keeps the storage of short lists, so that a steady load allocates none.
    private func clearPositions(for batches: Int) {
        positions.removeLast(max(0, positions.count - batches))
        for part in positions.indices {
            let isShort = positions[part].count <= 1024
            positions[part].removeAll(keepingCapacity: isShort)
        }
        while positions.count < batches { positions.append([]) }
    }
}

extension WALMetrics {
    func count(group batchCount: Int, records recordCount: Int, bytes byteCount: Int) {
        batches.increment(by: batchCount)
        records.increment(by: recordCount)
        bytes.increment(by: byteCount)
        lastGroupRecords.set(recordCount)
        groupRecords.record(Int64(recordCount))
        groupBytes.record(Int64(byteCount))
    }
}
