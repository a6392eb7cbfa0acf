import Bytes
import KafkaProtocol
import Platform

/// The durable description of a partition's segments: the file `checkpoint` in its directory.
///
/// It is written after all files that it names are synced. After a crash, segment bytes beyond it
/// are truncated; the write-ahead log has the later entries.
///
/// Layout, integers most significant byte first:
///
///     magic u32 "CHKP" | version u16 (3 or 4)
///     snapshot index u64 | membership: u32 count, bytes
///     raft index u64 | raft term i32 | log start offset i64 | log end offset i64
///     leader epochs: u32 count, each epoch i32, start offset i64
///     segments: u32 count, each base offset, next offset, size, largest timestamp and its offset,
///         created (i64 each), index entries, time index entries (u32 each)
///     producers: u32 count, each id i64, epoch i16, last active i64, u8 count of batches: base
///         sequence i32, last sequence i32, base offset i64
///     forgotten producers: the largest ID i64, -1 where there is none
///     version 4 only: sections (see ``CheckpointSections``)
///     CRC-32C u32 of all before it
///
/// A checkpoint without sections is written as version 3, which release 0.1.0 reads. Version 1 has
/// neither snapshot index nor membership. Version 2 lacks the forgotten producers, so any producer
/// counts as possibly forgotten. The segments of a log that came as a snapshot are in their own
/// directory, so replacing the checkpoint replaces the whole log atomically.
package struct Checkpoint: Sendable, Equatable {
    package static let fileName = "checkpoint"
    static let temporaryName = fileName + ".tmp"
    private static let magic: UInt32 = 0x4348_4b50
    private static let versionWithoutSections: UInt16 = 3
    private static let version: UInt16 = 4
    /// The size limit, which is far above the size with a hundred thousand producers.
    static let maxBytes = 256 << 20

    /// The Raft index of the snapshot that the log began with; 0 if there was none.
    package var snapshotIndex: UInt64 = 0
    /// The group's membership at the Raft index, as opaque bytes; after a snapshot the Raft log may
    /// not have it yet.
    package var membership = ByteSlice()
    package var raftIndex: UInt64 = 0
    package var raftTerm = LeaderEpoch(0)
    package var logStartOffset = Offset.zero
    package var logEndOffset = Offset.zero
    package var epochs = LeaderEpochs()
    package var segments: [Segment] = []
    package var producers: [Int64: ProducerTable.Producer] = [:]
    package var forgottenThrough = ProducerTable.noneForgotten
    package var transactions = TransactionState()
    package var remote = RemoteLog()
    package var features = FeatureSections()
    /// The files in which the stored checkpoint keeps the extents of `remote`; `nil` if it holds
    /// them inline.
    var extentFiles: ExtentFiles?
    /// The sections that other types own; the checkpoint's own are decoded into the properties
    /// above.
    package var sections = CheckpointSections()

    /// Replaces the directory's checkpoint durably; all that it names must be synced.
    package func write(to directory: PartitionDirectory, format: LogFormat) throws(FileError) {
        var whole = self
        whole.extentFiles = nil
        do {
            try whole.stage(in: directory, format: format, reusingFile: false, .file)
        } catch {
            // A follower that needs a snapshot can free its old segments only by installing one.
            guard error.reason == .noSpace, let reserve = directory.reserve else { throw error }
            return try reserve.replace(in: directory, with: whole, format, for: .other)
        }
        try Self.publish(in: directory, on: nil, .file)
    }

    /// Writes the checkpoint under its temporary name.
    ///
    /// The file with that name may be the second-to-last checkpoint. It may be overwritten only if
    /// the exchange of the two names is known to be durable.
    func stage(
        in directory: PartitionDirectory,
        format: LogFormat,
        reusingFile: Bool,
        _ scope: SyncScope
    ) throws(FileError) {
        let (path, files) = (directory.path + "/" + Self.temporaryName, directory.files)
        let bytes = encoded(format)
        // On a full disk the checkpoint may grow, and may have to hold its extents itself.
        let extents = extentFiles == nil ? 0 : remote.extents.count
        directory.reserve?.prepare(forCheckpointOf: bytes.count * 5 / 4 + 128 * extents)
        if !reusingFile, files.exists(path) { try files.remove(path) }
        let file = try files.open(path, reusingFile ? .create : .replace)
        try file.write(bytes, at: 0)
        if try file.size() > bytes.count { try file.truncate(to: bytes.count) }
        try scope.syncLater(file)
    }

    /// Renames the staged checkpoint, which must be synced, to its final name.
    ///
    /// With a volume, the old file is kept for the next flush, because freeing it and allocating
    /// another would take longer than writing a small partition's batches.
    static func publish(
        in directory: PartitionDirectory,
        on volume: (any Volume)?,
        _ scope: SyncScope
    ) throws(FileError) {
        let (path, files) = (directory.path, directory.files)
        let (staged, current) = (path + "/" + temporaryName, path + "/" + fileName)
        if try volume?.exchange(staged, current) != true { try files.rename(staged, to: current) }
        try scope.syncDirectoryLater(path, files)
    }

    /// `nil` when the partition has never been flushed.
    package static func read(from directory: PartitionDirectory) throws -> Checkpoint? {
        let path = directory.checkpointPath
        guard directory.files.exists(path) else { return nil }
        let bytes = try directory.files.readAll(path, limit: maxBytes)
        directory.reserve?.prepare(forCheckpointOf: bytes.count)
        do {
            var checkpoint = Checkpoint()
            let section = try checkpoint.decode(bytes, in: directory, snapshotIndex: nil)
            let home = directory.segments(ofSnapshot: checkpoint.snapshotIndex)
            if let section {
                let chunks = try section.files.map { try $0.read(in: home) }
                try section.restore(into: &checkpoint, chunks: chunks)
            }
            if let files = checkpoint.extentFiles {
                try checkpoint.remote.load(files.read(in: home))
            }
            return checkpoint
        } catch MalformedBytes.unsupportedVersion(let version) {
            throw LogDamage(
                path: path,
                failure:
                    "the checkpoint has version \(version): a later version of this program wrote it;"
                    + " start that version, nothing is damaged",
                isLaterVersion: true
            )
        } catch let error as MalformedBytes {
            throw LogDamage(
                path: path,
                failure: "the checkpoint is damaged (\(error))"
            )
        }
    }

    /// The files of aborted transactions that an encoded checkpoint refers to, without reading
    /// them.
    static func abortedFiles(
        of bytes: ByteSlice,
        in directory: PartitionDirectory
    ) throws(MalformedBytes) -> [AbortedFile] {
        var checkpoint = Checkpoint()
        return try checkpoint.decode(bytes, in: directory, snapshotIndex: nil)?.files ?? []
    }

    static func extentFiles(
        of bytes: ByteSlice,
        in directory: PartitionDirectory
    ) throws(MalformedBytes) -> [ExtentFile] {
        var checkpoint = Checkpoint()
        _ = try checkpoint.decode(bytes, in: directory, snapshotIndex: nil)
        return checkpoint.extentFiles?.files ?? []
    }

    /// The paths of all files that it names.
    func paths(in directory: PartitionDirectory) -> [String] {
        let home = directory.segments(ofSnapshot: snapshotIndex)
        return segments.flatMap { [$0.files.logPath, $0.files.indexPath, $0.files.timeIndexPath] }
            + transactions.aborted.files.map { $0.path(in: home) }
            + extentPaths(in: home)
    }

    func extentPaths(in home: SegmentDirectory) -> [String] {
        extentFiles?.files.map { $0.path(in: home) } ?? []
    }

    /// Encodes the checkpoint with exactly `size` bytes, unless that leaves no space for padding.
    ///
    /// The padding is zeros after the segments' generations, which every release ignores.
    func encoded(_ format: LogFormat, paddedTo size: Int) -> ByteSlice {
        let least = encoded(format, padding: 0).count
        return format == .initial || size < least
            ? encoded(format) : encoded(format, padding: size - least)
    }

    /// Encodes the checkpoint; a self-contained one, as in a snapshot, refers to no files except
    /// segments.
    func encoded(
        _ format: LogFormat,
        isSelfContained: Bool = false,
        padding: Int? = nil
    ) -> ByteSlice {
        let producers = producers.sorted { $0.key < $1.key }
        var sections = sections
        sections[.generations] = Self.section(segments.map(\.generation), unless: 0)
        if let padding {
            let zeros = sections[.generations] == nil ? 4 * segments.count + padding : padding
            let generations = sections[.generations]?.array ?? []
            sections[.generations] = ByteSlice(generations + [UInt8](repeating: 0, count: zeros))
        }
        sections[.extentFiles] = isSelfContained ? nil : extentFiles?.encoded()
        sections[.remote] = remote.encoded(withExtents: sections[.extentFiles] == nil)
        sections.add(features)
        sections[.transactions] = TransactionSection.encoded(
            transactions,
            producers: producers,
            isSelfContained: isSelfContained
        )
        if format != .initial {
            sections[.logAppendTimes] = Self.section(
                producers.flatMap { $0.value.recent.map(\.logAppendTime) },
                unless: RecordBatch.noTimestamp
            )
        }
        if format >= .level5, hasProducerTimestamps {
            sections[.producerTimestamps] = Self.section(
                producers.map(\.value.lastTimestamp),
                unless: .min
            )
        }
        var out = ByteWriter(capacity: 1024)
        out.write(Self.magic)
        out.write(sections.isEmpty ? Self.versionWithoutSections : Self.version)
        out.write(snapshotIndex)
        out.write(UInt32(membership.count))
        membership.withUnsafeBytes { out.write(contentsOf: $0) }
        out.write(raftIndex)
        out.write(raftTerm.rawValue)
        out.write(logStartOffset.rawValue)
        out.write(logEndOffset.rawValue)
        out.write(UInt32(epochs.entries.count))
        for entry in epochs.entries {
            out.write(entry.epoch.rawValue)
            out.write(entry.startOffset.rawValue)
        }
        out.write(UInt32(segments.count))
        for segment in segments {
            for number in [
                segment.baseOffset.rawValue, segment.nextOffset.rawValue, Int64(segment.size),
                segment.maxTimestamp, segment.maxTimestampOffset.rawValue, segment.created.rawValue,
            ] { out.write(number) }
            // A snapshot has all index entries, whereas a restart finds only the written ones.
            let (offsets, timestamps) =
                isSelfContained
                ? (segment.indexEntries, segment.timeIndexEntries)
                : (segment.indexTail(.offsets).written, segment.indexTail(.timestamps).written)
            out.write(UInt32(offsets))
            out.write(UInt32(timestamps))
        }
        out.write(UInt32(producers.count))
        for (id, producer) in producers {
            out.write(id)
            out.write(producer.epoch)
            out.write(producer.lastActive.rawValue)
            out.write(UInt8(producer.recent.count))
            for batch in producer.recent {
                out.write(batch.baseSequence)
                out.write(batch.lastSequence)
                out.write(batch.baseOffset.rawValue)
            }
        }
        out.write(forgottenThrough)
        if !sections.isEmpty { sections.encode(to: &out) }
        let body = out.finishContiguous()
        var whole = ByteWriter(capacity: body.count + 4)
        body.withUnsafeBytes { whole.write(contentsOf: $0) }
        whole.write(body.withUnsafeBytes { CRC32C.checksum($0) })
        return whole.finishContiguous()
    }

    var hasProducerTimestamps: Bool {
        producers.values.contains { $0.lastTimestamp != $0.lastActive.rawValue }
    }

    /// One number per element of a list; `nil` if all have the usual value.
    private static func section<Number: FixedWidthInteger>(
        _ numbers: [Number],
        unless usual: Number
    ) -> ByteSlice? {
        guard numbers.contains(where: { $0 != usual }) else { return nil }
        var out = ByteWriter(capacity: numbers.count * MemoryLayout<Number>.size)
        for number in numbers { out.write(number) }
        return out.finishContiguous()
    }

    package init() {}

    /// Decodes a self-contained checkpoint.
    ///
    /// Another node's checkpoint becomes that of the snapshot at `snapshotIndex`. Without a
    /// directory it must name no segment.
    package init(
        decoding slice: ByteSlice,
        in directory: PartitionDirectory?,
        snapshotIndex: UInt64? = nil
    ) throws(MalformedBytes) {
        let section = try decode(slice, in: directory, snapshotIndex: snapshotIndex)
        try section?.restore(into: &self, chunks: [])
        if let extentFiles { throw .invalidLength(Int64(extentFiles.files.count)) }
    }

    /// Fills an empty checkpoint, except for its transactions, whose section it returns.
    private mutating func decode(
        _ slice: ByteSlice,
        in directory: PartitionDirectory?,
        snapshotIndex: UInt64?
    ) throws(MalformedBytes) -> TransactionSection? {
        guard slice.count > 4 else { throw .truncated(needed: 5, available: slice.count) }
        let body = slice.prefix(slice.count - 4)
        let stated: UInt32 = slice.loadBigEndian(at: slice.count - 4)
        guard body.withUnsafeBytes({ CRC32C.checksum($0) }) == stated else {
            throw .invalidLength(Int64(slice.count))
        }
        var reader = ByteReader(body)
        let magic: UInt32 = try reader.read()
        let version: UInt16 = try reader.read()
        guard magic == Self.magic, (1...Self.version).contains(version) else {
            throw .unsupportedVersion(Int16(truncatingIfNeeded: version))
        }
        if version > 1 {
            self.snapshotIndex = try reader.read()
            let count: UInt32 = try reader.read()
            membership = try reader.readSlice(Int(count))
        }
        if let snapshotIndex { self.snapshotIndex = snapshotIndex }
        let home = directory?.segments(ofSnapshot: self.snapshotIndex)
        raftIndex = try reader.read()
        raftTerm = LeaderEpoch(try reader.read())
        logStartOffset = Offset(try reader.read())
        logEndOffset = Offset(try reader.read())
        let epochCount: UInt32 = try reader.read()
        for _ in 0..<epochCount {
            let epoch = LeaderEpoch(try reader.read())
            epochs.append(epoch, startingAt: Offset(try reader.read()))
        }
        let segmentCount: UInt32 = try reader.read()
        for _ in 0..<segmentCount {
            guard let home else { throw .invalidLength(Int64(segmentCount)) }
            try readSegment(&reader, home)
        }
        let producerCount: UInt32 = try reader.read()
        for _ in 0..<producerCount { try readProducer(&reader) }
        forgottenThrough = version > 2 ? try reader.read() : .max
        if version > Self.versionWithoutSections {
            sections = try CheckpointSections(from: &reader)
            try takeOwnSections(home)
        }
        guard reader.remaining == 0 else { throw .trailingBytes(reader.remaining) }
        try validate()
        guard let section = sections[.transactions] else { return nil }
        sections[.transactions] = nil
        return try TransactionSection(decoding: section)
    }

    /// Checks the invariants that a log relies on, which a correct CRC does not guarantee.
    private func validate() throws(MalformedBytes) {
        // Sums and differences of smaller numbers do not overflow.
        let limit: UInt64 = 1 << 62
        guard raftIndex < limit else { throw .invalidLength(Int64(clamping: raftIndex)) }
        guard raftTerm.rawValue >= 0 else { throw .invalidLength(Int64(raftTerm.rawValue)) }
        guard logStartOffset >= .zero, logStartOffset <= logEndOffset,
            logEndOffset.rawValue < limit,
            logEndOffset == segments.last?.nextOffset ?? logEndOffset
        else { throw .invalidLength(logEndOffset.rawValue) }
        for segment in segments {
            guard segment.created.rawValue.magnitude < limit,
                segment.size > 0 || segment.offsets.isEmpty
            else { throw .invalidLength(segment.baseOffset.rawValue) }
        }
    }

    private mutating func readSegment(
        _ reader: inout ByteReader,
        _ directory: SegmentDirectory
    ) throws(MalformedBytes) {
        let base = Offset(try reader.read())
        let next = Offset(try reader.read())
        let size = try reader.readInt64()
        guard base >= .zero, next >= base, base == segments.last?.nextOffset ?? base else {
            throw .invalidLength(base.rawValue)
        }
        guard (0...Int64(UInt32.max)).contains(size) else { throw .invalidLength(size) }
        var segment = Segment(files: directory.segment(at: base), created: 0)
        segment.nextOffset = next
        segment.size = Int(size)
        segment.maxTimestamp = try reader.read()
        segment.maxTimestampOffset = Offset(try reader.read())
        segment.created = ClusterTime(try reader.read())
        segment.indexEntries = Int(try reader.readUInt32())
        segment.timeIndexEntries = Int(try reader.readUInt32())
        segments.append(segment)
    }

    private mutating func readProducer(_ reader: inout ByteReader) throws(MalformedBytes) {
        let id: Int64 = try reader.read()
        var producer = ProducerTable.Producer(
            epoch: try reader.read(),
            lastActive: ClusterTime(try reader.read())
        )
        let count: UInt8 = try reader.read()
        for _ in 0..<count {
            producer.recent.append(
                ProducerTable.Batch(
                    baseSequence: try reader.read(),
                    lastSequence: try reader.read(),
                    baseOffset: Offset(try reader.read())
                )
            )
        }
        producers[id] = producer
    }

    private mutating func takeOwnSections(_ directory: SegmentDirectory?) throws(MalformedBytes) {
        if let directory, let section = sections[.generations] {
            var reader = ByteReader(section)
            for index in segments.indices {
                let base = segments[index].baseOffset
                segments[index].files = directory.segment(at: base, generation: try reader.read())
            }
        }
        if let section = sections[.logAppendTimes] {
            var reader = ByteReader(section)
            for (id, var producer) in producers.sorted(by: { $0.key < $1.key }) {
                for index in producer.recent.indices {
                    producer.recent[index].logAppendTime = try reader.read()
                }
                producers[id] = producer
            }
        }
        if let section = sections[.producerTimestamps].take() {
            var reader = ByteReader(section)
            for id in producers.keys.sorted() { producers[id]?.lastTimestamp = try reader.read() }
        }
        if let section = sections[.remote] { remote = try RemoteLog(decoding: section) }
        if let section = sections[.extentFiles] { extentFiles = try ExtentFiles(decoding: section) }
        features = sections.takeFeatures()
        sections[.extentFiles] = nil
        sections[.remote] = nil
        sections[.generations] = nil
        sections[.logAppendTimes] = nil
    }
}
