import Bytes
import CLinux
import Glibc

/// The kernel's file system.
final class RealFileSystem: FileSystem, @unchecked Sendable {
    // Unchecked: stateless.
    override func open(_ path: String, _ mode: Mode, direct: Bool) throws(FileError) -> File {
        let flags: Int32 =
            switch mode {
            case .read: O_RDONLY
            case .readWrite: O_RDWR
            case .create: O_RDWR | O_CREAT
            case .replace: O_RDWR | O_CREAT | O_TRUNC
            }
        if direct {
            let descriptor = clinux_open(path, flags | clinux_o_direct(), 0o644)
            if descriptor >= 0 { return RealFile(path: path, descriptor: descriptor) }
            guard errno == EINVAL else {
                throw FileError(errno: errno, operation: "open", path: path)
            }
        }
        let descriptor = clinux_open(path, flags, 0o644)
        guard descriptor >= 0 else { throw FileError(errno: errno, operation: "open", path: path) }
        return RealFile(path: path, descriptor: descriptor)
    }

    override func list(_ directory: String) throws(FileError) -> [String] {
        guard let stream = opendir(directory) else {
            throw FileError(errno: errno, operation: "list", path: directory)
        }
        defer { closedir(stream) }
        var names: [String] = []
        errno = 0
        while let entry = readdir(stream) {
            let name = withUnsafeBytes(of: &entry.pointee.d_name) {
                String(decoding: $0.prefix { $0 != 0 }, as: UTF8.self)
            }
            if name != "." && name != ".." { names.append(name) }
            errno = 0
        }
        guard errno == 0 else { throw FileError(errno: errno, operation: "list", path: directory) }
        return names.sorted()
    }

    override func exists(_ path: String) -> Bool {
        // After any other error the file may exist, and opening it reports that error.
        access(path, F_OK) == 0 || errno != ENOENT && errno != ENOTDIR
    }

    override func size(of path: String) throws(FileError) -> Int? {
        var status = stat()
        if stat(path, &status) == 0 { return Int(status.st_size) }
        guard errno == ENOENT || errno == ENOTDIR else {
            throw FileError(errno: errno, operation: "stat", path: path)
        }
        return nil
    }

    override func createDirectory(_ path: String) throws(FileError) {
        if path.isEmpty || path == "/" || path == "." || exists(path) { return }
        let parent = Self.parent(of: path)
        try createDirectory(parent)
        guard mkdir(path, 0o755) == 0 || errno == EEXIST else {
            throw FileError(errno: errno, operation: "make directory", path: path)
        }
        try syncName(of: path)
    }

    override func remove(_ path: String) throws(FileError) {
        guard Glibc.remove(path) == 0 else {
            throw FileError(errno: errno, operation: "remove", path: path)
        }
    }

    override func rename(_ from: String, to: String) throws(FileError) {
        guard Glibc.rename(from, to) == 0 else {
            throw FileError(errno: errno, operation: "rename", path: from)
        }
    }

    override func exchange(_ one: String, _ other: String) throws(FileError) {
        guard clinux_exchange(one, other) == 0 else {
            throw FileError(errno: errno, operation: "exchange", path: one)
        }
    }

    override func link(_ from: String, to: String) throws(FileError) {
        guard Glibc.link(from, to) == 0 else {
            throw FileError(errno: errno, operation: "link", path: from)
        }
    }

    override func syncDirectory(_ path: String) throws(FileError) {
        let descriptor = clinux_open(path, O_RDONLY | O_DIRECTORY, 0)
        guard descriptor >= 0 else { throw FileError(errno: errno, operation: "open", path: path) }
        defer { close(descriptor) }
        guard fsync(descriptor) == 0 else {
            throw FileError(errno: errno, operation: "sync directory", path: path)
        }
    }

    override func syncName(of path: String) throws(FileError) {
        do {
            try syncDirectory(Self.parent(of: path))
        } catch {
            // The parent is unreadable, or its file system cannot sync directories. Syncing the
            // directory's whole file system makes the name durable too. If the parent is on another
            // file system, the directory is a mount point that this process did not create.
            guard [.other(errno: EACCES), .other(errno: EINVAL)].contains(error.reason) else {
                throw error
            }
            let descriptor = clinux_open(path, O_RDONLY | O_DIRECTORY, 0)
            guard descriptor >= 0 else {
                throw FileError(errno: errno, operation: "open", path: path)
            }
            defer { close(descriptor) }
            guard clinux_sync_file_system(descriptor) == 0 else {
                throw FileError(errno: errno, operation: "sync file system", path: path)
            }
        }
    }

    override func openVolume(of directory: String) -> (any Volume)? { RealVolume(directory) }

