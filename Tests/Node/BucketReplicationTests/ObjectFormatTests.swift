import Bytes
import Raft
import RaftRuntime
import TestSupport
import Testing

@testable import BucketReplication

struct ObjectFormatTests {
    private let key = (0..<32).map { UInt8($0) }

    private func notice(_ appends: [GroupAppend], in layout: ObjectLayout) throws -> ObjectNotice {
        let pieces = appends.map(layout.piece)
        let notice = ObjectNotice(writer: 1, window: 2, cipherKey: key, pieces: pieces)
        return try ObjectNotice(decoding: notice.encoded())
    }

    private func read(_ notice: ObjectNotice, _ object: ByteSlice, as peer: ReplicaID) -> [Message]?
    {
        let parts = notice.ranges.map {
            ($0.lowerBound, object.dropFirst($0.lowerBound).prefix($0.count))
        }
        return ReceivedPieces(notice, parts: parts)?.decrypt(from: leader, to: peer)?.map(\.message)
    }

    @Test func `each follower reads its own appends, and shared entries stand once`() throws {
        let first = [try makeAppend(1..<4), try makeAppend(7..<9, group: 2, bytes: 0, commit: 5)]
        let second = [
            try makeAppend(1..<4, to: otherFollower),
            try makeAppend(1..<2, group: 3, to: otherFollower),
        ]
        let layout = ObjectLayout([first, second])
        expectEqual(layout.size, 4 * 988 + 2 * 4 + 3 * 16)
        let object = layout.encrypt(with: key)
        for (appends, peer) in [(first, follower), (second, otherFollower)] {
            let notice = try notice(appends, in: layout)
            expectEqual(notice.ranges.count, 1)
            expectEqual(read(notice, object, as: peer), appends.map(\.message))
        }
        expectNil(object.array.firstRange(of: first[0].append.entries[0].payload.bytes.prefix(16)))
    }

    @Test func `a follower skips a large part that is not its own`() throws {
        let own = [try makeAppend(1..<2), try makeAppend(1..<2, group: 2)]
        let large = try makeAppend(1..<2, group: 3, bytes: 2 << 20)
        let layout = ObjectLayout([[own[0], large], [large], own])
        let notice = try notice(own, in: layout)
        expectEqual(notice.ranges.map(\.count), [2 * 1_004])
        let apart = ObjectLayout([[own[0]], [large], own])
        let split = try self.notice(own, in: apart)
        expectEqual(split.ranges.map(\.count), [1_004, 1_004])
        expectEqual(read(split, apart.encrypt(with: key), as: follower), own.map(\.message))
    }

    @Test func `an object with any wrong byte, cut short, reordered or of another key is refused`()
        throws
    {
        let appends = [try makeAppend(1..<3, bytes: 5), try makeAppend(1..<3, group: 2, bytes: 5)]
        let layout = ObjectLayout([appends])
        let (notice, object) = (try notice(appends, in: layout), layout.encrypt(with: key).array)
        var wrong = object.indices.map { position in
            var altered = object
            altered[position] ^= 1
            return altered
        }
        wrong += object.indices.map { Array(object.prefix($0)) }
        wrong.append(Array(object.suffix(object.count / 2) + object.prefix(object.count / 2)))
        wrong.append(layout.encrypt(with: key.reversed()).array)
        for bytes in wrong { expectNil(read(notice, ByteSlice(bytes), as: follower)) }
    }

    @Test func `only the names of these objects are swept`() {
        expectEqual(ObjectNotice.isObjectKey(ObjectNotice.objectKey(writer: .max, window: 1)), true)
        let foreign = [
            "replication/notes.txt", "replication/a-1.bak", "replication/a-01", "data/1/a-1", "",
        ]
        expectEqual(foreign.filter(ObjectNotice.isObjectKey), [])
    }
}
