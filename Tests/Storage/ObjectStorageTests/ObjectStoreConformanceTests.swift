import Bytes
import Glibc
import ObjectStorage
import Platform
import Simulator
import TestSupport
import Testing

extension ObjectStore {
    fileprivate func put(
        _ key: String,
        _ text: String,
        _ condition: PutCondition = .always
    ) async throws {
        let body = ByteSlice(text)
        try await put(key, body, checksum: body.withUnsafeBytes { CRC32C.checksum($0) }, condition)
    }

    fileprivate func keys(_ prefix: String) async throws -> [String] {
        try await listAll(prefix: prefix, limit: 2_000).map(\.key)
    }
}

private func reason<T>(_ body: () async throws -> T) async -> ObjectStoreError.Reason? {
    do {
        _ = try await body()
        return nil
    } catch {
        return (error as? ObjectStoreError)?.reason
    }
}

private func directoryStore(_ path: String, on platform: any HostPlatform) -> DirectoryObjectStore {
    DirectoryObjectStore(
        path: path,
        url: "file://" + path,
        timeoutMilliseconds: 600_000,
        on: platform
    )
}

struct `Every object store` {
    enum Kind: CaseIterable { case simulated, simulatedDirectory, realDirectory }

    private static let machine = RealPlatform(loopCount: 1)

    /// The body gets two clients of one store, as two processes have.
    private func with(
        _ kind: Kind,
        _ body:
            @escaping @Sendable (any ObjectStore, any ObjectStore, EventLoop) async throws -> Void
    ) async throws {
        guard kind == .realDirectory else {
            let world = StoreWorld()
            try world.platform.files.createDirectory("/bucket")
            let make = { () -> any ObjectStore in
                kind == .simulated ? world.store : directoryStore("/bucket", on: world.platform)
            }
            let (one, other) = (make(), make())
            return try world.run { try await body(one, other, world.platform.loops[0]) }
        }
        var template = Array("/tmp/chronik-objects-XXXXXX".utf8CString)
        let path = try unwrap(
            template.withUnsafeMutableBufferPointer { buffer in
                buffer.baseAddress.flatMap { mkdtemp($0) }.map { String(cString: $0) }
            }
        )
        defer { try? Self.machine.files.removeTree(path) }
        let make = { directoryStore(path, on: Self.machine) }
        try await body(make(), make(), Self.machine.loops[0])
    }

    @Test(arguments: Kind.allCases)
    func `returns exactly the bytes that were asked for`(kind: Kind) async throws {
        try await with(kind) { store, other, _ in
            try await store.put("a/b/c", "old")
            try await store.put("a/b/c", "0123456789")
            try await store.put("empty", "")
            try await expectEqual(other.get("a/b/c", .whole(limit: 10)), ByteSlice("0123456789"))
            try await expectEqual(other.get("a/b/c", .range(7..<10)), ByteSlice("789"))
            expectTrue(try await other.get("empty", .whole(limit: 0)).isEmpty)
            await expectEqual(reason { try await store.get("a/b/c", .whole(limit: 9)) }, .damaged)
            await expectEqual(reason { try await store.get("a/b/c", .range(7..<11)) }, .damaged)
            await expectEqual(reason { try await store.get("a/x/y", .range(0..<1)) }, .notFound)
        }
    }

    // Scenario 40 (AutoMQ #3416).
    @Test(arguments: Kind.allCases)
    func `refuses a body that differs from its checksum`(kind: Kind) async throws {
        try await with(kind) { store, _, _ in
            await expectEqual(
                reason { try await store.put("a", ByteSlice("x"), checksum: 1, .always) },
                .unavailable
            )
            let stored = try await store.keys("")
            #expect(stored.isEmpty)
        }
    }

    @Test(arguments: Kind.allCases)
    func `lets one of many conditional writes win`(kind: Kind) async throws {
        try await with(kind) { one, other, loop in
            let tasks = (0..<8).map { number in
                Task(executorPreference: loop) {
                    await reason {
                        try await [one, other][number % 2].put("owners/1", "\(number)", .ifAbsent)
                    }
                }
            }
            var reasons: [ObjectStoreError.Reason?] = []
            for task in tasks { reasons.append(await task.value) }
            expectEqual(reasons.count { $0 == .alreadyExists }, 7)
            let winner = try unwrap(reasons.firstIndex(of: nil))
            try await expectEqual(one.get("owners/1", .whole(limit: 1)), ByteSlice("\(winner)"))
        }
    }

    @Test(arguments: Kind.allCases)
    func `lists by prefix, and deletes what is absent too`(kind: Kind) async throws {
        try await with(kind) { store, _, _ in
            for key in ["data/1/a", "data/10/a", "data/2/b", "database", "points/1"] {
                try await store.put(key, key)
            }
            try await expectEqual(store.keys("data/"), ["data/1/a", "data/10/a", "data/2/b"])
            try await expectEqual(store.keys("data/1"), ["data/1/a", "data/10/a"])
            try await expectEqual(store.keys("none/"), [])
            try await expectEqual(
                store.list(prefix: "p", after: nil).entries,
                [
                    .init(key: "points/1", size: 8)
                ]
            )
            try await expectEqual(
                store.delete([
                    "data/1/a", "data/2/b", "never/was", "database/x", "points/1/x",
                ]),
                []
            )
            try await expectEqual(store.keys(""), ["data/10/a", "database", "points/1"])
        }
    }

