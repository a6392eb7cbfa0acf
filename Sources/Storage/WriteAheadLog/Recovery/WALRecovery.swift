package import Bytes
import Platform

/// The files that recovery found in the log's directory.
struct RecoveredFiles {
    /// The files in use, by ascending sequence and never empty; writing continues in the last.
    var live: [WALFile] = []
    var next: [WALFile] = []
    var free: [String] = []
    var nextSequence: UInt64 = 1
}

/// Where the next batch goes.
struct LogEnd {
    let file: WALFile
    let offset: Int
    let nextNumber: UInt64
    /// The start of the batches that no header records as durable; `offset` if the file has none.
    let unconfirmed: Int
    /// The highest term of any record in the log.
    let highestTerm: UInt64

    /// Writes the unconfirmed batches again and makes them durable.
    ///
    /// A killed process may have left them without an fdatasync, or after a failed one. The
    /// kernel's cache then treats them as written, so a sync alone would not persist them.
    func makeDurable() throws(FileError) {
        let piece = AlignedBlock.zeroed(min(1 << 20, max(WALBlock.size, offset - unconfirmed)))
        var at = unconfirmed
        while at < offset {
            let count = min(piece.capacity, offset - at)
            let bytes = UnsafeMutableRawBufferPointer(start: piece.start, count: count)
            // A file may end within the padding of its last batch.
            let found = try file.file.read(into: bytes, at: at)
            guard found > 0 else { break }
            let length = WALBlock.roundedUp(found)
            (piece.start + found).initializeMemory(
                as: UInt8.self,
                repeating: 0,
                count: length - found
            )
            try file.file.write(UnsafeRawBufferPointer(start: piece.start, count: length), at: at)
            at += length
        }
        try file.rewriteSize()
        try file.file.sync()
    }
}

/// Records that were durable once and cannot be read any more.
package struct WALDamage: Equatable, Sendable, CustomStringConvertible {
    package let file: String
    /// The offset in the file at which the first lost record began.
    package let offset: Int
    /// No lost record and no earlier record has a higher term.
    package let highestTerm: UInt64

    package var description: String { "\(file) is damaged at byte \(offset)" }
}

