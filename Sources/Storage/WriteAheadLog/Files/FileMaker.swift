import Bytes
import Platform

/// Brings files into the log: new ones filled with zeros, and old ones under a new sequence.
///
/// Each step is durable before the next begins, so a crash leaves a file under its old name or
/// whole under its new one:
/// 1. a new file grows under a name of its own; an old one has been given a `.free` name
/// 2. missing bytes are written as zeros, then the header, then fdatasync
/// 3. rename to `<sequence>.wal`, then sync the directory
struct FileMaker: Sendable {
    let files: FileSystem
    let directory: String
    /// Whether commits share the disk with it.
    var isPaced = false

    func path(_ name: String) -> String { directory + "/" + name }

    /// A new file of `size` bytes, or the free file `recycled` brought to that size; what that has
    /// beyond it is kept up to `limit`.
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
            // What was taken from a disk that is full is given back.
            if recycled == nil { try? files.remove(path(name)) }
            throw error
        }
    }

    /// Another descriptor of a file in the log.
    func reopen(_ file: WALFile) throws(FileError) -> WALFile {
        let own = try files.open(path(FileName.log(file.sequence)), .readWrite, direct: true)
        return WALFile(own, header: file.header, capacity: file.capacity)
    }

    /// Does a part of step 2 ahead of time; returns the size of the file, which is made if need be.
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

    /// Takes a file out of the log for good, and what it has beyond `limit` from it.
    func setFree(_ file: WALFile, atMost limit: Int) throws(FileError) -> String {
        let name = FileName.free(file.sequence)
        // An earlier try may have got as far as this.
        if !files.exists(path(name)) {
            try files.rename(path(FileName.log(file.sequence)), to: path(name))
        }
        try files.syncDirectory(directory)
        // What cannot be cut now is when it is recycled.
        if file.capacity > limit { try? file.file.truncate(to: limit) }
        return name
    }
}