    // Scenario 41 (AutoMQ #2660).
    @Test(arguments: [Kind.simulated, .simulatedDirectory])
    func `lists 1,001 objects, also if the first page is deleted meanwhile`(kind: Kind) async throws
    {
        try await with(kind) { store, _, _ in
            // By name "a-b" precedes "a/", but not by the parts of a path.
            let keys = (0...1_000).map { "data/\(["a", "a-b", "a0"][$0 % 3])/\($0)" }
            for key in keys { try await store.put(key, "") }
            try await expectEqual(store.keys("data/"), keys.sorted())
            let first = try await store.list(prefix: "data/", after: nil)
            try await expectEqual(store.delete(first.entries.map(\.key)), [])
            let second = try await store.list(prefix: "data/", after: first.nextToken)
            expectEqual((first.entries + second.entries).map(\.key).sorted(), keys.sorted())
            expectNil(second.nextToken)
        }
    }
}

struct `The directory store` {
    let world = StoreWorld()
    let files: SimulatedFileSystem
    let platform: SimulatedPlatform
    let store: DirectoryObjectStore

    init() throws {
        files = SimulatedFileSystem(world.simulation)
        platform = SimulatedPlatform(world.simulation, host: "store", files: files)
        try files.createDirectory("/bucket")
        store = directoryStore("/bucket", on: platform)
    }

    @Test(arguments: [PutCondition.always, .ifAbsent])
    func `after a power cut an object is whole or absent, and as acknowledged`(
        condition: PutCondition
    ) throws {
        let text = String(repeating: "x", count: 3_000)
        var outcomes: Set<Int> = []
        for changes in 0..<40 {
            let world = StoreWorld(seed: UInt64(changes))
            let files = SimulatedFileSystem(world.simulation)
            try files.createDirectory("/bucket")
            let first = SimulatedPlatform(world.simulation, host: "first", files: files)
            let store = directoryStore("/bucket", on: first)
            nonisolated(unsafe) var acknowledged = 0
            files.changesUntilPowerCut = changes + 1
            first.loops[0].execute {
                Task.immediate(executorPreference: first.loops[0]) {
                    guard await reason({ try await store.put("data/1/gone", "x") }) == nil,
                        await reason({ try await store.put("data/2/a", text, condition) }) == nil
                    else { return }
                    acknowledged = 1
                    if (try? await store.delete(["data/1/gone"])) == [] { acknowledged = 2 }
                }
            }
            _ = world.simulation.run(for: .seconds(60)) { acknowledged == 2 }
            files.cutPower()
            files.powerOn()
            let found = files.exists("/bucket/data/2/a") ? files.contents("/bucket/data/2/a") : nil
            expectTrue(found == Array(text.utf8) || found == nil && acknowledged == 0, "\(changes)")
            expectTrue(acknowledged < 2 || !files.exists("/bucket/data/1/gone"), "\(changes)")
            outcomes.insert(acknowledged)
        }
        expectEqual(outcomes, [0, 1, 2])
    }

    @Test func `a directory that is gone is not an empty store`() throws {
        try files.remove("/bucket")
        try world.run {
            await expectEqual(
                reason { try await store.get("owners/2", .whole(limit: 9)) },
                .refused
            )
            await expectEqual(reason { try await store.keys("points/") }, .refused)
            await expectEqual(reason { try await store.put("a", "x") }, .refused)
            await expectEqual(reason { try await store.delete(["a"]) }, .refused)
        }
        expectTrue(!files.exists("/bucket"))
    }

    @Test(arguments: ["../a", "a/../../b", "/a", "a//b", "", ".staging/1", "a\0b"])
    func `a key cannot leave the directory`(key: String) throws {
        try world.run {
            await expectEqual(reason { try await store.put(key, "x") }, .refused)
            await expectEqual(reason { try await store.get(key, .whole(limit: 1)) }, .refused)
            let failures = try await store.delete([key])
            expectEqual(failures.map(\.reason), [.refused])
        }
    }

    @Test func `a full volume is named, and nothing is left behind`() throws {
        try files.createDirectory("/bucket/.staging")
        let recent = "/bucket/.staging/\(platform.clock.wallMilliseconds)-1"
        for path in ["/bucket/.staging/1-1", recent] { _ = try files.open(path, .replace) }
        files.capacity = 100
        let text = String(repeating: "x", count: 10_000)
        try expectEqual(world.run { await reason { try await store.put("a/b", text) } }, .noSpace)
        expectEqual(files.paths, [recent])
        try world.run {
            try await store.put("a/b/c", "")
            try await expectEqual(store.delete(["a/b/c"]), [])
        }
        try expectEqual(files.list("/bucket"), [".staging", "a"])
        try expectEqual(files.list("/bucket/a"), [])
    }

    @Test func `a file system that hangs gives timeouts, and what had not begun never does`() throws
    {
        for index in 0..<2 {
            platform.holdUp(workers: "object-write-\(index)", for: .seconds(3_000))
        }
        let keys = try world.run {
            for key in ["a", "b", "c"] {
                await expectEqual(reason { try await store.put(key, "") }, .unavailable)
            }
            let stored = try await store.keys("")
            #expect(stored.isEmpty)
            await platform.loops[0].sleep(nanoseconds: .seconds(1_300))
            try await store.put("d", "")
            return try await store.keys("")
        }
        expectEqual(keys, ["a", "b", "d"])
    }
}
