import Bytes
import NodeCore
import ObjectStorage
import Platform
import Raft
import RaftRuntime
import Simulator
import TestSupport
import Testing

@testable import BucketReplication

struct ReplicationStoreTests {
    private static func append() throws -> GroupAppend {
        let payload = RaftPayload(ByteSlice("a record"))
        let append = Message.Append(
            previousIndex: LogIndex(1),
            previousTerm: Term(1),
            entries: [RaftEntry(index: LogIndex(2), term: Term(1), payload: payload)],
            commit: LogIndex(1)
        )
        let message = Message(
            from: ReplicaID(1),
            to: ReplicaID(2),
            term: Term(1),
            body: .append(append)
        )
        return try unwrap(GroupAppend(GroupMessage(group: 1, message: message)))
    }

    @Test func `an object's encryption key reaches neither the store nor the disk`() throws {
        let simulation = Simulation(seed: 1)
        let (objects, disk) = (SimulatedObjectStore(simulation), SimulatedFileSystem(simulation))
        let platform = SimulatedPlatform(simulation, host: "node", files: disk)
        defer { platform.end() }
        let (append, paths) = (try Self.append(), disk.paths)
        let result = platform.run(for: .seconds(10)) { () -> [ObjectNotice]? in
            var settings = BucketReplicationSettings()
            (settings.store, settings.minObjectBytes) = (objects, 1)
            let metrics = MetricsRegistry()
            let bucket = Bucket(
                objects,
                loop: platform.loops[0],
                generator: platform.makeGenerator(),
                metrics: metrics
            )
            let store = ReplicationStore(
                objects,
                of: bucket,
                settings: settings,
                budget: MemoryBudget(limit: 64 << 20),
                on: platform,
                metrics: metrics
            )
            return try await store.write([[append]], window: 7)
        }
        let notices = try unwrap(result).get()
        let notice = try unwrap(notices?.first)
        let name = "replication/\(String(notice.writer, radix: 16))-7"
        expectEqual(Array(objects.objects.keys), [name])
        let object = try unwrap(objects.objects[name])
        // The object has only the entry's length, its payload and the tag, so no key in any encoding.
        expectEqual(object.count, 4 + 8 + 16)
        expectEqual(disk.paths, paths)
        let pieces = ReceivedPieces(notice, parts: [(0, object)])
        let messages = pieces?.decrypt(from: append.from, to: append.to)
        expectEqual(messages?.map(\.message), [append.message])
    }
}