    override func dirtyBytes() -> Int? {
        let key = "\nDirty:"
        return ControlGroupLimits.readKernelFile("/proc/meminfo")?.withCString { text in
            strstr(text, key).map { strtol($0 + key.utf8.count, nil, 10) &* 1_024 }
        }
    }

    override func availableBytes(_ path: String) throws(FileError) -> Int {
        let status = try volumeStatus(path)
        // A full XFS can report a negative number of blocks in the unsigned field.
        let blocks = max(0, Int(truncatingIfNeeded: status.f_bavail))
        let bytes = blocks.multipliedReportingOverflow(by: Int(status.f_frsize))
        return bytes.overflow ? .max : bytes.partialValue
    }

    override func totalBytes(_ path: String) throws(FileError) -> Int {
        let status = try volumeStatus(path)
        // Some network file systems report more than 2^63 bytes.
        let bytes = Int(clamping: status.f_blocks).multipliedReportingOverflow(
            by: Int(status.f_frsize)
        )
        return bytes.overflow ? .max : bytes.partialValue
    }

    override func withheldBytes(_ path: String) throws(FileError) -> Int {
        let status = try volumeStatus(path)
        let blocks = status.f_bfree - min(status.f_bfree, status.f_bavail)
        return Int(clamping: blocks &* status.f_frsize)
    }

    override func footprint(of path: String) throws(FileError) -> FileFootprint {
        var status = stat()
        guard lstat(path, &status) == 0 else {
            throw FileError(errno: errno, operation: "measure", path: path)
        }
        let file: FileFootprint.Kind =
            status.st_nlink > 1 ? .hardLinked(inode: UInt64(status.st_ino)) : .file
        return FileFootprint(
            kind: status.st_mode & S_IFMT == S_IFDIR ? .directory : file,
            bytes: Int(status.st_blocks) * 512,
            device: UInt64(status.st_dev)
        )
    }

    private func volumeStatus(_ path: String) throws(FileError) -> statvfs {
        var status = statvfs()
        guard statvfs(path, &status) == 0 else {
            throw FileError(errno: errno, operation: "statvfs", path: path)
        }
        return status
    }

    override func absolutePath(_ path: String) throws(FileError) -> String {
        guard !path.hasPrefix("/") else { return path }
        guard let resolved = realpath(path, nil) else {
            throw FileError(errno: errno, operation: "realpath", path: path)
        }
        defer { free(resolved) }
        return String(cString: resolved)
    }

    override func lock(_ path: String) throws(FileError) -> AnyObject {
        let descriptor = clinux_open(path, O_RDWR | O_CREAT, 0o644)
        guard descriptor >= 0 else { throw FileError(errno: errno, operation: "open", path: path) }
        let held = RealFile(path: path, descriptor: descriptor)
        guard flock(descriptor, LOCK_EX | LOCK_NB) == 0 else {
            throw FileError(errno: errno, operation: "lock", path: path)
        }
        return held
    }
}

/// An open descriptor, which is closed when the file's last reference is released.
final class RealFile: File, @unchecked Sendable {
    // Unchecked: positional system calls on an immutable descriptor.
    private let handle: Int32

    init(path: String, descriptor: Int32) {
        handle = descriptor
        super.init(path: path)
    }

    deinit { close(handle) }

    override var descriptor: Int32? { handle }

    override func read(
        into buffer: UnsafeMutableRawBufferPointer,
        at offset: Int
    ) throws(FileError)
        -> Int
    {
        var done = 0
        while done < buffer.count, let start = buffer.baseAddress {
            let n = pread(handle, start + done, buffer.count - done, offset + done)
            if n == 0 { break }
            if n > 0 {
                done += n
            } else if errno != EINTR {
                throw failure("read")
            }
        }
        return done
    }

    override func write(_ bytes: UnsafeRawBufferPointer, at offset: Int) throws(FileError) {
        var done = 0
        while done < bytes.count, let start = bytes.baseAddress {
            let n = pwrite(handle, start + done, bytes.count - done, offset + done)
            if n > 0 {
                done += n
            } else if n == 0 || errno != EINTR {
                throw failure("write")
            }
        }
    }

    override func write(gathering pieces: [ByteSlice], at offset: Int) throws(FileError) {
        let mostVectors = 1_024
        var position = offset
        for first in stride(from: 0, to: pieces.count, by: mostVectors) {
            let part = pieces[first...].prefix(mostVectors)
            let vectors = part.map {
                iovec(iov_base: UnsafeMutableRawPointer(mutating: $0.start), iov_len: $0.count)
            }
            let count = part.reduce(0) { $0 + $1.count }
            let written = pwritev(handle, vectors, Int32(vectors.count), position)
            guard written >= 0 || errno == EINTR else { throw failure("write") }
            // Single writes either finish a short one or report its cause.
            if written < count { try super.write(gathering: Array(part), at: position) }
            position += count
        }
    }

