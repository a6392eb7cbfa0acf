import Bytes
import Platform
import Synchronization

/// Objects as files below a directory, which several processes or machines may share.
package final class DirectoryObjectStore: ObjectStore {
    package let url: String
    private let directory: ObjectDirectory
    private let clock: any Clock
    private let timeout: Nanoseconds
    private let readers: TimedWorkers
    /// Separate from the readers, so that no read waits for a sync.
    private let writers: TimedWorkers
    private let generator: Mutex<SeededGenerator>

    package var path: String { directory.root }

    /// Where a store in that directory has its unfinished writes.
    package static func stagingPath(under path: String) -> String { path + "/.staging" }

    /// The directory must exist when it is used.
    package init(
        path: String,
        url: String,
        timeoutMilliseconds: Milliseconds,
        on platform: any HostPlatform
    ) {
        self.url = url
        directory = ObjectDirectory(root: path, url: url, files: platform.files)
        clock = platform.clock
        timeout = timeoutMilliseconds.inNanoseconds
        func workers(_ name: String) -> TimedWorkers {
            let threads = (0..<2).map { platform.makeWorker(name: "\(name)-\($0)") }
            return TimedWorkers(threads, loop: platform.loops[0])
        }
        (readers, writers) = (workers("object-read"), workers("object-write"))
        generator = Mutex(platform.makeGenerator())
    }

    package func put(
        _ key: String,
        _ body: ByteSlice,
        checksum: UInt32,
        _ condition: PutCondition
    ) async throws(ObjectStoreError) {
        let staging = ObjectDirectory.StagingName(
            milliseconds: clock.wall,
            random: generator.withLock { $0.next() }
        )
        try await run(on: writers, key) { [self] () throws(ObjectStoreError) in
            guard body.withUnsafeBytes({ CRC32C.checksum($0) }) == checksum else {
                throw error(.unavailable, key, "the body does not match its checksum")
            }
            try directory.write(body, to: key, condition, staging: staging)
        }
    }

    package func get(_ key: String, _ part: ObjectPart) async throws(ObjectStoreError) -> ByteSlice
    {
        try await run(on: readers, key) { [directory] () throws(ObjectStoreError) in
            try directory.read(key, part)
        }
    }

    package func list(
        prefix: String,
        after token: String?
    ) async throws(ObjectStoreError) -> ObjectPage {
        try await run(on: readers, prefix) { [directory] () throws(ObjectStoreError) in
            try directory.list(prefix: prefix, after: token)
        }
    }

    package func delete(_ keys: [String]) async throws(ObjectStoreError) -> [ObjectStoreError] {
        try await run(on: writers, "") { [directory] () throws(ObjectStoreError) in
            try directory.delete(keys)
        }
    }

    private func run<T: Sendable>(
        on workers: TimedWorkers,
        _ key: String,
        _ body: @escaping @Sendable () throws(ObjectStoreError) -> T
    ) async throws(ObjectStoreError) -> T {
        guard let result = await workers.run(timeout: timeout, { Result(catching: body) }) else {
            throw error(.unavailable, key, "the directory's file system does not respond in time")
        }
        return try result.get()
    }
}
