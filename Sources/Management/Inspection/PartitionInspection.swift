import KafkaMessages
import KafkaProtocol
import LogStorage
import Platform

/// Inspects one partition: its directory, and how its records in the WAL continue the directory.
struct PartitionInspection {
    /// The state of `partition.metadata`.
    enum Identity {
        /// The file names the topic, or there is no log yet.
        case intact
        case damaged
        /// The file names another topic of the same name, so the files are not this partition's.
        case foreign
    }

    /// The name of the partition's directory; the topic may have been renamed since.
    let id: TopicPartition
    let topicID: KafkaUUID
    let identity: Identity
    let survey: PartitionSurvey
    /// `nil` if the WAL has no record of its Raft group.
    let log: GroupLog?
    /// Entries of the WAL that the segments lack, in order.
    private(set) var unflushed: [GroupLog.Entry] = []
    /// Offsets that are neither in the segments nor in the WAL, in order.
    private(set) var lost: [Range<Offset>] = []
    /// The offset after the last record that is known to have existed.
    private(set) var endOffset: Offset
    /// Whether no record can have followed ``endOffset``.
    private(set) var isEndKnown: Bool
    /// Whether the WAL continues exactly where the directory ends.
    private(set) var fitsWAL = true
    /// Batches that the WAL has only as references, and whose bytes fail their check.
    private var lostReferences: [SegmentDamage] = []
    /// The paths of the segments that references name, without their suffixes.
    private var referencedStems: Set<Substring> = []

    init(
        _ id: TopicPartition,
        topicID: KafkaUUID,
        directory: PartitionDirectory,
        log: GroupLog?,
        walKnowsEnd: Bool
    ) throws {
        let identity = try Self.identity(of: directory, expecting: topicID)
        func inspect(_ survey: PartitionSurvey) throws -> Self {
            try Self(id, topicID, identity, survey, log, walKnowsEnd: walKnowsEnd)
        }
        // After a crash in the first flush, or before it, there are segments but no checkpoint.
        let isInWAL =
            walKnowsEnd && log?.isWhole == true && !directory.files.exists(directory.checkpointPath)
        guard identity == .foreign || isInWAL else {
            self = try inspect(Self.survey(directory, before: log))
            return
        }
        var found = try inspect(PartitionSurvey(ignoringFilesOf: directory))
        if identity != .foreign, !found.lostReferences.isEmpty {
            // Alternatively the checkpoint is lost, and a rewrite has moved the referenced batches
            // since.
            let derived = try inspect(Self.survey(directory, before: log))
            if found.lostReferences.contains(where: { derived.holds($0.offsets) }) {
                found = derived
            }
        }
        self = found
    }

    private init(
        _ id: TopicPartition,
        _ topicID: KafkaUUID,
        _ identity: Identity,
        _ survey: PartitionSurvey,
        _ log: GroupLog?,
        walKnowsEnd: Bool
    ) throws {
        self.id = id
        self.topicID = topicID
        self.identity = identity
        self.survey = survey
        self.log = log
        endOffset = survey.logEndOffset
        isEndKnown = walKnowsEnd && log?.mayLackCachedEntries != true
        for state in survey.segments where !survey.isRepairedFromBucket(state) {
            for range in state.damage { addLosses(in: range.offsets, of: state.segment) }
        }
        try followWAL()
    }

    /// Whether the segments have these offsets, undamaged.
    private func holds(_ offsets: Range<Offset>) -> Bool {
        survey.logStartOffset <= offsets.lowerBound && offsets.upperBound <= survey.logEndOffset
            && !lost.contains { $0.overlaps(offsets) }
    }

    /// Surveys the directory, and distrusts a stale checkpoint that would hide records in the
    /// segments.
    private static func survey(
        _ directory: PartitionDirectory,
        before log: GroupLog?
    ) throws -> PartitionSurvey {
        let survey = try PartitionSurvey(directory)
        let isBehindWAL = log?.base ?? 0 > max(survey.raftIndex, GroupLog.initialIndex)
        // A rewrite replaces files without moving the log's end.
        let mayBeRewritten = survey.damagedOffsetCount > 0 && !survey.unnamedFiles.isEmpty
        guard survey.checkpointState == .intact, isBehindWAL || mayBeRewritten else {
            return survey
        }
        let rebuilt = try PartitionSurvey(distrusting: survey)
        let isLonger = isBehindWAL && rebuilt.logEndOffset > survey.logEndOffset
        return isLonger || rebuilt.supersedes(survey) ? rebuilt : survey
    }

