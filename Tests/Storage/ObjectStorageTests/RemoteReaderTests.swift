import Bytes
import KafkaProtocol
import LogStorage
import ObjectStorage
import Platform
import Simulator
import TestSupport
import Testing

struct RemoteReaderTests {
    @Test func `a sequential reader gets whole extents per request, several at once`() throws {
        let sample = RemoteSample()
        sample.append(extents: 40, of: 64)
        let read = try sample.consumeAll()
        expectNil(read.error)
        expectEqual(read.batches, sample.batches)
        // 16 blocks per extent.
        #expect(sample.store.requests.gets <= 40 + 8, "\(sample.store.requests)")
        #expect(sample.mostInFlight >= 4)
        let stored = sample.store.objects.values.reduce(0) { $0 + $1.count }
        #expect(sample.store.requests.bytesRead <= stored)
    }

    /// The default sizes, divided by 256: the cache holds nearly eight extents.
    @Test(arguments: [(1, 1.4), (2, 1.4), (4, 1.4), (5, 1.4), (10, 7.0), (40, 20.0)])
    func `partitions that are read by turns share the read-ahead`(
        partitions: Int,
        requestsPerExtent: Double
    ) throws {
        let sample = RemoteSample(cacheBytes: 512 << 10)
        let extents = partitions > 5 ? 4 : 20
        sample.append(extents: partitions * extents, of: 16, bytes: 4_100)
        try sample.world.run {
            var rests = (0..<Int64(partitions)).map {
                Offset($0 * Int64(16 * extents))..<Offset(($0 + 1) * Int64(16 * extents))
            }
            while rests.contains(where: { !$0.isEmpty }) {
                for (number, rest) in rests.enumerated() where !rest.isEmpty {
                    guard case .records(let found) = sample.read(rest, stream: UInt64(number))
                    else {
                        continue
                    }
                    rests[number] = found.end..<rest.upperBound
                }
                await sample.world.platform.loops[0].sleep(nanoseconds: .milliseconds(1))
            }
        }
        let requests = sample.store.requests
        #expect(Double(requests.gets) / Double(partitions * extents) <= requestsPerExtent)
        let stored = sample.store.objects.values.reduce(0) { $0 + $1.count }
        #expect(requests.bytesRead <= stored + stored / 20)
    }

    @Test func `a look at one record downloads a few blocks`() throws {
        let sample = RemoteSample()
        sample.append(extents: 3, of: 200)
        let read = try sample.world.run { try await sample.fetch(Offset(250)..<sample.end) }
        expectEqual(RemoteSample.batches(in: read.records).first, sample.batches[250])
        try sample.wait(seconds: 1)
        #expect(sample.store.requests.bytesRead < 12 * sample.blockBytes)
    }

    @Test func `nothing beyond the end of the read is downloaded`() throws {
        let sample = RemoteSample()
        sample.append(extents: 10, of: 2)
        let read = try sample.world.run { await sample.consume(.zero..<Offset(6)) }
        expectEqual(read.batches, Array(sample.batches[..<6]))
        try sample.wait(seconds: 1)
        expectEqual(sample.store.requests.gets, 3)
    }

    @Test func `readers of the same block share one request`() throws {
        let sample = RemoteSample()
        sample.append(extents: 1, of: 2)
        try sample.world.run {
            await withTaskGroup { group in
                for stream: UInt64 in 0..<20 {
                    group.addTask {
                        let read = await sample.consume(.zero..<sample.end, stream: stream)
                        expectEqual(read.batches, sample.batches)
                    }
                }
            }
        }
        expectEqual(sample.store.requests.gets, 1)
    }

