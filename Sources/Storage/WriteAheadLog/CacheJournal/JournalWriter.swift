import Bytes
package import Platform

/// Writes one cache journal to the page cache; every call blocks.
///
/// The owner numbers its records in *generations*, each of which gets a file. A released file is
/// reused while it is young, and removed before the kernel would write it back.
package final class JournalWriter: @unchecked Sendable {
    // Unchecked: its owner makes one call at a time.
    private struct Part {
        let name: String
        let created: Int64
        var generation: UInt64 = 0
        var recordBytes = 0
    }

    /// Linux writes a file back 30 seconds after its first change, by default.
    private static let reuseAge = Int64.seconds(20)

    package let id: UInt64
    private let directory: JournalDirectory
    private var head: (content: JournalHead, file: File)?
    /// The files that the head names, oldest first.
    private var parts: [Part] = []
    private var spares: [Part] = []
    private var createdFiles: UInt64 = 0
    /// The last part, while it takes records.
    private var output: (file: File, stamp: ByteSlice, seed: UInt32)?
    private var headers = ByteStorage(capacity: JournalRecord.headerBytes)
    private var pieces: [ByteSlice] = []

    /// `id` must be random, because it also salts the checksums.
    package init(id: UInt64, in directory: JournalDirectory) {
        self.id = id
        self.directory = directory
    }

    package var hasFiles: Bool { !parts.isEmpty || !spares.isEmpty }

    /// Creates the journal if it does not exist, and throws unless it has space to grow.
    package func prepare() throws(FileError) {
        let maker = directory.maker
        guard directory.checkSpace() else {
            throw FileError(.noSpace, operation: "reserve space in", path: maker.directory)
        }
        guard head == nil else { return }
        let file = try maker.files.open(maker.path(FileName.journalHead(id)), .replace)
        let content = JournalHead(
            cacheIdentity: file.cacheIdentity(),
            firstSequence: 0,
            nextSequence: 0,
            isSealed: false
        )
        try content.write(to: file)
        head = (content, file)
    }

    /// Whether ``append(_:generation:)`` would only write.
    package func hasFile(for generation: UInt64) -> Bool {
        output != nil && parts[parts.count - 1].generation == generation
    }

    /// Hands the records to the kernel, with one system call.
    package func append(_ records: [JournalRecord], generation: UInt64) throws(FileError) {
        do {
            if !hasFile(for: generation) { try beginFile(for: generation) }
            try write(records)
        } catch {
            output = nil
            directory.checkSpace()
            throw error
        }
    }

    private func write(_ records: [JournalRecord]) throws(FileError) {
        guard let output else { preconditionFailure("journal \(id) has no file to write to") }
        let size = JournalRecord.headerBytes
        if headers.capacity < records.count * size {
            headers = ByteStorage(capacity: 2 * records.count * size)
        }
        defer { pieces.removeAll(keepingCapacity: true) }
        var bytes = 0
        for place in records.indices {
            let start = place * size
            records[place].encodeHeader(into: headers.start + start, seed: output.seed)
            pieces.append(headers.slice(start..<start + size))
            pieces.append(records[place].payload)
            bytes += records[place].encodedBytes
        }
        pieces.append(output.stamp)
        let last = parts.count - 1
        try output.file.write(gathering: pieces, at: JournalStamp.size + parts[last].recordBytes)
        parts[last].recordBytes += bytes
        directory.addPending(bytes)
    }

    private func beginFile(for generation: UInt64) throws(FileError) {
        try prepare()
        guard let sequence = head?.content.nextSequence else {
            preconditionFailure("journal \(id) is prepared and has no head")
        }
        var part = spares.lastIndex(where: mayReuse).map { spares.remove(at: $0) } ?? newPart()
        (part.generation, part.recordBytes) = (generation, 0)
        let size = directory.fileBytes
        let stamp = JournalStamp(journal: id, sequence: sequence, allocatedBytes: UInt64(size))
        let encoded = JournalStamp.layout.encode(stamp)
        do {
            let file = try directory.maker.files.open(directory.maker.path(part.name), .create)
            if try file.size() < size { try file.allocate(size, at: 0) }
            try file.write(gathering: [encoded, encoded], at: 0)
            try changeHead { $0.nextSequence += 1 }
            output = (file, encoded, stamp.seed)
            parts.append(part)
        } catch {
            directory.remove([part.name])
            throw error
        }
    }

    private func newPart() -> Part {
        createdFiles += 1
        let name = FileName.journal(id, number: createdFiles)
        directory.add(name)
        return Part(name: name, created: directory.clock.monotonicNanoseconds)
    }

    private func mayReuse(_ part: Part) -> Bool {
        directory.clock.monotonicNanoseconds - part.created < Self.reuseAge
            && !directory.awaitsErasure(part.name)
    }

    private func changeHead(_ change: (inout JournalHead) -> Void) throws(FileError) {
        guard var changed = head else { return }
        change(&changed.content)
        try changed.content.write(to: changed.file)
        head = changed
    }

    /// Releases the files of the generations below `generation`.
    package func release(below generation: UInt64) throws(FileError) {
        let count = parts.firstIndex { $0.generation >= generation } ?? parts.count
        guard count > 0 else { return }
        try changeHead { $0.firstSequence += UInt64(count) }
        directory.addPending(-parts[..<count].reduce(0) { $0 + $1.recordBytes })
        spares += parts[..<count]
        parts.removeFirst(count)
        if parts.isEmpty { output = nil }
    }

    /// Removes the released files that cannot be reused, or all of them if space is low.
    package func removeSpares() {
        let hasSpace = directory.checkSpace()
        let kept = spares.partition { !hasSpace || !mayReuse($0) }
        directory.remove(spares[kept...].map(\.name))
        spares.removeSubrange(kept...)
    }

    /// Makes the journal survive a power cut; ``JournalDirectory/sealFailure`` reports a failure.
    package func close(releasingBelow generation: UInt64) {
        // The next start removes whatever is left.
        try? release(below: generation)
        try? directory.removeNow(spares.map(\.name))
        (spares, output) = ([], nil)
        guard let head else { return }
        do {
            try directory.sync(parts.map(\.name), of: id)
            try directory.seal(head.content, in: head.file)
        } catch {
            if parts.contains(where: { $0.generation >= generation }) {
                directory.sealFailure = error
            }
        }
    }
}
