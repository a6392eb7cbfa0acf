import KafkaProtocol
import LogStorage
import ObjectStorage
import Platform
import Simulator
import TestSupport
import Testing

/// Fetches that wait and fetches that do not, on a cache that is too small for both.
struct DownloadPriorityTests {
    /// Each extent is one download.
    private static func sample(cacheBytes: Int, extents: Int) -> RemoteSample {
        let sample = RemoteSample(cacheBytes: cacheBytes)
        sample.append(extents: extents, of: 4)
        return sample
    }

    // Simulation seed 1531. The larger count fills the queue.
    @Test(arguments: [1, 8 << 10, 32 << 10], [20, 200])
    func `a waiting reader does not queue behind fetches that left`(
        cacheBytes: Int,
        abandoned: Int
    ) throws {
        let sample = Self.sample(cacheBytes: cacheBytes, extents: 10 + abandoned)
        let read = try sample.world.run {
            for extent in sample.extents[10...] { _ = sample.read(extent.offsets, stream: 2) }
            return await sample.consume(.zero..<Offset(40), maxBytes: 1 << 20)
        }
        expectEqual(read.batches, Array(sample.batches[..<40]))
        // Those that started at once, and at most one more per awaited download.
        #expect(sample.store.requests.gets <= 7 + 2 * 10, "\(sample.store.requests)")
        #expect(sample.mostCachedBytes <= cacheBytes + 2 * (sample.blockBytes + 1_024))
    }

    @Test func `awaited downloads take the space of finished ones, but for the oldest`() throws {
        let sample = Self.sample(cacheBytes: 32 << 10, extents: 11)
        let polled = sample.extents[..<6]
        try sample.world.run {
            for extent in polled {
                _ = sample.read(extent.offsets)
                await sample.world.platform.loops[0].sleep(nanoseconds: .milliseconds(150))
            }
            for extent in sample.extents[6...] { _ = sample.read(extent.offsets, waits: true) }
            await sample.world.platform.loops[0].sleep(nanoseconds: .milliseconds(1))
            expectEqual(sample.store.requests.gets, 11)
            #expect(sample.reader.cachedBytes <= 32 << 10)
            guard case .records = sample.read(polled[0].offsets) else {
                Issue.record("the oldest download was evicted")
                return
            }
        }
    }

    @Test(arguments: [1, 8 << 10, 32 << 10])
    func `a reader that never waits progresses among waiting ones`(cacheBytes: Int) throws {
        let (readers, extentsEach) = (10, 100)
        let sample = Self.sample(cacheBytes: cacheBytes, extents: 3 + readers * extentsEach)
        nonisolated(unsafe) var finished = 0
        try sample.world.run {
            await withTaskGroup { group in
                for number in 0..<readers {
                    group.addTask {
                        for extent in sample.extents[(3 + number * extentsEach)...].prefix(
                            extentsEach
                        ) {
                            _ = await sample.consume(extent.offsets, stream: UInt64(2 + number))
                        }
                        finished += 1
                    }
                }
                var next = Offset.zero
                while next < Offset(12), finished == 0 {
                    await sample.world.platform.loops[0].sleep(nanoseconds: .milliseconds(100))
                    if case .records(let found) = sample.read(next..<Offset(12), maxBytes: 1 << 20)
                    {
                        next = found.end
                    }
                }
                expectEqual(next, Offset(12))
            }
        }
        #expect(sample.mostCachedBytes <= cacheBytes + 2 * (sample.blockBytes + 1_024))
    }
}