    @Test(arguments: [1, 20 << 10, 256 << 10])
    func `many readers get through a small cache that keeps its limit`(cacheBytes: Int) throws {
        let sample = RemoteSample(cacheBytes: cacheBytes)
        let readers = 150
        sample.append(extents: readers, of: 24)
        try sample.world.run {
            await withTaskGroup { group in
                for number in 0..<readers {
                    group.addTask {
                        let offsets = sample.extents[number].offsets
                        let read = await sample.consume(
                            offsets,
                            maxBytes: 1 << 20,
                            stream: UInt64(number)
                        )
                        expectEqual(read.batches[...], sample.batches[(24 * number)...].prefix(24))
                    }
                }
            }
        }
        #expect(sample.mostCachedBytes <= cacheBytes + 2 * sample.blockBytes)
        #expect(sample.mostInFlight <= 32)
        let stored = sample.store.objects.values.reduce(0) { $0 + $1.count }
        #expect(sample.store.requests.bytesRead < 2 * stored, "\(sample.store.requests)")
    }

    @Test func `readers that never return do not keep the cache`() throws {
        let sample = RemoteSample(cacheBytes: 32 << 10)
        sample.append(extents: 30, of: 4)
        let read = try sample.world.run {
            for extent in sample.extents.dropFirst() { _ = sample.read(extent.offsets, stream: 2) }
            return await sample.consume(sample.extents[0].offsets)
        }
        expectEqual(read.batches, Array(sample.batches[..<4]))
    }

    @Test func `responses that are not sent keep at most half the cache alive`() throws {
        let sample = RemoteSample(cacheBytes: 1 << 20, blockBytes: 128 << 10)
        sample.append(extents: 20, of: 1, bytes: 128 << 10)
        func isShared(_ offset: Int64) throws -> (Bool, ByteRope) {
            let offsets = Offset(offset)..<Offset(offset + 1)
            let first = try sample.world.run { try await sample.fetch(offsets) }.records
            let second = try sample.world.run { try await sample.fetch(offsets) }.records
            expectEqual(RemoteSample.batches(in: first), [sample.batches[Int(offset)]])
            return (first.contiguous?.start == second.contiguous?.start, first)
        }
        var unsent = try (0..<19).map(isShared)
        expectEqual(unsent.filter(\.0).count, 3)
        unsent = []
        expectTrue(try isShared(19).0)
    }

    @Test func `a batch beyond the limit is returned only as a response's first`() throws {
        let sample = RemoteSample()
        sample.append(extents: 1, of: 2)
        let counts = try sample.world.run {
            let offsets = Offset.zero..<sample.end
            return [
                try await sample.fetch(offsets, maxBytes: 10).records.count,
                try await sample.fetch(offsets, maxBytes: 10, minOneBatch: false).records.count,
            ]
        }
        expectEqual(counts, [sample.batches[0].bytes.count, 0])
    }

    // MARK: Gaps

    @Test func `batches outside an extent's offsets do not count`() throws {
        let sample = RemoteSample()
        let old = (0..<30).map { RemoteSample.batch(at: Offset($0)) }
        let new = (10..<20).map { RemoteSample.batch(at: Offset($0), bytes: 5) }
        let whole = sample.store(old)
        sample.extents = [
            whole.clamped(to: .zero..<Offset(10)), sample.store(new),
            whole.clamped(to: Offset(20)..<Offset(30)),
        ].compactMap { $0 }
        var expected = old
        expected.replaceSubrange(10..<20, with: new)
        try expectEqual(sample.consumeAll().batches, expected)
    }

    @Test func `a gap moves a consumer no further than its extent`() throws {
        let sample = RemoteSample()
        let gap = RecordBatch.gap(.zero..<Offset(100), leaderEpoch: LeaderEpoch(1))
        let cut = try unwrap(sample.store([gap]).clamped(to: Offset(5)..<Offset(50)))
        sample.extents = [cut]
        sample.append(extents: 1, of: 2)
        let read = try sample.world.run { await sample.consume(Offset(5)..<sample.end) }
        expectEqual(read.batches, sample.batches)
        let alone = try sample.world.run { await sample.consume(cut.offsets) }
        expectEqual(
            alone.batches.map { [$0.baseOffset, $0.nextOffset] },
            [[Offset(5), Offset(50)]]
        )
        let listed = try sample.world.run { try await sample.reader.batches(of: cut, from: .zero) }
        expectEqual(listed, [.gap(cut.offsets, leaderEpoch: LeaderEpoch(1))])
    }