    // MARK: Identity

    static func storedTopicID(in directory: PartitionDirectory) throws -> KafkaUUID? {
        try directory.storedTopicID().flatMap { KafkaUUID($0) }
    }

    /// Random ids differ in nearly every character, so a few different ones are damage.
    static func isSameTopic(_ stored: KafkaUUID, as id: KafkaUUID) -> Bool {
        zip("\(stored)".utf8, "\(id)".utf8).count { $0 != $1 } <= 4
    }

    private static func identity(
        of directory: PartitionDirectory,
        expecting id: KafkaUUID
    ) throws -> Identity {
        let text = try directory.storedTopicID()
        if text == "\(id)" { return .intact }
        if let stored = text.flatMap({ KafkaUUID($0) }), id != .zero, !isSameTopic(stored, as: id) {
            return .foreign
        }
        let isExpected = [directory.checkpointPath, directory.identityPath].contains(
            where: directory.files.exists
        )
        return isExpected ? .damaged : .intact
    }

    // MARK: The WAL

    private mutating func followWAL() throws {
        let hasCheckpoint = survey.checkpointState == .intact
        // Through this entry every record is accounted for.
        var accounted = max(GroupLog.initialIndex, hasCheckpoint ? survey.raftIndex : 0)
        let applied = hasCheckpoint ? accounted : 0
        guard let log else {
            if survey.hasUnreadableEnd { isEndKnown = false }
            return
        }
        fitsWAL = log.base <= accounted && log.hasAll(after: accounted)
        if !hasCheckpoint, !survey.segments.isEmpty, !survey.hasUnreadableEnd {
            accounted = max(accounted, log.base)
        }
        for entry in log.entries where entry.index > applied {
            switch entry.content {
            case .other: continue
            case .change(let change):
                unflushed.append(entry)
                if case .restore(let saved) = change, endOffset == .zero {
                    endOffset = saved.offsets.upperBound
                }
            case .batch, .reference:
                guard let offsets = entry.offsets else { continue }
                accounted = max(accounted, entry.index)
                if offsets.lowerBound != endOffset { fitsWAL = false }
                guard offsets.upperBound > endOffset else { continue }
                let isUsable = try offsets.lowerBound >= endOffset && hasBytes(entry)
                addLoss(endOffset..<(isUsable ? offsets.lowerBound : offsets.upperBound))
                if isUsable { unflushed.append(entry) }
                endOffset = offsets.upperBound
            }
        }
        if !log.hasAll(after: accounted) { isEndKnown = false }
    }

    /// Checks the bytes that a reference names, and notes their damage.
    private mutating func hasBytes(_ entry: GroupLog.Entry) throws -> Bool {
        guard let location = entry.location else { return true }
        referencedStems.insert(Self.stem(of: location.path(in: survey.home)))
        do {
            _ = try location.read(in: survey.home, epoch: entry.leaderEpoch)
            return true
        } catch let damage as SegmentDamage {
            lostReferences.append(damage)
            return false
        }
    }

    private static func stem(of path: String) -> Substring {
        path[..<(path.lastIndex(of: ".") ?? path.endIndex)]
    }

    /// Batches of a damaged range that the WAL still has.
    ///
    /// None for a segment that may have been compacted: a deleted key could return.
    private func substitutes(for range: Range<Offset>, of segment: Segment) -> [GroupLog.Entry] {
        guard survey.checkpointState == .intact, segment.generation == 0 else { return [] }
        var next = range.lowerBound
        return (log?.entries ?? []).filter { entry in
            guard entry.index <= survey.raftIndex, case .batch(let offsets) = entry.content,
                offsets.lowerBound >= next, offsets.upperBound <= range.upperBound
            else { return false }
            next = offsets.upperBound
            return true
        }
    }

    private mutating func addLosses(in range: Range<Offset>, of segment: Segment) {
        var next = range.lowerBound
        for offsets in substitutes(for: range, of: segment).compactMap(\.offsets) {
            addLoss(next..<offsets.lowerBound)
            next = offsets.upperBound
        }
        addLoss(next..<range.upperBound)
    }

