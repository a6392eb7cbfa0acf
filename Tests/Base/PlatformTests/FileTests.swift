import Bytes
import Glibc
import Platform
import TestSupport
import Testing

struct FileTests {
    private let files = Machine.platform.files

    private func bytes(_ count: Int, seed: UInt64 = 1) -> [UInt8] {
        var generator = SeededGenerator(seed: seed)
        return (0..<count).map { _ in UInt8(truncatingIfNeeded: generator.next()) }
    }

    private func write(_ bytes: [UInt8], to file: File, at offset: Int) throws {
        try bytes.withUnsafeBytes { try file.write($0, at: offset) }
    }

    private func read(_ count: Int, of file: File, at offset: Int) throws -> [UInt8] {
        var bytes = [UInt8](repeating: 0xee, count: count)
        let n = try bytes.withUnsafeMutableBytes { try file.read(into: $0, at: offset) }
        return Array(bytes[..<n])
    }

    private func reason(_ body: () throws -> Void) -> FileError.Reason? {
        do {
            try body()
            return nil
        } catch {
            return (error as? FileError)?.reason
        }
    }

    @Test func `a file knows its size by name, its version and its cached pages`() throws {
        try Machine.withDirectory { directory in
            try expectEqual(files.size(of: directory + "/f"), nil)
            let file = try files.open(directory + "/f", .create)
            try write(bytes(10_000), to: file, at: 0)
            let first = try unwrap(file.version())
            try expectEqual(files.size(of: file.path), 10_000)
            try expectEqual(files.open(file.path, .read).version(), first)
            expectTrue(file.isCached(5_000..<10_000))
            // Older kernels take the time of a change from a clock that ticks every few milliseconds.
            usleep(20_000)
            try file.truncate(to: 8 << 20)
            expectTrue(file.version() != first && !file.isCached(5_000..<8 << 20))
        }
    }

    @Test func `a file knows of its other names and descriptors`() throws {
        try Machine.withDirectory { directory in
            let file = try files.open(directory + "/f", .create)
            expectTrue(file.linkCount() == 1)
            expectTrue(file.isOnlyHandle())
            try files.link(file.path, to: directory + "/g")
            let other = try files.open(directory + "/g", .read)
            expectTrue(!file.isOnlyHandle())
            expectTrue(other.linkCount() == 2)
        }
    }

    // MARK: Bytes

    @Test func `more pieces than one system call takes are written in order`() throws {
        try Machine.withDirectory { directory in
            let file = try files.open(directory + "/f", .create)
            let data = bytes(2_500)
            try file.write(gathering: data.map { ByteSlice([$0]) }, at: 7)
            try expectEqual(read(3_000, of: file, at: 7), data)
        }
    }

    @Test func `what is written at a place is read there`() throws {
        try Machine.withDirectory { directory in
            let file = try files.open(directory + "/f", .create)
            try expectEqual(file.size(), 0)
            expectTrue(try read(10, of: file, at: 0).isEmpty)
            let data = bytes(10_000)
            try write(data, to: file, at: 100)
            try expectEqual(file.size(), 10_100)
            try expectEqual(read(100, of: file, at: 0), [UInt8](repeating: 0, count: 100))
            try expectEqual(read(50, of: file, at: 5_000), Array(data[4_900..<4_950]))
            try expectEqual(read(500, of: file, at: 10_000), Array(data[9_900...]))
            expectTrue(try read(5, of: file, at: 20_000).isEmpty)
            try write([1, 2, 3], to: file, at: 101)
            try expectEqual(read(5, of: file, at: 100), [data[0], 1, 2, 3, data[4]])
            try file.sync()
        }
    }

    @Test func `a file is cut and made longer`() throws {
        try Machine.withDirectory { directory in
            let file = try files.open(directory + "/f", .create)
            try write([1, 2, 3, 4], to: file, at: 0)
            try file.truncate(to: 2)
            try expectEqual(read(10, of: file, at: 0), [1, 2])
            try file.truncate(to: 5)
            try expectEqual(read(10, of: file, at: 0), [1, 2, 0, 0, 0])
        }
    }