    // AutoMQ #3339
    @Test func `offsets without content span more than a batch can`() throws {
        let sample = RemoteSample()
        let hole = RemoteExtent.gap(.zero..<Offset(5 << 31), at: 0)
        sample.extents = [hole]
        sample.append(extents: 1, of: 2)
        try expectEqual(sample.consumeAll().batches, sample.batches)
        let alone = try sample.world.run { await sample.consume(hole.offsets) }
        expectEqual(alone.batches.map(\.nextOffset), [hole.offsets.upperBound])
        let listed = try sample.world.run { try await sample.reader.batches(of: hole, from: .zero) }
        expectEqual(listed.map(\.nextOffset), [Offset(1 << 31)])
    }

    @Test func `a fetch finds the record behind more gap batches than the cache holds`() throws {
        let sample = RemoteSample(cacheBytes: 3_000, blockBytes: 512)
        for _ in 0..<4 {
            let start = sample.end
            sample.append(
                (0..<50).map { (step: Int64) -> RecordBatch in
                    .gap(start + step..<start + step + 1, leaderEpoch: LeaderEpoch(1))
                }
            )
        }
        sample.append(extents: 1, of: 2)
        let all = Offset.zero..<sample.end
        let first = try sample.world.run { try await sample.fetch(all, maxBytes: 1) }
        expectEqual(RemoteSample.batches(in: first.records), [sample.batches[0]])
        let gets = sample.store.requests.gets
        let small = try sample.world.run {
            try await sample.fetch(all, maxBytes: 100, minOneBatch: false)
        }
        expectTrue(small.records.isEmpty)
        expectTrue(small.end == .zero)
        #expect(sample.store.requests.gets - gets <= 2, "the gaps are not read again")
    }

    @Test func `an extent is listed block by block with its gaps`() throws {
        let sample = RemoteSample()
        let batches = (0..<100).map { number in
            number % 7 == 0
                ? .gap(Offset(number)..<Offset(number + 1), leaderEpoch: LeaderEpoch(1))
                : RemoteSample.batch(at: Offset(number))
        }
        let extent = sample.store(batches)
        let listed = try sample.world.run {
            var listed: [RecordBatch] = []
            while listed.last?.nextOffset != extent.offsets.upperBound {
                let next = listed.last?.nextOffset ?? .zero
                listed += try await sample.reader.batches(of: extent, from: next)
            }
            return listed
        }
        expectEqual(listed, batches)
        #expect(sample.store.requests.gets <= 8, "\(sample.store.requests)")
    }

    // MARK: Failures

    @Test func `no changed byte of an object is served`() throws {
        for position in stride(from: 0, to: 1_640, by: 7) {
            let sample = RemoteSample(blockBytes: 200)
            sample.append(extents: 3, of: 20, bytes: 5)
            let content = try unwrap(sample.extents[1].content)
            var bytes = try unwrap(sample.store.objects[content.object.key]).array
            bytes[content.position + position] ^= 0x10
            sample.store.objects[content.object.key] = ByteSlice(bytes)
            let read = try sample.consumeAll()
            #expect(sample.batches.starts(with: read.batches), "byte \(position)")
            // All before the damaged block is served.
            #expect(read.batches.count >= 20 + max(0, position - content.indexBytes) / 73 - 3)
            expectEqual(read.error?.reason, .damaged, "byte \(position)")
            expectEqual(read.error?.location.hasSuffix(content.object.key), true)
        }
    }