    private mutating func addLoss(_ range: Range<Offset>) {
        let range = range.clamped(to: survey.logStartOffset..<Offset.max)
        guard !range.isEmpty else { return }
        if let last = lost.last, last.upperBound == range.lowerBound {
            lost[lost.count - 1] = last.lowerBound..<range.upperBound
        } else {
            lost.append(range)
        }
    }

    // MARK: Reading

    /// The batch of an entry in ``unflushed``.
    func batch(of entry: GroupLog.Entry, _ wal: WALContents) throws -> RecordBatch {
        try entry.location?.read(in: survey.home, epoch: entry.leaderEpoch) ?? wal.batch(of: entry)
    }

    /// Whether a repair rewrites the segment.
    ///
    /// Bytes beyond the checkpoint are removed too. The repair begins a new file at their offsets,
    /// and without a checkpoint they would hide that file.
    func needsRewrite(_ state: PartitionSurvey.SegmentState) -> Bool {
        !state.damage.isEmpty || state.hasBytesBeyondCheckpoint
    }

    /// The readable batches of the segments, and then those that only the WAL has.
    func forEachBatch(_ wal: WALContents, _ body: (RecordBatch) throws -> Void) throws {
        for state in survey.segments { try forEachBatch(in: state.segment, wal, body) }
        for entry in unflushed where entry.offsets != nil { try body(try batch(of: entry, wal)) }
    }

    /// Every batch of a segment that can be read from it or from the WAL, in order.
    func forEachBatch(
        in segment: Segment,
        _ wal: WALContents,
        _ body: (RecordBatch) throws -> Void
    ) throws {
        let scan = survey.scan(segment)
        while let finding = try scan.next() {
            switch finding {
            case .batch(let batch): try body(batch)
            case .damaged(let range):
                for entry in substitutes(for: range.offsets, of: segment) {
                    try body(try wal.batch(of: entry))
                }
            }
        }
    }

    // MARK: Findings

    /// Whether the WAL lacks entries that the checkpoint has, and they were not cached.
    var isAheadOfWAL: Bool {
        guard let log, !log.mayLackCachedEntries, survey.checkpointState == .intact else {
            return false
        }
        return survey.raftIndex > max(log.last.index, GroupLog.initialIndex)
    }

    /// The files that neither the checkpoint nor a reference names.
    var unexplainedFiles: [String] {
        survey.unnamedFiles.filter { !referencedStems.contains(Self.stem(of: $0)) }
    }

    var isDamaged: Bool { findings.contains { $0.severity == .damage } }

    var findings: [Finding] {
        let directory = survey.directory
        var all: [Finding] = []
        func damage(_ path: String, _ message: String, _ offsets: Range<Offset>? = nil) {
            all.append(Finding(.damage, path, message, partition: id, offsets: offsets))
        }
        if identity == .damaged {
            damage(directory.identityPath, "the file is missing or does not have the topic's id")
        }
        switch survey.checkpointState {
        case .missing: damage(directory.checkpointPath, "the file is missing")
        case .damaged: damage(directory.checkpointPath, "the file is damaged")
        case .outdated: damage(directory.checkpointPath, "the file is older than the segments")
        case .intact where !fitsWAL:
            damage(directory.checkpointPath, "the write-ahead log does not continue where it ends")
        case .notWritten where !fitsWAL:
            damage(directory.path, "records are neither here nor in the write-ahead log")
        case .intact, .notWritten: break
        }
        for state in survey.segments {
            let files = state.segment.files
            for range in state.damage {
                damage(files.logPath, range.reason, range.offsets.isEmpty ? nil : range.offsets)
            }
            if state.hasDamagedIndex {
                damage(files.indexPath, "this index or the time index is damaged or missing")
            }
        }
        for lost in lostReferences {
            damage(
                lost.path,
                "a batch beyond the checkpoint cannot be read: \(lost.reason)",
                lost.offsets
            )
        }
        if log?.mayLackCachedEntries == true {
            let message =
                "the node stopped uncleanly with write.caching; acknowledged records from offset"
                + " \(endOffset) on are at most in the cache journal, which only a start reads"
            all.append(Finding(.note, directory.path, message, partition: id))
        }
        let reason =
            identity == .foreign
            ? "the file belongs to another topic of this name" : "no checkpoint names the file"
        return all + unexplainedFiles.map { Finding(.note, $0, reason, partition: id) }
    }
}