    @Test func `space allocated in advance reads as zeros and does not touch what is there`() throws
    {
        try Machine.withDirectory { directory in
            let file = try files.open(directory + "/f", .create)
            try write([1, 2, 3], to: file, at: 0)
            try file.allocate(100_000, at: 2)
            try expectEqual(file.size(), 100_002)
            try expectEqual(read(5, of: file, at: 0), [1, 2, 3, 0, 0])
            try expectEqual(read(10, of: file, at: 99_999), [0, 0, 0])
            var status = stat()
            expectEqual(stat(directory + "/f", &status), 0)
            #expect(Int(status.st_blocks) * 512 >= 100_002)
        }
    }

    @Test func `blocks allocated for appends leave the size, and truncating frees them`() throws {
        try Machine.withDirectory { directory in
            let file = try files.open(directory + "/f", .create)
            func allocatedBytes() -> Int {
                var status = stat()
                expectEqual(stat(directory + "/f", &status), 0)
                return Int(status.st_blocks) * 512
            }
            try write([1, 2, 3], to: file, at: 0)
            file.adviseAppends(0..<2 << 20)
            try expectEqual(file.size(), 3)
            #expect(allocatedBytes() >= 2 << 20)
            try file.truncate(to: 3)
            #expect(allocatedBytes() < 1 << 20)
        }
    }

    @Test func `aligned access past the page cache sees the same bytes`() throws {
        try Machine.withDirectory { directory in
            let size = 4 * FileSystem.directAlignment
            let data = bytes(size)
            let buffer = UnsafeMutableRawBufferPointer.allocate(
                byteCount: size,
                alignment: FileSystem.directAlignment
            )
            defer { buffer.deallocate() }
            buffer.copyBytes(from: data)
            let file = try files.open(directory + "/f", .create, direct: true)
            try file.write(UnsafeRawBufferPointer(buffer), at: 0)
            let buffered = try files.open(directory + "/f", .read)
            try expectEqual(read(size, of: buffered, at: 0), data)
            _ = buffer.initializeMemory(as: UInt8.self, repeating: 0)
            try expectEqual(file.read(into: buffer, at: 0), size)
            expectEqual(Array(buffer), data)
        }
    }

    // MARK: Names

    @Test func `modes decide what becomes of a file that is there, or not`() throws {
        try Machine.withDirectory { directory in
            let path = directory + "/f"
            expectEqual(reason { _ = try files.open(path, .read) }, .notFound)
            expectEqual(reason { _ = try files.open(path, .readWrite) }, .notFound)
            expectTrue(!files.exists(path))
            try write([1, 2], to: files.open(path, .create), at: 0)
            try expectEqual(files.open(path, .create).size(), 2)
            try expectEqual(files.open(path, .readWrite).size(), 2)
            try expectEqual(files.open(path, .replace).size(), 0)
            expectTrue(files.exists(path))
        }
    }

    @Test func `a directory lists its names, sorted`() throws {
        try Machine.withDirectory { directory in
            try expectEqual(files.list(directory), [])
            for name in ["b", "a", "é", "10", "9", ".hidden"] {
                _ = try files.open(directory + "/" + name, .create)
            }
            try files.createDirectory(directory + "/c/d")
            try expectEqual(files.list(directory), [".hidden", "10", "9", "a", "b", "c", "é"])
            try expectEqual(files.list(directory + "/c"), ["d"])
            expectEqual(reason { _ = try files.list(directory + "/x") }, .notFound)
            expectEqual(reason { _ = try files.list(directory + "/a") }, .other(errno: ENOTDIR))
        }
    }

    @Test func `directories are made with those above them, and again without harm`() throws {
        try Machine.withDirectory { directory in
            for _ in 0..<2 { try files.createDirectory(directory + "/x/y/z") }
            expectTrue(files.exists(directory + "/x/y/z"))
            try files.syncDirectory(directory + "/x")
            _ = try files.open(directory + "/file", .create)
            #expect(reason { try files.createDirectory(directory + "/file/x") } != nil)
        }
    }

    @Test func `a rename replaces`() throws {
        try Machine.withDirectory { directory in
            try write([1], to: files.open(directory + "/a", .create), at: 0)
            try write([2, 2], to: files.open(directory + "/b", .create), at: 0)
            try files.rename(directory + "/a", to: directory + "/b")
            try expectEqual(files.list(directory), ["b"])
            try expectEqual(files.readAll(directory + "/b", limit: 10).array, [1])
            expectEqual(
                reason { try files.rename(directory + "/a", to: directory + "/c") },
                .notFound
            )
        }
    }

