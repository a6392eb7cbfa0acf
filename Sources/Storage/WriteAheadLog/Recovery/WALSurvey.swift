package import Bytes
package import Platform

/// Reads the log of a stopped node as startup does, but continues past all damage; writes nothing.
package final class WALSurvey {
    /// Files that are damaged although no record is lost.
    package private(set) var damagedHeaders: [String] = []
    /// Damaged files that hold no record, and that the log can do without.
    package private(set) var dispensable: [String] = []
    /// Whether the bounds file exists but is incomplete.
    package private(set) var hasDamagedBounds = false

    private let directory: String
    private let files: FileSystem
    private var lastOpened: (sequence: UInt64, file: File)?

    package init(directory: String, files: FileSystem) {
        self.directory = directory
        self.files = files
    }

    /// Whether the log creates files with that name.
    package static func isOwnFile(_ name: String) -> Bool {
        FileName.sequence(of: name) != nil || name == FileName.cleanShutdown
            || name.hasSuffix(".free") || name.hasSuffix(".new") || FileName.isOfJournal(name)
    }

    /// Reports every intact record and every position where records are lost, in log order.
    ///
    /// - Throws: Errors other than damage, such as a file of a later version.
    package func run(
        onDamage: @escaping (WALDamage) -> Void,
        onRecord: WALRecovery.RecordHandler
    ) throws {
        guard files.exists(directory) else { return }
        let view = SalvagingFileSystem(files)
        do throws(WALError) {
            let found = try WALRecovery.run(view, directory, onDamage, onRecord)
            dispensable = (found?.discarded ?? []).map { directory + "/" + $0 }
        } catch {
            // Recovery gives up only at the end, after it has reported all records.
            guard case .damaged(let file, let offset, _) = error else { throw error }
            onDamage(WALDamage(file: file, offset: offset, highestTerm: 0))
        }
        damagedHeaders = view.correctedHeaders
        let bounds = try LogBounds.read(files, directory)
        hasDamagedBounds =
            files.exists(directory + "/" + FileName.bounds)
            && (bounds.oldest == nil || bounds.tail == nil)
    }

    /// Reads the payload of a reported record again, and checks it again.
    package func payload(at position: WALPosition) throws(FileError) -> ByteSlice {
        let file: File
        if let lastOpened, lastOpened.sequence == position.file {
            file = lastOpened.file
        } else {
            file = try files.open(directory + "/" + FileName.log(position.file), .read)
            lastOpened = (position.file, file)
        }
        let size = WALRecordHeader.size + position.length
        let storage = ByteStorage(capacity: size)
        let buffer = UnsafeMutableRawBufferPointer(start: storage.start, count: size)
        let count = try file.read(into: buffer, at: position.offset)
        let header = UnsafeRawPointer(storage.start)
        let checksum = WALRecordHeader.checksum(
            of: header,
            payload: UnsafeRawBufferPointer(rebasing: buffer[WALRecordHeader.size...]),
            seed: position.seed
        )
        guard count == size, checksum == header.loadLittleEndian(at: 0, as: UInt32.self) else {
            throw FileError(.inputOutput, operation: "read a record again from", path: file.path)
        }
        return storage.slice(WALRecordHeader.size..<size)
    }
}

/// A read-only view of the log's files that loses as little as possible to damage.
private final class SalvagingFileSystem: FileSystem, @unchecked Sendable {
    // Unchecked: used by one survey, on one thread.
    private let base: FileSystem
    private(set) var correctedHeaders: [String] = []

    init(_ base: FileSystem) {
        self.base = base
        super.init()
    }

    override func list(_ directory: String) throws(FileError) -> [String] {
        try base.list(directory)
    }

    override func exists(_ path: String) -> Bool { base.exists(path) }

    override func open(_ path: String, _ mode: Mode, direct: Bool) throws(FileError) -> File {
        let file = try base.open(path, .read, direct: direct)
        guard path.hasSuffix(".wal") else { return file }
        let salvaging = try SalvagingFile(file)
        if salvaging.correction != nil { correctedHeaders.append(path) }
        return salvaging
    }
}

/// Reads unreadable blocks as zeros, and corrects one wrong byte in the header.
///
/// Every checksum in the file continues the header's, so that byte would otherwise lose the whole
/// file.
private final class SalvagingFile: File, @unchecked Sendable {
    // Unchecked: immutable once initialized.
    private let base: File
    private(set) var correction: (position: Int, byte: UInt8)?

    init(_ base: File) throws(FileError) {
        self.base = base
        super.init(path: base.path)
        let block = AlignedBlock.zeroed(WALBlock.size)
        defer { extendLifetime(block) }
        let bytes = UnsafeMutableRawBufferPointer(start: block.start, count: WALBlock.size)
        guard try read(into: bytes, at: 0) >= FileHeader.encodedSize,
            case .damaged = FileHeader.decode(block.start)
        else { return }
        for position in 0..<FileHeader.encodedSize {
            let stored = bytes[position]
            for byte in UInt8.min...UInt8.max {
                bytes[position] = byte
                if case .header = FileHeader.decode(block.start) { correction = (position, byte) }
            }
            bytes[position] = stored
        }
    }

    override func size() throws(FileError) -> Int { try base.size() }

    override func read(
        into buffer: UnsafeMutableRawBufferPointer,
        at offset: Int
    ) throws(FileError) -> Int {
        let count = try readOrZero(into: buffer, at: offset)
        if offset == 0, let correction, correction.position < count {
            buffer[correction.position] = correction.byte
        }
        return count
    }

    private func readOrZero(
        into buffer: UnsafeMutableRawBufferPointer,
        at offset: Int
    ) throws(FileError) -> Int {
        do {
            return try base.read(into: buffer, at: offset)
        } catch {
            guard error.reason == .inputOutput else { throw error }
        }
        guard buffer.count > WALBlock.size else {
            buffer.initializeMemory(as: UInt8.self, repeating: 0)
            return max(0, min(buffer.count, try base.size() - offset))
        }
        var count = 0
        for start in stride(from: 0, to: buffer.count, by: WALBlock.size) {
            let block = buffer[start..<min(buffer.count, start + WALBlock.size)]
            count += try readOrZero(into: .init(rebasing: block), at: offset + start)
        }
        return count
    }
}
