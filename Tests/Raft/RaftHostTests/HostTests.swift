import Bytes
import Foundation
import Raft
import RaftRuntime
import RaftTransport
import TestSupport
import Testing

struct HostTests {
    @Test func `a group of one serves, and comes back as it was`() async throws {
        let folder = Folder()
        let host = try await RaftHost.open(folder.configuration(1), on: Folder.threads)
        let group = try await host.createGroup(7, voters: [ReplicaID(1)]) { MemoryStateMachine() }
        try await expectEqual(group.leader(), ReplicaID(1))
        _ = try await group.propose(.set("a", "1"))
        try await expectEqual(group.propose(.set("a", "2")), ByteSlice("1"))
        try await expectEqual(group.read { $0.values }, ["a": "2"])
        try await host.close()

        let again = try await RaftHost.open(folder.configuration(1), on: Folder.threads)
        await expectEqual(again.dormantGroups, [7])
        let back = try await again.openGroup(7) { MemoryStateMachine() }
        expectTrue(await again.dormantGroups.isEmpty)
        try await expectEqual(back.leader(), ReplicaID(1))
        try await expectEqual(back.read { $0.values }, ["a": "2"])
        try await again.close()
    }

    @Test func `a group goes on from its image and the log after it`() async throws {
        let folder = Folder()
        let host = try await RaftHost.open(folder.configuration(1), on: Folder.threads)
        let group = try await host.createGroup(1, voters: [ReplicaID(1)]) { MemoryStateMachine() }
        _ = try await group.leader()
        for number in 0..<50 { _ = try await group.propose(.set("a", "\(number)")) }
        let end = try await group.compact()
        await expectEqual(group.info.firstIndex, end + 1)
        try await expectEqual(group.compact(), end)
        _ = try await group.propose(.set("b", "after"))
        try await host.close()

        let again = try await RaftHost.open(folder.configuration(1), on: Folder.threads)
        let back = try await again.openGroup(1) { MemoryStateMachine() }
        #expect(await back.info.firstIndex == end + 1)
        try await expectEqual(back.read { $0.values }, ["a": "49", "b": "after"])
        try await again.close()
    }

    /// Retries while the log has no free space.
    private func write(_ count: Int, to group: RaftGroup<MemoryStateMachine>) async throws {
        let value = String(repeating: "v", count: 4 << 10)
        try await Folder.onLoop {
            for number in 0..<count {
                while true {
                    do throws(RaftError) {
                        _ = try await group.propose(.set("key \(number % 7)", value))
                        break
                    } catch {
                        try #require(error == .overloaded)
                        await Task.yield()
                    }
                }
            }
        }
    }

    @Test func `a log that fills up is compacted by itself`() async throws {
        let folder = Folder()
        var configuration = folder.configuration(1)
        configuration.logFileBytes = 64 << 10
        configuration.logBytes = 256 << 10
        let host = try await RaftHost.open(configuration, on: Folder.threads)
        let busy = try await host.createGroup(1, voters: [ReplicaID(1)]) { MemoryStateMachine() }
        let idle = try await host.createGroup(2, voters: [ReplicaID(1)]) { MemoryStateMachine() }
        _ = try await idle.propose(.set("seldom", "asked"))
        try await write(1_000, to: busy)
        expectTrue(await busy.info.firstIndex > LogIndex(500))
        try await host.close()
        expectTrue(try folder.size(of: 1) < 2 << 20)

        let again = try await RaftHost.open(configuration, on: Folder.threads)
        let back = try await again.openGroup(1) { MemoryStateMachine() }
        try await expectEqual(back.read { $0.values.count }, 7)
        let idleBack = try await again.openGroup(2) { MemoryStateMachine() }
        try await expectEqual(idleBack.read { $0.values }, ["seldom": "asked"])
        try await again.close()
    }