    override func adviseAppends(_ range: Range<Int>) {
        clinux_fallocate_keep_size(handle, range.lowerBound, range.count)
    }

    override func startWriteBack(_ range: Range<Int>) {
        if !range.isEmpty { clinux_start_write_back(handle, range.lowerBound, range.count) }
    }

    override func dropCache(_ range: Range<Int>) {
        // A length of 0 would mean the rest of the file.
        guard !range.isEmpty else { return }
        _ = posix_fadvise(handle, range.lowerBound, range.count, POSIX_FADV_DONTNEED)
    }

    override func adviseSequentialReads() { _ = posix_fadvise(handle, 0, 0, POSIX_FADV_SEQUENTIAL) }

    override func version() -> FileVersion? {
        var status = stat()
        guard fstat(handle, &status) == 0 else { return nil }
        return FileVersion(
            device: UInt64(status.st_dev),
            inode: UInt64(status.st_ino),
            change: Int64(status.st_ctim.tv_sec) &* 1_000_000_000 &+ Int64(status.st_ctim.tv_nsec)
        )
    }

    override func isCached(_ range: Range<Int>) -> Bool {
        let page = Int(getpagesize())
        let start = range.lowerBound / page * page
        let length = range.upperBound - start
        // The mapping is never touched, so a read error cannot raise a signal.
        let mapping = mmap(nil, length, PROT_NONE, MAP_SHARED, handle, start)
        guard mapping != MAP_FAILED else { return false }
        defer { munmap(mapping, length) }
        var pages = [UInt8](repeating: 0, count: (length + page - 1) / page)
        return mincore(mapping, length, &pages) == 0 && pages.allSatisfy { $0 & 1 == 1 }
    }

    override func linkCount() -> Int? {
        var status = stat()
        return fstat(handle, &status) == 0 ? Int(status.st_nlink) : nil
    }

    override func isOnlyHandle() -> Bool { clinux_is_only_descriptor(handle) == 1 }

    override func cacheIdentity() -> String? {
        func read(_ path: String) -> String? { ControlGroupLimits.readKernelFile(path)?.trimmed }
        var status = stat()
        guard let boot = read("/proc/sys/kernel/random/boot_id"), !boot.isEmpty,
            fstat(handle, &status) == 0
        else { return nil }
        let major = (status.st_dev >> 8) & 0xfff
        let minor = (status.st_dev & 0xff) | ((status.st_dev >> 12) & 0xfff00)
        // A disk that is attached again may get its old device number, but not its old `diskseq`.
        let device = "/sys/dev/block/\(major):\(minor)"
        let attachment = read(device + "/diskseq") ?? read(device + "/../diskseq") ?? "-"
        // ext4 and XFS get a new directory in sysfs each time they are mounted. A mount id would
        // also change with each start of a container, which keeps the page cache.
        var mount = stat()
        if let resolved = realpath(device, nil) {
            defer { free(resolved) }
            let name = String(cString: resolved).split(separator: "/").last ?? ""
            _ = ["ext4", "xfs"].contains { stat("/sys/fs/\($0)/\(name)", &mount) == 0 }
        }
        // Memory and a container's own layer are not detached; any other volume may have been.
        guard mount.st_ino != 0 || clinux_is_tmpfs_or_overlay(handle) == 1 else { return nil }
        return "\(boot) \(status.st_dev) \(attachment) \(mount.st_ino) \(status.st_ino)"
    }

    override func sync() throws(FileError) {
        // Never retried: after an error the kernel may have dropped the dirty pages.
        guard fdatasync(handle) == 0 else { throw failure("fdatasync") }
    }

    override func size() throws(FileError) -> Int {
        var status = stat()
        guard fstat(handle, &status) == 0 else { throw failure("stat") }
        return Int(status.st_size)
    }

    override func truncate(to size: Int) throws(FileError) {
        guard ftruncate(handle, size) == 0 else { throw failure("truncate") }
    }

    override func allocate(_ length: Int, at offset: Int) throws(FileError) {
        let before = try size()
        guard clinux_fallocate_keep_nothing(handle, offset, length) == 0 else {
            let error = failure("allocate")
            // Some file systems keep the blocks that they allocated before the disk became full.
            if error.reason == .noSpace { _ = ftruncate(handle, before) }
            throw error
        }
    }

    private func failure(_ operation: String) -> FileError {
        FileError(errno: errno, operation: operation, path: path)
    }
}
