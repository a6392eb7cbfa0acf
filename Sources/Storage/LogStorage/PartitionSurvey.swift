import Bytes
import KafkaProtocol
import Platform

/// Verifies all files in the directory of a stopped partition; blocks, and writes nothing.
///
/// Without a usable checkpoint it derives one from the segment files, as far as they reach.
package struct PartitionSurvey {
    package enum CheckpointState: Sendable {
        case intact
        /// There is no log in the directory, and so no checkpoint.
        case notWritten
        case missing
        case damaged
        /// Intact, but the segments hold more.
        case outdated
    }

    package struct SegmentState {
        package let segment: Segment
        package var damage: [DamagedRange] = []
        /// Checked only for an intact segment of an intact checkpoint.
        package var hasDamagedIndex = false
        /// Whether the newest file may have more than padding beyond the checkpoint.
        package var hasBytesBeyondCheckpoint = false
    }

    /// A file that begins more than this many offsets after the previous one does not count as the
    /// next segment.
    private static let longestMissingRange: Int64 = 1 << 40

    package let directory: PartitionDirectory
    package private(set) var checkpointState = CheckpointState.notWritten
    /// Oldest first, each beginning where the last ends.
    package private(set) var segments: [SegmentState] = []
    /// Paths that are not part of the log.
    package private(set) var unnamedFiles: [String] = []
    /// Whether the newest file ends in damage, and no checkpoint says how many offsets are lost
    /// there.
    package private(set) var hasUnreadableEnd = false
    private(set) var checkpoint = Checkpoint()

    /// - Throws: `FileError` unless it is damage, or ``LogDamage`` for a later version's checkpoint.
    package init(_ directory: PartitionDirectory) throws {
        self.directory = directory
        if let stored = try readCheckpoint() {
            (checkpoint, checkpointState) = (stored, .intact)
        } else {
            try deriveCheckpoint()
            let isEmpty = checkpoint.segments.isEmpty && !hasUnreadableEnd
            checkpointState =
                directory.files.exists(directory.checkpointPath)
                ? .damaged : isEmpty ? .notWritten : .missing
        }
        try verify()
    }

    /// Surveys the segment files alone, although `survey` found a checkpoint.
    package init(distrusting survey: PartitionSurvey) throws {
        directory = survey.directory
        try deriveCheckpoint()
        checkpointState = .outdated
        checkpoint.logStartOffset = min(max(logStartOffset, survey.logStartOffset), logEndOffset)
        try verify()
    }

    /// An empty log, whatever the directory holds.
    package init(ignoringFilesOf directory: PartitionDirectory) throws {
        self.directory = directory
        try verify()
    }

    package var logStartOffset: Offset { checkpoint.logStartOffset }
    package var logEndOffset: Offset { checkpoint.logEndOffset }
    /// False unless the checkpoint is intact.
    package var wasCompacted: Bool { checkpoint.sections[.compaction] != nil }
    package var hasTransactions: Bool { checkpoint.transactions.isUsed }
    /// 0 unless the checkpoint is intact.
    package var raftIndex: UInt64 { checkpoint.raftIndex }
    package var raftTerm: LeaderEpoch { checkpoint.raftTerm }

    /// The directory of the segments.
    package var home: SegmentDirectory { directory.segments(ofSnapshot: checkpoint.snapshotIndex) }

    /// Empty unless the checkpoint is intact.
    package var remote: RemoteLog { checkpoint.remote }

    /// Whether the bucket has all damaged records of the segment, so that the node can fetch them.
    package func isRepairedFromBucket(_ state: SegmentState) -> Bool {
        let compaction = CompactionState(checkpoint.sections)
        return !state.damage.isEmpty
            && state.damage.allSatisfy {
                !$0.offsets.isEmpty && remote.hasOriginals(of: $0.offsets, compaction)
            }
    }

    /// Whether this survey covers the other's offsets with later rewrites, and with less damage.
    package func supersedes(_ other: PartitionSurvey) -> Bool {
        logStartOffset <= other.logStartOffset && logEndOffset >= other.logEndOffset
            && newestGeneration > other.newestGeneration
            && damagedOffsetCount < other.damagedOffsetCount
    }

    private var newestGeneration: UInt32 { segments.map(\.segment.generation).max() ?? 0 }

    package var damagedOffsetCount: Int64 {
        segments.flatMap(\.damage).map(\.offsets).reduce(0) {
            $0 + ($1.upperBound - $1.lowerBound)
        }
    }

    /// True for a damaged index, and without an intact checkpoint, which alone records an index's
    /// entry count.
    package func needsNewIndexes(_ state: SegmentState) -> Bool {
        state.hasDamagedIndex || checkpointState != .intact
    }

    /// Reads one of the segments again.
    package func scan(_ segment: Segment) -> SegmentSurvey {
        SegmentSurvey(segment, epochs: checkpoint.epochs)
    }

    private func readCheckpoint() throws -> Checkpoint? {
        do {
            return try Checkpoint.read(from: directory)
        } catch let damage as LogDamage where !damage.isLaterVersion {
            return nil
        } catch let error as FileError where [.inputOutput, .tooLarge].contains(error.reason) {
            return nil
        }
    }

    private func paths(in folder: String) throws(FileError) -> [String] {
        guard directory.files.exists(folder) else { return [] }
        return try directory.files.list(folder).map { folder + "/" + $0 }
    }

    private mutating func verify() throws(FileError) {
        let home = home.path
        var named: Set = [directory.identityPath, directory.checkpointPath, home]
        named.formUnion(checkpoint.paths(in: directory))
        // The next flush writes its checkpoint there.
        if checkpointState == .intact {
            named.insert(directory.path + "/" + Checkpoint.temporaryName)
        }
        for segment in checkpoint.segments { segments.append(try verified(segment)) }
        var all = try paths(in: directory.path)
        if home != directory.path { all += try paths(in: home) }
        unnamedFiles = all.filter { !named.contains($0) }
        guard let last = segments.last?.segment else { return }
        if checkpointState == .intact, last.size > 0 {
            segments[segments.count - 1].hasBytesBeyondCheckpoint = hasBytes(beyond: last)
        }
        guard hasUnreadableEnd else { return }
        // Mark it as damaged, so that the file is set aside before a node overwrites its end.
        segments[segments.count - 1].damage.append(
            DamagedRange(
                bytes: last.size..<last.size,
                offsets: last.nextOffset..<last.nextOffset,
                reason: "the records after offset \(last.nextOffset - 1) cannot be read"
            )
        )
    }

    /// Whether the file has more than padding after the segment; true if those bytes cannot be
    /// read, so that a repair removes them.
    ///
    /// The bytes that the checkpoint names are checked separately.
    private func hasBytes(beyond segment: Segment) -> Bool {
        guard let file = try? directory.files.open(segment.files.logPath, .read),
            let size = try? file.size()
        else { return true }
        guard size > segment.size else { return false }
        let count = size - segment.size
        guard count < FileSystem.directAlignment else { return true }
        return (try? file.read(count, at: segment.size))?.array.contains { $0 != 0 } ?? true
    }

    private func verified(_ segment: Segment) throws(FileError) -> SegmentState {
        var state = SegmentState(segment: segment)
        var indexes = try SegmentIndexCheck(segment)
        let scan = scan(segment)
        while let finding = try scan.next() {
            switch finding {
            case .batch(let batch): indexes.add(batch, at: scan.cursor.position - batch.bytes.count)
            case .damaged(let range): state.damage.append(range)
            }
        }
        state.hasDamagedIndex =
            checkpointState == .intact && state.damage.isEmpty && !indexes.finish()
        return state
    }

    // MARK: Without a checkpoint

    private mutating func deriveCheckpoint() throws(FileError) {
        let home = directory.segments(ofSnapshot: 0)
        var logs: [SegmentFiles] = []
        for path in try paths(in: home.path) {
            let name = String(path.dropFirst(home.path.count + 1))
            guard let (base, generation) = Leftovers.segment(named: name) else { continue }
            let files = home.segment(at: base, generation: generation)
            if files.logPath == path { logs.append(files) }
        }
        logs.sort { ($0.baseOffset, $0.generation) < ($1.baseOffset, $1.generation) }
        checkpoint.logStartOffset = logs.first?.baseOffset ?? .zero
        checkpoint.logEndOffset = checkpoint.logStartOffset
        var producers = ProducerTable(producers: [:], forgottenThrough: .max)
        let generations = Dictionary(grouping: logs, by: \.baseOffset)
        for (base, candidates) in generations.sorted(by: { $0.key < $1.key }) {
            let distance = base - logEndOffset
            guard (0...Self.longestMissingRange).contains(distance) else { continue }
            addMissingSegments(upTo: base, in: home)
            let files = try choose(among: candidates) { generations[$0] != nil }
            // Only the newest file can have old bytes, since a file is sealed before the next
            // begins.
            let limit = base == logs.last?.baseOffset ? ReusedSize.read(of: files) : nil
            try addSegment(files, upTo: limit ?? .max, &producers)
        }
        producers.store(in: &checkpoint)
    }

    /// Chooses among the generations of one base offset, which are given oldest first.
    ///
    /// A newer one may be unfinished, and the files that followed an older one may have been
    /// removed. So the choice is the oldest that another file continues, or else the oldest of
    /// those that reach furthest.
    private func choose(
        among candidates: [SegmentFiles],
        beginsFile: (Offset) -> Bool
    ) throws(FileError) -> SegmentFiles {
        guard candidates.count > 1 else { return candidates[0] }
        var best = (files: candidates[0], end: candidates[0].baseOffset)
        for files in candidates {
            let scan = SegmentSurvey(try wholeFile(files), epochs: LeaderEpochs())
            var end = files.baseOffset
            while let finding = try scan.next() {
                if case .batch(let batch) = finding { end = batch.nextOffset }
            }
            if end > files.baseOffset, beginsFile(end) { return files }
            if end > best.end { best = (files, end) }
        }
        return best.files
    }

    /// A segment of all bytes of the file, whose last offset is not known.
    private func wholeFile(_ files: SegmentFiles) throws(FileError) -> Segment {
        var whole = Segment(files: files, created: 0)
        whole.size = try directory.files.open(files.logPath, .read).size()
        whole.nextOffset = Offset(.max)
        // The survey resumes at index entries, each of which it checks.
        let indexBytes = try? directory.files.open(files.indexPath, .read).size()
        whole.indexEntries = (indexBytes ?? 0) / SegmentIndex.entryBytes
        return whole
    }

    private mutating func addMissingSegments(upTo end: Offset, in home: SegmentDirectory) {
        while logEndOffset < end {
            var segment = Segment(files: home.segment(at: logEndOffset), created: 0)
            let count = min(end - logEndOffset, RecordBatch.longestGap)
            segment.nextOffset = logEndOffset + count
            checkpoint.segments.append(segment)
            checkpoint.logEndOffset = segment.nextOffset
        }
    }

    /// Adds the file as a segment, up to the end of its last intact batch within `limit` bytes.
    private mutating func addSegment(
        _ files: SegmentFiles,
        upTo limit: Int,
        _ producers: inout ProducerTable
    ) throws(FileError) {
        let file = try directory.files.open(files.logPath, .read)
        let whole = try wholeFile(files)
        var segment = Segment(files: files, created: 0)
        segment.indexEntries = whole.indexEntries
        let scan = SegmentSurvey(whole, epochs: LeaderEpochs())
        while let finding = try scan.next(), scan.cursor.position <= limit {
            guard case .batch(let batch) = finding else { continue }
            (segment.size, segment.nextOffset) = (scan.cursor.position, batch.nextOffset)
            if batch.partitionLeaderEpoch > checkpoint.epochs.latest {
                checkpoint.epochs.append(batch.partitionLeaderEpoch, startingAt: batch.baseOffset)
            }
            producers.commit(batch)
        }
        let rest = whole.size - segment.size
        let padding =
            rest < FileSystem.directAlignment ? try? file.read(rest, at: segment.size) : nil
        hasUnreadableEnd = segment.size == 0 || padding?.array.allSatisfy { $0 == 0 } != true
        guard segment.size > 0 else { return }
        checkpoint.segments.append(segment)
        checkpoint.logEndOffset = segment.nextOffset
    }
}

extension PartitionDirectory {
    package var checkpointPath: String { path + "/" + Checkpoint.fileName }

    /// The topic id in `partition.metadata`; `nil` if that is missing or cannot be read.
    package func storedTopicID() throws(FileError) -> String? {
        do {
            guard case .topic(let id) = try owner() else { return nil }
            return id
        } catch {
            guard error.reason == .inputOutput else { throw error }
            return nil
        }
    }
}