    @Test func `a group that nobody opens keeps its part of the log`() async throws {
        let folder = Folder()
        var configuration = folder.configuration(1)
        configuration.logFileBytes = 64 << 10
        configuration.logBytes = 128 << 10
        let host = try await RaftHost.open(configuration, on: Folder.threads)
        for id in 1...2 as ClosedRange<UInt64> {
            let group = try await host.createGroup(id, voters: [ReplicaID(1)]) {
                MemoryStateMachine()
            }
            _ = try await group.propose(.set("a", "\(id)"))
        }
        try await host.close()

        let again = try await RaftHost.open(configuration, on: Folder.threads)
        let one = try await again.openGroup(1) { MemoryStateMachine() }
        let value = String(repeating: "v", count: 8 << 10)
        var refused = false
        for _ in 0..<100 where !refused {
            do throws(RaftError) {
                _ = try await one.propose(.set("b", value))
            } catch {
                refused = error == .overloaded
            }
        }
        expectTrue(refused)
        let two = try await again.openGroup(2) { MemoryStateMachine() }
        try await expectEqual(two.read { $0.values }, ["a": "2"])
        // With nothing held back, the log has free space again.
        while true {
            do throws(RaftError) {
                _ = try await one.propose(.set("b", "again"))
                break
            } catch {
                try #require(error == .overloaded)
                await Task.yield()
            }
        }
        try await again.close()
    }

    @Test func `a group that is opened while space is freed holds nothing back afterwards`()
        async throws
    {
        let folder = Folder()
        var configuration = folder.configuration(1)
        configuration.logFileBytes = 64 << 10
        configuration.logBytes = 128 << 10
        let host = try await RaftHost.open(configuration, on: Folder.threads)
        for id in [1, 2, 4] as [UInt64] {
            let group = try await host.createGroup(id, voters: [ReplicaID(1)]) {
                MemoryStateMachine()
            }
            _ = try await group.propose(.set("a", "\(id)"))
        }
        try await host.close()

        // The log asks for space once, at its second file. The one slow group delays that request
        // on its own loop; the group that fills the log and the one that is opened are on the other
        // loop.
        let again = try await RaftHost.open(configuration, on: Folder.threads)
        let (begun, mayGoOn) = (AsyncStream<Void>.makeStream(), DispatchSemaphore(value: 0))
        _ = try await again.openGroup(1) {
            SlowImage(begun: { begun.continuation.yield() }, mayGoOn: mayGoOn)
        }
        let busy = try await again.openGroup(4) { MemoryStateMachine() }
        while await Self.isTaken(by: busy) {}
        for await _ in begun.stream { break }
        let late = try await again.openGroup(2) { MemoryStateMachine() }
        mayGoOn.signal()
        let deadline = ContinuousClock.now + .seconds(60)
        var isTaken = false
        while !isTaken && ContinuousClock.now < deadline {
            isTaken = await Self.isTaken(by: busy)
            await Task.yield()
        }
        expectTrue(isTaken)
        try await expectEqual(late.read { $0.values }, ["a": "2"])
        try await again.close()
    }

    private static func isTaken(by group: RaftGroup<MemoryStateMachine>) async -> Bool {
        let value = String(repeating: "v", count: 8 << 10)
        return (try? await group.propose(.set("b", value))) != nil
    }

    // MARK: What is refused

