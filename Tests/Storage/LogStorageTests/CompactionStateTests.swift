import Bytes
import KafkaProtocol
import Platform
import TestSupport
import Testing

@testable import LogStorage

struct KeyMapTests {
    @Test(arguments: [UInt32.max, 3, 0])
    func `keys stay apart however their hashes collide`(hashMask: UInt32) {
        var random = SeededGenerator(seed: UInt64(hashMask))
        let map = KeyMap(limit: 6_000, hashMask: hashMask)
        var model: [[UInt8]: Offset] = [:]
        var refused = 0
        for n in 0..<1_500 {
            let key = (0..<random.below(9)).map { _ in UInt8(random.below(3)) }
            if key.withUnsafeBytes({ map.put($0, at: Offset(Int64(n))) }) {
                model[key] = Offset(Int64(n))
            } else {
                expectNil(model[key])
                refused += 1
            }
            expectEqual(key.withUnsafeBytes(map.offset(of:)), model[key])
        }
        expectTrue(model.allSatisfy { $0.key.withUnsafeBytes(map.offset(of:)) == $0.value })
        expectTrue(refused > 0)
        expectTrue(model.count > 100)
        expectTrue(map.count == model.count)
        #expect(map.byteCount <= 6_000)
    }

    @Test func `an empty map takes one key that is larger than its memory`() {
        let map = KeyMap(limit: 200)
        let key = [UInt8](repeating: 1, count: 5_000)
        expectTrue(key.withUnsafeBytes { map.put($0, at: Offset(4)) })
        expectTrue(![UInt8]().withUnsafeBytes { map.put($0, at: Offset(5)) })
        expectEqual(key.withUnsafeBytes(map.offset(of:)), Offset(4))
    }
}

struct CompactionStateTests {
    private static func policy(
        ratio: Double = 0.5,
        minLag: Milliseconds = 0,
        maxLag: Milliseconds = .max
    ) -> CompactionPolicy {
        CompactionPolicy(
            minDirtyRatio: ratio,
            minLag: minLag,
            maxLag: maxLag,
            deleteRetention: 1_000,
            segmentAge: min(maxLag, 500)
        )
    }

    private static func command(
        _ upTo: Int64,
        drop: Int64 = 0,
        clean: Int64 = 0,
        at time: ClusterTime = 0
    ) -> CompactionCommand {
        CompactionCommand(
            upTo: Offset(upTo),
            dropBefore: Offset(drop),
            cleanEverywhere: Offset(clean),
            time: time
        )
    }

    @Test func `decisions move forward only, and stay within the log`() {
        var state = CompactionState()
        state.apply(Self.command(50, drop: 90, clean: 20, at: 7), logEnd: Offset(40))
        expectEqual(state.upTo, Offset(40))
        expectEqual(state.dropBefore, Offset(20))
        let before = state
        state.apply(Self.command(30, drop: -5, clean: 10, at: 9), logEnd: Offset(60))
        expectEqual(state, before)
        expectTrue(state.isStale)
        expectTrue(state.needsCleaning)
    }

    @Test func `tombstones never go early, and not much later, with a bounded state`() throws {
        var state = CompactionState()
        // At each millisecond, one more offset is clean everywhere.
        for now: Int64 in 1...4_000 {
            let drop = Self.policy().dropBefore(state: state, now: ClusterTime(now)).rawValue
            state.apply(
                Self.command(now, drop: drop, clean: now, at: ClusterTime(now)),
                logEnd: Offset(now)
            )
            try #require(drop <= max(0, now - 1_000) && drop >= now - 1_150)
            try #require(state.horizons.count <= CompactionState.maxHorizons)
        }
        (state.cleanedThrough, state.tombstonesDroppedBefore) = (Offset(3_000), Offset(2_000))
        let bytes = state.encoded()
        try expectEqual(CompactionState(decoding: bytes), state)
        for count in 0..<bytes.count {
            #expect(throws: MalformedBytes.self) {
                try CompactionState(decoding: bytes.prefix(count))
            }
        }
    }

    @Test func `the dirty ratio and both lags decide how far to compact`() throws {
        // Four segments of one size, begun at 10,000, 11,000 and so on; their records at 100 later.
        let log = try CompactedLog()
        for _ in 0..<4 {
            log.append(LogFixture.batch(timestamp: log.now.rawValue + 100))
            log.roll()
            log.now += 1_000
        }
        func upTo(_ policy: CompactionPolicy, clean: Int64, limit: Int64 = 4) -> Int64 {
            var state = CompactionState()
            state.apply(Self.command(clean), logEnd: Offset(4))
            return policy.upTo(log.log.segments, state: state, limit: Offset(limit), now: 14_000)
                .rawValue
        }
        expectEqual(upTo(Self.policy(), clean: 1), 4)
        expectEqual(upTo(Self.policy(), clean: 1, limit: 3), 3)
        expectEqual(upTo(Self.policy(), clean: 2), 2)
        expectEqual(upTo(Self.policy(ratio: 0), clean: 3), 4)
        expectEqual(upTo(Self.policy(ratio: 1), clean: 0), 0)
        expectEqual(upTo(Self.policy(minLag: 1_900), clean: 0), 3)
        expectEqual(upTo(Self.policy(minLag: 1_901), clean: 0), 2)
        expectEqual(upTo(Self.policy(minLag: .max), clean: 0), 0)
        expectEqual(upTo(Self.policy(maxLag: 2_000), clean: 2), 4)
        expectEqual(upTo(Self.policy(maxLag: 2_001), clean: 2), 2)
    }

    @Test(arguments: [-1, Int64.max])
    func `records without a usable timestamp age from their writing`(timestamp: Int64) throws {
        let log = try CompactedLog()
        log.append(LogFixture.batch(timestamp: timestamp))
        log.flush()
        let found = [11_499, 11_500].map { now in
            Self.policy(minLag: 1_000)
                .upTo(log.log.segments, state: CompactionState(), limit: Offset(1), now: now)
        }
        expectEqual(found, [.zero, Offset(1)])
    }
}
