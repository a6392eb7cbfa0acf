import Bytes
import Platform

/// Brings files into the log: new ones filled with zeros, and old ones under a new sequence.
///
/// Each step is durable before the next begins, so a crash leaves a file either under its old name,
/// or complete under its new one:
/// 1. A new file grows under a temporary name; an old one has a `.free` name.
/// 2. Missing bytes are written as zeros, then the header, followed by an fdatasync.
/// 3. The file is renamed to `<sequence>.wal`, and the directory is synced.
struct FileMaker: Sendable {
    let files: FileSystem
    let directory: String
    /// Whether zeros are written in paced pieces, because commits share the disk.
    var isPaced = false

    func path(_ name: String) -> String { directory + "/" + name }

    /// Creates a file of `size` bytes, or extends the free file `recycled` to that size; a larger
    /// recycled file keeps up to `limit` bytes.
    func make(
        sequence: UInt64,
        salt: UInt64,
        size: Int,
        atMost limit: Int,
        recycling recycled: String? = nil
    ) throws(FileError) -> WALFile {
        let name = recycled ?? FileName.new(sequence)
        let file = try files.open(
            path(name),
            recycled == nil ? .replace : .readWrite,
            direct: true
        )
        do {
            let existing = WALBlock.roundedDown(try file.size())
            let size = max(size, min(existing, limit))
            if existing > size { try file.truncate(to: size) }
            try ZeroFill.run(file, from: existing, to: size, isPaced: isPaced)
            let header = try begin(file, sequence: sequence, salt: salt)
            let final = path(FileName.log(sequence))
            try files.rename(path(name), to: final)
            try files.syncDirectory(directory)
            return WALFile(file, header: header, capacity: size)
        } catch {
            // Remove a new file, so that it does not use up space on a full disk.
            if recycled == nil { try? files.remove(path(name)) }
            throw error
        }
    }

    /// Another descriptor of a file in the log.
    func reopen(_ file: WALFile) throws(FileError) -> WALFile {
        let own = try files.open(path(FileName.log(file.sequence)), .readWrite, direct: true)
        return WALFile(own, header: file.header, capacity: file.capacity)
    }

    /// Does a part of step 2 in advance, creating the file if needed; returns the file's size.
    func fill(_ name: String, to size: Int) throws(FileError) -> Int {
        let file = try files.open(path(name), .create, direct: true)
        let existing = WALBlock.roundedDown(try file.size())
        try ZeroFill.run(file, from: existing, to: size, isPaced: isPaced)
        return max(existing, size)
    }

    /// Overwrites a file from `start` on with zeros, durably.
    func zero(_ file: File, from start: Int) throws(FileError) {
        let end = WALBlock.roundedUp(try file.size())
        try ZeroFill.run(file, from: start, to: end, isPaced: isPaced)
        try file.sync()
    }

    func zero(_ name: String) throws(FileError) {
        try zero(try files.open(path(name), .readWrite, direct: true), from: 0)
    }

    /// Removes a file if it exists, durably.
    func discard(_ name: String) throws(FileError) {
        if files.exists(path(name)) { try files.remove(path(name)) }
        try files.syncDirectory(directory)
    }

    private func begin(
        _ file: File,
        sequence: UInt64,
        salt: UInt64
    ) throws(FileError) -> FileHeader {
        let block = AlignedBlock.zeroed(WALBlock.size)
        let header = FileHeader.encode(sequence: sequence, salt: salt, into: block.start)
        try file.write(UnsafeRawBufferPointer(start: block.start, count: block.capacity), at: 0)
        try file.sync()
        return header
    }

    /// Takes a file out of the log permanently, and truncates it to `limit`.
    func setFree(_ file: WALFile, atMost limit: Int) throws(FileError) -> String {
        let name = FileName.free(file.sequence)
        // An earlier attempt may already have renamed the file.
        if !files.exists(path(name)) {
            try files.rename(path(FileName.log(file.sequence)), to: path(name))
        }
        try files.syncDirectory(directory)
        // If this truncation fails, it is done when the file is recycled.
        if file.capacity > limit { try? file.file.truncate(to: limit) }
        return name
    }
}