    @Test func `a directory belongs to one host, and to one node`() async throws {
        let folder = Folder()
        let host = try await RaftHost.open(folder.configuration(1), on: Folder.threads)
        await #expect(throws: RaftHostError.directoryInUse(folder.path + "/1")) {
            try await RaftHost.open(folder.configuration(1), on: Folder.threads)
        }
        try await host.close()
        await #expect(throws: RaftHostError.closed) { try await host.close() }
        var other = folder.configuration(1)
        other.node = ReplicaID(2)
        await #expect(throws: RaftHostError.self) {
            try await RaftHost.open(other, on: Folder.threads)
        }
        let again = try await RaftHost.open(folder.configuration(1), on: Folder.threads)
        try await again.close()
    }

    @Test func `a group is made once, and opened once`() async throws {
        let folder = Folder()
        let host = try await RaftHost.open(folder.configuration(1), on: Folder.threads)
        let voters = [ReplicaID(1)]
        await #expect(throws: RaftHostError.unknownGroup(1)) {
            try await host.openGroup(1) { MemoryStateMachine() }
        }
        let group = try await host.createGroup(1, voters: voters) { MemoryStateMachine() }
        _ = try await group.propose(.set("a", "1"))
        await #expect(throws: RaftHostError.groupExists(1)) {
            try await host.createGroup(1, voters: voters) { MemoryStateMachine() }
        }
        try await host.close()
        await #expect(throws: RaftError.stopped) { try await group.propose(.set("a", "2")) }
        await #expect(throws: RaftError.stopped) { try await group.leader() }
        await #expect(throws: RaftHostError.closed) {
            try await host.joinGroup(2) { MemoryStateMachine() }
        }

        let again = try await RaftHost.open(folder.configuration(1), on: Folder.threads)
        await #expect(throws: RaftHostError.groupExists(1)) {
            try await again.createGroup(1, voters: voters) { MemoryStateMachine() }
        }
        _ = try await again.openGroup(1) { MemoryStateMachine() }
        await #expect(throws: RaftHostError.groupExists(1)) {
            try await again.openGroup(1) { MemoryStateMachine() }
        }
        try await again.close()
    }

    @Test func `a log that is gone is not begun anew`() async throws {
        let folder = Folder()
        let host = try await RaftHost.open(folder.configuration(1), on: Folder.threads)
        let group = try await host.createGroup(1, voters: [ReplicaID(1)]) { MemoryStateMachine() }
        _ = try await group.propose(.set("a", "1"))
        try await group.compact()
        try await host.close()
        let directory = folder.path + "/1"
        for name in try FileManager.default.contentsOfDirectory(atPath: directory + "/log") {
            try FileManager.default.removeItem(atPath: directory + "/log/" + name)
        }
        await #expect(throws: RaftHostError.self) {
            try await RaftHost.open(folder.configuration(1), on: Folder.threads)
        }
        // Whoever insists is stopped by what the group has left.
        try FileManager.default.removeItem(atPath: directory + "/node")
        let again = try await RaftHost.open(folder.configuration(1), on: Folder.threads)
        await #expect(throws: RaftHostError.self) {
            try await again.createGroup(1, voters: [ReplicaID(1)]) { MemoryStateMachine() }
        }
        try await again.close()
    }

    @Test func `a log that cannot be listed is not reported as gone`() async throws {
        let folder = Folder()
        try await RaftHost.open(folder.configuration(1), on: Folder.threads).close()
        let log = folder.path + "/1/log"
        try FileManager.default.removeItem(atPath: log)
        // A link to itself fails even for root, unlike a missing permission.
        try FileManager.default.createSymbolicLink(atPath: log, withDestinationPath: log)
        let error = await #expect(throws: RaftHostError.self) {
            try await RaftHost.open(folder.configuration(1), on: Folder.threads)
        }
        expectEqual(error?.description.contains("is gone"), false)
    }

    @Test func `a command that no frame carries is refused`() async throws {
        let folder = Folder()
        let host = try await RaftHost.open(folder.configuration(1), on: Folder.threads)
        let group = try await host.createGroup(1, voters: [ReplicaID(1)]) { MemoryStateMachine() }
        let command = ByteSlice([UInt8](repeating: 0, count: (64 << 20) + 1))
        await #expect(throws: RaftError.tooLarge(limit: 64 << 20)) {
            try await group.propose(command)
        }
        try await host.close()
    }

    /// A state machine that does not know some commands, or cannot be written down.
    private final class Fussy: StateMachine {
        private let memory = MemoryStateMachine()
        var lastApplied: LogIndex { memory.lastApplied }

        func apply(_ entry: RaftEntry) -> ByteSlice { memory.apply(entry) }

        func canApply(_ entry: RaftEntry) -> Bool {
            ByteSlice(entry.payload) != .set("later", "version")
        }

        func snapshot(lastIndex: LogIndex, lastTerm: Term) throws -> ByteSlice {
            throw RouteError()
        }

        func restore(_ snapshot: ByteSlice, lastIndex: LogIndex, lastTerm: Term) throws {
            throw RouteError()
        }

        private struct RouteError: Error {}
    }

    @Test func `a command of a later version ends the replica, and is not passed over`()
        async throws
    {
        let folder = Folder()
        let host = try await RaftHost.open(folder.configuration(1), on: Folder.threads)
        let group = try await host.createGroup(1, voters: [ReplicaID(1)]) { Fussy() }
        _ = try await group.propose(.set("a", "1"))
        let before = await group.readLocally { $0.lastApplied }
        await #expect(throws: RaftError.self) { try await group.propose(.set("later", "version")) }
        await expectEqual(group.readLocally { $0.lastApplied }, before)
        try await host.close()
    }

    @Test(.timeLimit(.minutes(10)))
    func `a state that cannot be written keeps no other group from going on`() async throws {
        let folder = Folder()
        var configuration = folder.configuration(1)
        configuration.logFileBytes = 64 << 10
        configuration.logBytes = 256 << 10
        let host = try await RaftHost.open(configuration, on: Folder.threads)
        let bad = try await host.createGroup(2, voters: [ReplicaID(1)]) { Fussy() }
        _ = try await bad.propose(.set("a", "1"))
        let good = try await host.createGroup(1, voters: [ReplicaID(1)]) { MemoryStateMachine() }
        try await write(500, to: good)
        try await host.close()
        let again = try await RaftHost.open(configuration, on: Folder.threads)
        let back = try await again.openGroup(2) { MemoryStateMachine() }
        try await expectEqual(back.read { $0.values }, ["a": "1"])
        try await again.close()
    }

    @Test func `closing while the log is reclaimed keeps the files that groups need`() async throws
    {
        let folder = Folder()
        var configuration = folder.configuration(1)
        configuration.logFileBytes = 64 << 10
        configuration.logBytes = 1 << 20
        let host = try await RaftHost.open(configuration, on: Folder.threads)
        let group = try await host.createGroup(1, voters: [ReplicaID(1)]) { Fussy() }
        // Over a third of the log, in no image, and too much to be written again.
        let value = String(repeating: "v", count: 32 << 10)
        for number in 0..<16 { _ = try await group.propose(.set("\(number)", value)) }
        try await host.close()

        let again = try await RaftHost.open(configuration, on: Folder.threads)
        let back = try await again.openGroup(1) { MemoryStateMachine() }
        try await expectEqual(back.read { $0.values.count }, 16)
        try await again.close()
    }

    @Test func `a damaged image is not believed`() async throws {
        let folder = Folder()
        let host = try await RaftHost.open(folder.configuration(1), on: Folder.threads)
        let group = try await host.createGroup(1, voters: [ReplicaID(1)]) { MemoryStateMachine() }
        _ = try await group.propose(.set("a", "1"))
        try await group.compact()
        try await host.close()
        try folder.damage("1/groups/1.image")
        let again = try await RaftHost.open(folder.configuration(1), on: Folder.threads)
        await #expect(throws: RaftHostError.self) {
            try await again.openGroup(1) { MemoryStateMachine() }
        }
        try await again.close()
    }

    @Test func `settings that make no sense are refused`() {
        let good = Folder().configuration(1)
        #expect(throws: Never.self) { try good.validate() }
        let changes: [(inout RaftHostConfiguration) -> Void] = [
            { $0.cluster = "" }, { $0.cluster = "a\nb" }, { $0.node = ReplicaID(0) },
            { $0.logBytes = 0 }, { $0.logFileBytes = 1 }, { $0.raft.electionTicks = 0 },
        ]
        for change in changes {
            var bad = good
            change(&bad)
            #expect(throws: RaftHostError.self) { try bad.validate() }
        }
    }

    @Test func `a group whose image could not be read is opened another time`() async throws {
        let folder = Folder()
        let host = try await RaftHost.open(folder.configuration(1), on: Folder.threads)
        let group = try await host.createGroup(7, voters: [ReplicaID(1)]) { MemoryStateMachine() }
        _ = try await group.propose(.set("a", "1"))
        _ = try await group.compact()
        try await host.close()

        let again = try await RaftHost.open(folder.configuration(1), on: Folder.threads)
        let image = folder.path + "/1/groups/7.image"
        try FileManager.default.moveItem(atPath: image, toPath: image + ".away")
        try FileManager.default.createDirectory(atPath: image, withIntermediateDirectories: false)
        await #expect(throws: RaftHostError.self) {
            _ = try await again.openGroup(7) { MemoryStateMachine() }
        }
        await expectEqual(again.dormantGroups, [7])
        try FileManager.default.removeItem(atPath: image)
        try FileManager.default.moveItem(atPath: image + ".away", toPath: image)
        let back = try await again.openGroup(7) { MemoryStateMachine() }
        try await expectEqual(back.read { $0.values }, ["a": "1"])
        try await again.close()
    }

    @Test func `a host may be closed while its groups are opened`() async throws {
        let folder = Folder()
        let host = try await RaftHost.open(folder.configuration(1), on: Folder.threads)
        for id in 1...20 as ClosedRange<UInt64> {
            let group = try await host.createGroup(id, voters: [ReplicaID(1)]) {
                MemoryStateMachine()
            }
            _ = try await group.propose(.set("a", "1"))
        }
        try await host.close()
        for _ in 0..<10 {
            let again = try await RaftHost.open(folder.configuration(1), on: Folder.threads)
            await withTaskGroup { opening in
                for id in 1...20 as ClosedRange<UInt64> {
                    opening.addTask { _ = try? await again.openGroup(id) { MemoryStateMachine() } }
                }
                opening.addTask { try? await again.close() }
            }
            await #expect(throws: RaftHostError.closed) { try await again.close() }
        }
    }

    @Test func `a closed host lets go of its files`() async throws {
        let folder = Folder()
        for _ in 0..<3 {
            let host = try await RaftHost.open(folder.configuration(1), on: Folder.threads)
            try await host.close()
        }
        // Those that were closed last may still be on their way out.
        for _ in 0..<10_000 {
            if try folder.openFiles == 0 { break }
            await Task.yield()
        }
        try expectEqual(folder.openFiles, 0)
    }
}

/// Blocks in a snapshot until the test lets it go on.
private final class SlowImage: StateMachine {
    private let machine = MemoryStateMachine()
    private let begun: () -> Void
    private let mayGoOn: DispatchSemaphore

    init(begun: @escaping () -> Void, mayGoOn: DispatchSemaphore) {
        self.begun = begun
        self.mayGoOn = mayGoOn
    }

    var lastApplied: LogIndex { machine.lastApplied }

    func apply(_ entry: RaftEntry) -> ByteSlice { machine.apply(entry) }

    func snapshot(lastIndex: LogIndex, lastTerm: Term) throws -> ByteSlice {
        begun()
        mayGoOn.wait()
        mayGoOn.signal()
        return try machine.snapshot(lastIndex: lastIndex, lastTerm: lastTerm)
    }

    func restore(_ snapshot: ByteSlice, lastIndex: LogIndex, lastTerm: Term) throws {
        try machine.restore(snapshot, lastIndex: lastIndex, lastTerm: lastTerm)
    }
}