/// Reads the log at startup, each file once and in order, and finds its end.
///
/// | at the first batch that is not intact | it is |
/// |---|---|
/// | a later file continues with exactly the expected number | the end of this file |
/// | a later header, here or in a later file, records it as durable | damage |
/// | the marker of a clean shutdown names another end | damage |
/// | the ``LogBounds`` name a later batch, or a file that is missing or cut before here | damage |
/// | only batches that overlapped it follow | the end of the log; none of them was acknowledged |
///
/// Damage makes recovery fail, unless there is a damage handler; then reading continues with the
/// next intact batch. Recovery still fails if neither a later batch, the marker nor the bounds give
/// an upper limit on the lost terms.
package struct WALRecovery: ~Copyable {
    package typealias RecordHandler = (WALRecordHeader, ByteSlice, WALPosition) throws -> Void
    typealias DamageHandler = (WALDamage) throws -> Void

    /// A file, and how far it has been read.
    private struct Place {
        let file: WALFile
        let path: String
        /// The end of the last batch found in it.
        var offset = WALBlock.size
        /// The offsets of the file's last batches, which no later header records as durable.
        var unconfirmed: [Int] = []
        var hasBatches = false
        /// Whether the file has no intact header, so that none of its batches can be verified.
        var isUnreadable = false
        /// Whether the whole file was searched without finding even the header of a later batch.
        var isBlank = false
    }

    /// More than the batches that a file holds, so that no number of a lost batch is used again.
    private static let lostBatchNumbers: UInt64 = 1 << 32

    private let files: FileSystem
    private let directory: String
    private let onDamage: DamageHandler?
    private let onRecord: RecordHandler
    private var expected: UInt64?
    /// The incarnation of the batch before the expected one.
    private var incarnation: UInt64?
    private var highestTerm: UInt64 = 0
    private var places: [Place] = []
    /// Damage that has been found while the next intact batch has not.
    private var damage: (path: String, offset: Int)?
    private var marker: CleanShutdownMarker?
    private var bounds = LogBounds()
    private var found = RecoveredLog()

    private init(
        _ files: FileSystem,
        _ directory: String,
        _ onDamage: DamageHandler?,
        _ onRecord: @escaping RecordHandler
    ) {
        self.files = files
        self.directory = directory
        self.onDamage = onDamage
        self.onRecord = onRecord
    }

    /// Hands every record of the log to `onRecord`, in order; `nil` when there is no log yet.
    static func run(
        _ files: FileSystem,
        _ directory: String,
        _ onDamage: DamageHandler?,
        _ onRecord: RecordHandler
    ) throws(WALError) -> RecoveredLog? {
        try withoutActuallyEscaping(onRecord) { (onRecord) throws(WALError) in
            var recovery = WALRecovery(files, directory, onDamage, onRecord)
            return try recovery.run()
        }
    }

    private mutating func run() throws(WALError) -> RecoveredLog? {
        let names: [String]
        do {
            names = try files.list(directory)
            bounds = try LogBounds.read(files, directory)
        } catch {
            throw .file(error)
        }
        #if CHRONIK_PLANT
        if PlantedMistake.inForce == .walBoundsIgnored { bounds = LogBounds() }
        #endif
        marker = try CleanShutdownMarker.read(files, directory)
        if marker == nil, names.contains(FileName.cleanShutdown) {
            found.discarded.append(FileName.cleanShutdown)
        }
        let sequences = names.compactMap(FileName.sequence)
        guard let first = sequences.first ?? newestInUse else { return nil }
        found.oldest = min(first, bounds.oldest ?? first, newestInUse ?? first)
        if let oldest = bounds.oldest, oldest < first {
            try note(damageIn: path(of: oldest), at: 0)
        }
        for sequence in sequences {
            try inPlace(path(of: sequence)) { (recovery) throws in try recovery.read(sequence) }
        }
        try inPlace(directory) { (recovery) throws in try recovery.searchEnd() }
        let last = try placeToContinue()
        let live = last.map { $0 + 1 } ?? places.count
        found.files = RecoveredFiles(
            live: places[..<live].map(\.file),
            next: places[live...].map(\.file),
            free: names.filter(FileName.isFree),
            nextSequence: max(places.last?.file.sequence ?? 0, newestInUse ?? 0) + 1
        )
        found.end = last.map {
            (places[$0].offset, places[$0].unconfirmed.first ?? places[$0].offset)
        }
        found.nextNumber = expected ?? 1
        found.highestTerm = highestTerm
        return found
    }

    /// The index of the file in which writing continues; `nil` for a new file.
    ///
    /// After a lost end, the damaged remains stay before that file, so that each start reports the
    /// damage again.
    private func placeToContinue() throws(WALError) -> Int? {
        guard found.isEndLost else {
            if let unreadable = places[lastPlace...].first(where: \.isUnreadable) {
                throw damaged(unreadable.path, 0)
            }
            return lastPlace
        }
        let last = places.count - 1
        guard last > lastPlace, !places[last].isUnreadable,
            places[last].file.sequence >= newestInUse ?? 0
        else { return nil }
        return last
    }

    private func path(of sequence: UInt64) -> String { directory + "/" + FileName.log(sequence) }

    /// The sequence after which no file has a batch; `nil` without both the marker and the bounds.
    private var newestInUse: UInt64? {
        [marker?.sequence, bounds.tail?.sequence].compactMap { $0 }.max()
            .map { min($0, FileHeader.maxSequence) }
    }

    private mutating func inPlace(
        _ path: String,
        _ body: (inout WALRecovery) throws -> Void
    ) throws(WALError) {
        do {
            try body(&self)
        } catch let error as FileError {
            throw .file(error)
        } catch let error as WALError {
            throw error
        } catch {
            throw .rejected(file: path, offset: 0, reason: "\(error)")
        }
    }

    /// The index of the last file with batches; 0 if none has any.
    private var lastPlace: Int { places.lastIndex { $0.hasBatches } ?? 0 }

    private var isAtMarker: Bool {
        guard let marker, !places.isEmpty else { return false }
        let last = places[lastPlace]
        return marker.sequence == last.file.sequence && marker.offset == UInt64(last.offset)
            && marker.nextNumber == expected ?? 1
    }

    // MARK: One file

    private mutating func read(_ sequence: UInt64) throws {
        let path = path(of: sequence)
        let file = try files.open(path, .readWrite, direct: true)
        switch try BatchScanner.open(file) {
        case .unknownVersion(let version):
            throw WALError.unsupportedFormat(file: path, version: version)
        case .scanner(var scanner) where scanner.header.sequence == sequence:
            let capacity = max(WALBlock.roundedDown(scanner.size), WALBlock.size)
            let place = WALFile(file, header: scanner.header, capacity: capacity)
            places.append(Place(file: place, path: path))
            try readOn(&scanner)
        default:
            if let newestInUse, sequence > newestInUse {
                found.discarded.append(FileName.log(sequence))
                return
            }
            try note(damageIn: path, at: 0)
            // Keep the file in sequence, so that it is released with its neighbours.
            let header = FileHeader(sequence: sequence, checksum: 0)
            let place = WALFile(file, header: header, capacity: WALBlock.size)
            places.append(Place(file: place, path: path, isUnreadable: true))
        }
    }

    /// Reads the last opened file for as long as it continues the previous file; anything else in
    /// it comes after damage.
    private mutating func readOn(_ scanner: inout BatchScanner) throws {
        let index = places.count - 1
        guard let first = try scanner.intactBatch(at: WALBlock.size),
            expected.map({ first.number == $0 }) ?? (index == 0)
        else {
            if let marker, places[index].file.sequence > marker.sequence { return }
            let header = try scanner.nextHeader(from: expected ?? 0, atOrBehind: WALBlock.size)
            places[index].isBlank = header == nil
            // The file is empty or has a torn batch; the next file or the end of the search decides
            // which.
            guard let header, try scanner.intactBatch(at: header.offset) != nil else { return }
            for place in min(lastPlace, index)..<index { try search(place) }
            try search(index, &scanner)
            return
        }
        if index > 0 && !places[index - 1].hasBatches && !places[index - 1].isUnreadable {
            // The writer never leaves an empty file, so this is damage.
            try note(damageIn: places[index - 1].path, at: places[index - 1].offset)
        }
        var next = Optional(first)
        while let batch = next, batch.number == expected ?? batch.number, !isLeftOver(batch, index)
        {
            try take(batch, of: &scanner, index)
            next = try scanner.intactBatch(at: places[index].offset)
        }
    }

    private mutating func take(
        _ batch: BatchHeader,
        of scanner: inout BatchScanner,
        _ index: Int
    ) throws {
        highestTerm = max(highestTerm, batch.highestTerm)
        try reportDamage()
        #if CHRONIK_PLANT
        if PlantedMistake.inForce == .recoveryDropsRecords {
            var left = batch.count
            try scanner.forEachRecord(of: batch, path: places[index].path) { a, b, c in
                left -= 1
                if left > 0 { try onRecord(a, b, c) }
            }
            return passed(batch, index)
        }
        #endif
        try scanner.forEachRecord(of: batch, path: places[index].path, onRecord)
        passed(batch, index)
    }

    private mutating func passed(_ batch: BatchHeader, _ index: Int) {
        expected = batch.number + 1
        incarnation = batch.incarnation
        places[index].unconfirmed.removeFirst(
            max(0, places[index].unconfirmed.count - batch.overlap)
        )
        places[index].unconfirmed.append(batch.offset)
        places[index].offset = batch.offset + batch.paddedLength
        places[index].hasBatches = true
    }

    // MARK: Overlapping batches

    /// Whether a batch has the expected number, but overlapped a different batch than its
    /// predecessor.
    ///
    /// Startup erases such batches. This check covers an erasure that a failed fdatasync has lost.
    private func isLeftOver(_ batch: BatchHeader, _ index: Int) -> Bool {
        batch.overlap > 0 && batch.number == expected && batch.incarnation != incarnation
            && places[index].hasBatches
    }

    /// Whether a batch overlapped the expected batch, and nothing records the expected batch as
    /// durable.
    private func isBehindTornBatch(
        _ header: BatchHeader,
        _ index: Int,
        _ scanner: inout BatchScanner
    ) throws(FileError) -> Bool {
        guard let expected, header.overlap > 0, header.durableBelow <= expected,
            places[index].hasBatches,
            max(marker?.nextNumber ?? 0, bounds.tail?.nextNumber ?? 0) <= expected
        else { return false }
        var at = header.offset + WALBlock.size
        while let later = try scanner.nextHeader(from: expected, atOrBehind: at) {
            if later.durableBelow > expected { return false }
            at = later.offset + WALBlock.size
        }
        return true
    }

    // MARK: Damage

    private mutating func search(_ index: Int) throws {
        guard !places[index].isUnreadable, !places[index].isBlank else { return }
        guard case .scanner(var scanner) = try BatchScanner.open(places[index].file.file) else {
            throw damaged(places[index].path, 0)
        }
        try search(index, &scanner)
    }

    /// Reads the batches after the apparent end of a file, which exist only after damage.
    private mutating func search(_ index: Int, _ scanner: inout BatchScanner) throws {
        var at = places[index].offset
        while let header = try scanner.nextHeader(from: expected ?? 0, atOrBehind: at) {
            at = header.offset + WALBlock.size
            let follows = header.number == expected && header.offset == places[index].offset
            if try isLeftOver(header, index)
                || (!follows && isBehindTornBatch(header, index, &scanner))
            {
                found.cut.append((places[index].file, header.offset))
                continue
            }
            let intact = try scanner.intactBatch(at: header.offset)
            if intact == nil && isTorn(header, index) { continue }
            if intact == nil || !follows {
                let (path, offset) = endOfKnownBatches(before: index)
                try note(damageIn: path, at: offset)
            }
            guard let intact else {
                // A later batch was durable, so this batch was too.
                highestTerm = max(highestTerm, header.highestTerm)
                expected = header.number + 1
                places[index].offset = header.offset + header.paddedLength
                incarnation = header.incarnation
                places[index].unconfirmed = []
                places[index].hasBatches = true
                continue
            }
            try take(intact, of: &scanner, index)
            at = places[index].offset
        }
    }

    /// Where to report batches that are missing before a file: in the first absent file before it,
    /// or else after the last batch found.
    private func endOfKnownBatches(before index: Int) -> (path: String, offset: Int) {
        let known = places[lastPlace]
        let next = known.file.sequence + 1
        guard index > lastPlace, places[lastPlace + 1].file.sequence > next else {
            return (known.path, known.offset)
        }
        return (path(of: next), 0)
    }

    /// Whether a crash may have interrupted this batch, in this file or at the start of the next.
    ///
    /// It cannot be in the next file if this one has no batch, because the writer never leaves an
    /// empty file.
    private func isTorn(_ header: BatchHeader, _ index: Int) -> Bool {
        header.offset == places[index].offset
            && (expected == nil ? index == lastPlace : header.number == expected)
    }

    private mutating func searchEnd() throws {
        if !isAtMarker {
            for index in lastPlace..<places.count { try search(index) }
        }
        if let marker {
            if !isAtMarker { try skip(to: marker) }
        } else if let tail = bounds.tail, let (path, offset) = try firstLost(before: tail) {
            try loseEnd(in: path, at: offset, nextNumber: tail.nextNumber, term: tail.termLimit)
        }
        try reportDamage()
    }

    /// Handles a log that ends before the position in its clean-shutdown marker.
    private mutating func skip(to marker: CleanShutdownMarker) throws(WALError) {
        guard onDamage != nil, marker.nextNumber > expected ?? 1 else { throw missingEnd }
        guard let index = readablePlace(marker.sequence) else {
            guard !hasBatches(behind: marker.sequence) else { throw missingEnd }
            return try loseEnd(
                in: path(of: marker.sequence),
                at: 0,
                nextNumber: marker.nextNumber,
                term: marker.highestTerm
            )
        }
        guard index >= lastPlace, marker.offset >= UInt64(places[index].offset),
            marker.offset < 1 << 32, WALBlock.roundedDown(Int(marker.offset)) == Int(marker.offset)
        else { throw missingEnd }
        let (path, offset) = endOfKnownBatches(before: index)
        try note(damageIn: path, at: offset)
        highestTerm = max(highestTerm, marker.highestTerm)
        expected = marker.nextNumber
        places[index].offset = Int(marker.offset)
        places[index].unconfirmed = []
        places[index].hasBatches = true
    }

    private func readablePlace(_ sequence: UInt64) -> Int? {
        places.firstIndex { $0.file.sequence == sequence && !$0.isUnreadable }
    }

    private func hasBatches(behind sequence: UInt64) -> Bool {
        places.contains { $0.hasBatches && $0.file.sequence > sequence }
    }

    /// The position of the first missing batch that the bounds prove or allow for; `nil` if none is
    /// missing.
    private func firstLost(before tail: LogBounds.Tail) throws -> (path: String, offset: Int)? {
        // Bounds that a later batch contradicts are an old copy, and prove nothing.
        guard !hasBatches(behind: tail.sequence) else { return nil }
        guard let index = readablePlace(tail.sequence) else { return (path(of: tail.sequence), 0) }
        if try isCut(places[index], from: tail.size) {
            return (places[index].path, places[index].offset)
        }
        // A log without any batch is intact only as one file that was never written.
        let endsEarly =
            expected.map { $0 < tail.nextNumber }
            ?? (damage != nil || index > 0 || tail.offset > WALBlock.size)
        return endsEarly ? endOfKnownBatches(before: index) : nil
    }

    /// Whether the file is too short to show that no whole batch follows its last one.
    private func isCut(_ place: Place, from size: Int) throws -> Bool {
        guard try place.file.file.size() < size,
            case .scanner(var scanner) = try BatchScanner.open(place.file.file)
        else { return false }
        let length = try scanner.batchHeader(at: place.offset)?.length ?? BatchHeader.size
        return place.offset + length > scanner.size
    }

    /// Records the loss of an unknown number of final batches, none with a term above `term`.
    private mutating func loseEnd(
        in path: String,
        at offset: Int,
        nextNumber: UInt64,
        term: UInt64
    ) throws(WALError) {
        try note(damageIn: path, at: offset)
        CoverageMark.walEndLost.hit()
        highestTerm = max(highestTerm, term)
        let next = max(expected ?? 1, nextNumber)
        guard next < BatchHeader.maxNumber / 2 else { throw damaged(path, offset) }
        expected = next + Self.lostBatchNumbers
        found.isEndLost = true
    }

    private mutating func note(damageIn path: String, at offset: Int) throws(WALError) {
        guard onDamage != nil else { throw damaged(path, offset) }
        if damage == nil { damage = (path, offset) }
    }

    private mutating func reportDamage() throws {
        guard let (path, offset) = damage, let onDamage else { return }
        damage = nil
        CoverageMark.walDamageReadOn.hit()
        try onDamage(WALDamage(file: path, offset: offset, highestTerm: highestTerm))
    }

    private var missingEnd: WALError {
        let name = marker.map { FileName.log($0.sequence) } ?? FileName.cleanShutdown
        return damaged(directory + "/" + name, Int(clamping: marker?.offset ?? 0))
    }

    private func damaged(_ path: String, _ offset: Int) -> WALError {
        let finding =
            files.exists(path)
            ? "acknowledged data may be missing here"
            : "the file is missing, and with it acknowledged data"
        // Only a standalone broker has no peers to repair it.
        let remedy =
            onDamage == nil
            ? "Undo the change to the file, or run `chronik-server repair`, which shows what would"
                + " be lost"
            : "Have the cluster replace this node, and start it with an empty directory; an older"
                + " copy of the directory is not safe"
        return .damaged(
            file: path,
            offset: offset,
            remedy: "\(finding), so nothing was changed. \(remedy)"
        )
    }
}