    @Test(arguments: [ObjectStoreError.Reason.notFound, .damaged])
    func `a lost or cut object is an error until it is back`(
        reason: ObjectStoreError.Reason
    ) throws {
        let sample = RemoteSample()
        sample.append(extents: 3, of: 40)
        let key = sample.key(ofExtent: 1)
        let object = sample.store.objects[key]
        sample.store.objects[key] = reason == .damaged ? object?.prefix(20_000) : nil
        let read = try sample.consumeAll()
        let error = try unwrap(read.error)
        expectTrue(error.reason == reason)
        expectTrue(error.location.hasSuffix(key))
        #expect(read.batches.count >= (reason == .damaged ? 55 : 40))
        sample.reader.report(error)
        // A client that retries at once causes no request.
        let stuck = Offset(Int64(read.batches.count))..<sample.end
        let requests = sample.store.requests.gets
        for _ in 0..<10 {
            try expectEqual(sample.world.run { await sample.consume(stuck) }.error, error)
        }
        expectEqual(sample.store.requests.gets, requests)
        expectEqual(sample.reader.failure, error)
        sample.store.objects[key] = object
        try sample.wait(seconds: 2)
        try expectEqual(sample.consumeAll().batches, sample.batches)
        expectNil(sample.reader.failure)
    }

    @Test(arguments: 1...10 as ClosedRange<UInt64>)
    func `a flaky store only delays a consumer`(seed: UInt64) throws {
        let sample = RemoteSample(cacheBytes: 100 << 10, seed: seed)
        sample.append(extents: 10, of: 30)
        sample.store.condition = .flaky(percent: 30)
        let batches = try sample.world.run {
            var batches: [RecordBatch] = []
            while case let next = batches.last?.nextOffset ?? .zero, next < sample.end {
                batches += await sample.consume(next..<sample.end).batches
                await sample.world.platform.loops[0].sleep(nanoseconds: .milliseconds(300))
            }
            return batches
        }
        expectEqual(batches, sample.batches)
        #expect(sample.mostCachedBytes <= (100 << 10) + 2 * sample.blockBytes)
    }

    // MARK: Times

    @Test(arguments: 1...5 as ClosedRange<UInt64>)
    func `searches by time find what a scan finds`(seed: UInt64) throws {
        let sample = RemoteSample(blockBytes: 300)
        var generator = SeededGenerator(seed: seed)
        var times: [Int64] = []
        for _ in 0..<6 {
            sample.append(
                (0..<12).map { _ in
                    let stamps = (0..<3).map { _ in Int64(generator.below(60)) }
                    defer { times += stamps }
                    return RemoteSample.batch(
                        at: Offset(Int64(times.count)),
                        bytes: 5,
                        times: stamps
                    )
                }
            )
        }
        for start in stride(from: 0, to: times.count, by: 23) {
            let extents = sample.extents.compactMap {
                $0.clamped(to: Offset(Int64(start))..<sample.end)
            }
            let lookup = RemoteTimeLookup(in: extents, with: sample.reader, until: .max)
            for time: Int64 in [0, 30, 57, 59, 60] {
                let found = try sample.world.run { try await lookup.first(atOrAfter: time) }
                let expected = times[start...].firstIndex { $0 >= time }
                expectEqual(found.map { Int($0.offset.rawValue) }, expected)
            }
            let newest = try unwrap(try sample.world.run { try await lookup.newest(or: nil) })
            expectEqual(newest.timestamp, times[start...].max())
            expectEqual(
                Int(newest.offset.rawValue),
                times[start...].firstIndex(of: newest.timestamp)
            )
        }
    }

    @Test func `a search by time downloads one index and one block`() throws {
        let sample = RemoteSample()
        for _ in 0..<20 {
            let offsets = (0..<40).map { sample.end + $0 }
            sample.append(offsets.map { RemoteSample.batch(at: $0, times: [10 * $0.rawValue]) })
        }
        let lookup = RemoteTimeLookup(in: sample.extents, with: sample.reader, until: .max)
        try expectEqual(
            sample.world.run { try await lookup.first(atOrAfter: 4_995) }?.timestamp,
            5_000
        )
        expectEqual(sample.store.requests.gets, 2)
        try expectEqual(sample.world.run { try await lookup.newest(or: nil) }?.offset, Offset(799))
        expectEqual(sample.store.requests.gets, 4)
    }
}