    @Test func `files and trees are removed`() throws {
        try Machine.withDirectory { directory in
            try files.createDirectory(directory + "/x/y")
            _ = try files.open(directory + "/x/y/f", .create)
            #expect(reason { try files.remove(directory + "/x") } != nil)
            try files.removeTree(directory + "/x")
            expectTrue(!files.exists(directory + "/x"))
            try files.removeTree(directory + "/x")
            expectEqual(reason { try files.remove(directory + "/x") }, .notFound)
        }
    }

    @Test func `a file is missing only if the system says so`() throws {
        try Machine.withDirectory { directory in
            _ = try files.open(directory + "/f", .create)
            expectTrue(!files.exists(directory + "/g"))
            expectTrue(!files.exists(directory + "/f/g"))
            let circle = directory + "/circle"
            try #require(symlink(circle, circle) == 0)
            expectTrue(files.exists(circle + "/g"))
        }
    }

    @Test func `a file is open until nobody holds it, even removed`() throws {
        try Machine.withDirectory { directory in
            let file = try files.open(directory + "/f", .create)
            try write([7], to: file, at: 0)
            try files.remove(directory + "/f")
            try expectEqual(read(1, of: file, at: 0), [7])
        }
    }

    @Test func `a small file is replaced whole, and read whole up to a limit`() throws {
        try Machine.withDirectory { directory in
            let path = directory + "/f"
            try files.replaceAtomically(path, with: ByteSlice("one"))
            try files.replaceAtomically(path, with: ByteSlice("three"))
            try expectEqual(files.readAll(path, limit: 5), ByteSlice("three"))
            expectEqual(reason { _ = try files.readAll(path, limit: 4) }, .tooLarge)
            try expectEqual(files.list(directory), ["f"])
            try files.replaceAtomically(path, with: ByteSlice())
            expectTrue(try files.readAll(path, limit: 0).isEmpty)
        }
    }

    @Test func `a lock is held until it is let go`() throws {
        try Machine.withDirectory { directory in
            var lock: AnyObject? = try files.lock(directory + "/lock")
            expectEqual(reason { _ = try files.lock(directory + "/lock") }, .locked)
            withExtendedLifetime(lock) {}
            lock = nil
            expectNil(reason { _ = try files.lock(directory + "/lock") })
        }
    }

    // MARK: Errors

    @Test func `a full device is distinguished from a broken one`() throws {
        let full = try files.open("/dev/full", .readWrite)
        expectEqual(reason { try write([1], to: full, at: 0) }, .noSpace)
    }

    @Test(arguments: [
        (ENOENT, FileError.Reason.notFound), (ENOSPC, .noSpace), (EDQUOT, .noSpace),
        (EFBIG, .noSpace), (EEXIST, .alreadyExists), (EAGAIN, .locked), (EIO, .inputOutput),
        (EACCES, .other(errno: EACCES)),
    ])
    func `the system's errors have reasons, and say what failed where`(
        _ code: Int32,
        _ reason: FileError.Reason
    ) {
        let error = FileError(errno: code, operation: "write", path: "/x/y")
        expectEqual(error.reason, reason)
        expectTrue("\(error)".hasPrefix("write /x/y: "))
        #expect("\(error)".count > "write /x/y: ".count)
    }

    @Test func `a file that was opened to be read cannot be written`() throws {
        try Machine.withDirectory { directory in
            _ = try files.open(directory + "/f", .create)
            let file = try files.open(directory + "/f", .read)
            expectEqual(reason { try write([1], to: file, at: 0) }, .other(errno: EBADF))
        }
    }

    @Test func `an existing disk has free space`() throws {
        expectTrue(try files.availableBytes("/var/tmp") > 0)
        expectEqual(reason { _ = try files.availableBytes("/no/such/place") }, .notFound)
    }

    @Test(arguments: [("/a/b", "/a"), ("/a", "/"), ("a/b", "a"), ("a", "."), ("/", "/")])
    func `every path has a parent`(_ path: String, _ parent: String) {
        expectEqual(FileSystem.parent(of: path), parent)
    }
}
