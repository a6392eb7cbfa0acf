import Bytes
import KafkaProtocol
import Platform
import Simulator
import TestSupport
import Testing

@testable import LogStorage

/// Changed files are detected, and no wrong data is served.
struct DamageTests {
    private func flushed(_ count: Int = 40) throws -> LogFixture {
        var configuration = LogConfiguration(segmentBytes: 3_000)
        configuration.indexIntervalBytes = 300
        let fixture = try LogFixture(configuration: configuration)
        fixture.append(count: count)
        try fixture.flush()
        return fixture
    }

    @Test func `any bit changed in a checkpoint is detected`() throws {
        let fixture = try flushed(10)
        let whole = try LogFixture.realFiles.readAll(fixture.path("checkpoint"), limit: 1 << 20)
        for place in 0..<whole.count {
            try fixture.damage("checkpoint") {
                $0 = whole.array
                $0[place] ^= 1 << UInt8(place % 8)
            }
            let damage = #expect(throws: LogDamage.self) { try fixture.reopen() }
            expectEqual(damage?.description.contains("checkpoint"), true)
            expectEqual(damage?.isLaterVersion, false)
        }
    }

    @Test func `a checkpoint cut short is detected`() throws {
        let fixture = try flushed(10)
        let whole = try LogFixture.realFiles.readAll(fixture.path("checkpoint"), limit: 1 << 20)
        for count in 0..<whole.count {
            try fixture.damage("checkpoint") { $0 = whole.prefix(count).array }
            #expect(throws: LogDamage.self) { try fixture.reopen() }
        }
        try fixture.damage("checkpoint") { $0 = whole.array }
        try fixture.reopen()
        try fixture.checkAll()
    }

    @Test(arguments: [0, 1, 2], [true, false])
    func `a segment that is missing or short is known as damaged, and the log goes on`(
        place: Int,
        isMissing: Bool
    ) throws {
        let fixture = try flushed()
        try #require(fixture.log.segments.count == 3)
        let segment = fixture.log.segments[place]
        let name = LogFixture.name(segment.baseOffset.rawValue)
        if isMissing {
            try LogFixture.realFiles.remove(fixture.path(name))
        } else {
            try fixture.damage(name) { $0 = Array($0[..<(segment.size - 1)]) }
        }
        try fixture.reopen()
        expectEqual(fixture.log.damage.map(\.path), [segment.files.logPath])
        expectEqual(fixture.log.damage.map(\.offsets), [segment.offsets])
        #expect(throws: SegmentDamage.self) { try fixture.checkAll() }
        fixture.append(count: 3)
        try fixture.flush()
        try fixture.reopen()
        try fixture.checkAll(from: segment.nextOffset.rawValue)
    }

    @Test func `a flush begins a new segment when the newest has vanished`() throws {
        let fixture = try flushed(3)
        try LogFixture.realFiles.remove(fixture.path(LogFixture.name(0)))
        fixture.append(count: 3)
        try fixture.flush()
        try fixture.reopen()
        expectEqual(fixture.log.segments.map(\.baseOffset), [.zero, Offset(3)])
        try fixture.checkAll(from: 3)
    }

    @Test func `no flipped bit of a segment is served, and all before it is`() throws {
        let fixture = try flushed(4)
        try fixture.reopen()
        let size = fixture.batches[0].bytes.count
        for place in 0..<size * 4 {
            let bit = UInt8(1) << UInt8(place % 8)
            try fixture.damage(LogFixture.name(0)) { $0[place] ^= bit }
            let damaged = Int64(place / size)
            for offset in 0...damaged {
                let result = fixture.log.read(
                    from: Offset(offset),
                    maxBytes: 9_999,
                    minOneBatch: true
                )
                guard case .cold(let read) = result else { throw UnexpectedRead() }
                if offset < damaged {
                    let bytes = try LogFixture.contents(of: read.perform().records)
                    expectEqual(bytes, fixture.bytes(from: offset, to: damaged), "byte \(place)")
                } else {
                    let found = #expect(throws: SegmentDamage.self, "byte \(place)") {
                        try read.perform()
                    }
                    expectEqual(found?.offsets.lowerBound, Offset(damaged), "byte \(place)")
                }
            }
            try fixture.damage(LogFixture.name(0)) { $0[place] ^= bit }
        }
    }

    private struct UnexpectedRead: Error {}

    @Test func `a malformed batch in a segment is detected, in reading and in looking up`() throws {
        for (place, byte) in [(8, 0x7f), (8, 0xff), (16, 1), (11, 0)] as [(Int, UInt8)] {
            let fixture = try flushed()
            let size = fixture.batches[0].bytes.count
            try fixture.damage(LogFixture.name(0)) { $0[size * 2 + place] = byte }
            try fixture.reopen()
            #expect(throws: (any Error).self) { try fixture.checkAll(maxBytes: size) }
            #expect(throws: (any Error).self) {
                try fixture.log.replay.forEachBatch { _ in }
            }
            #expect(throws: (any Error).self) {
                _ = try fixture.log.lookUp(timestamp: 4_000).perform()
            }
        }
    }

    @Test func `any bit changed in a record is detected by replay`() throws {
        let fixture = try flushed(5)
        let size = fixture.batches[0].bytes.count
        for place in stride(from: size + 17, to: size * 2, by: 3) {
            try fixture.damage(LogFixture.name(0)) { $0[place] ^= 0x10 }
            try fixture.reopen()
            #expect(throws: (any Error).self) { try fixture.log.replay.forEachBatch { _ in } }
            try fixture.damage(LogFixture.name(0)) { $0[place] ^= 0x10 }
        }
        try fixture.reopen()
        #expect(throws: Never.self) { try fixture.log.replay.forEachBatch { _ in } }
    }

    @Test func `a damaged index neither fails a read nor makes it skip a record`() throws {
        let fixture = try flushed(20)
        let index = LogFixture.name(0, "index")
        let whole = try LogFixture.realFiles.readAll(fixture.path(index), limit: 1 << 20)
        for place in 0..<whole.count {
            for bit in [0, 3, 7] as [UInt8] {
                try fixture.damage(index) {
                    $0 = whole.array
                    $0[place] ^= 1 << bit
                }
                try fixture.reopen()
                for offset in Int64(0)..<6 {
                    let bytes = try unwrap(try fixture.read(from: offset, maxBytes: 400)).bytes
                    let first = try? RecordBatch.framed(bytes)
                    expectEqual(first?.baseOffset, Offset(offset), "byte \(place), bit \(bit)")
                }
            }
        }
    }

    @Test(arguments: ["index", "timeindex"])
    func `an index that is flipped, cut or missing is noticed, and changes no result`(
        ending: String
    ) throws {
        let fixture = try flushed(10)
        let name = LogFixture.name(0, ending)
        let whole = try LogFixture.realFiles.readAll(fixture.path(name), limit: 1 << 20).array
        let flipped = whole.indices.map { place in
            whole.enumerated().map { $0 == place ? $1 ^ 1 : $1 }
        }
        var noticed = 0
        for content in flipped + whole.indices.map({ Array(whole[..<$0]) }) + [nil] as [[UInt8]?] {
            try fixture.damage(name) { $0 = content ?? [] }
            if content == nil { try LogFixture.realFiles.remove(fixture.path(name)) }
            try fixture.reopen()
            for offset in (Int64(0)..<10).reversed() {
                let found = try fixture.log.lookUp(timestamp: 1_000 + offset * 1_000).perform()
                expectEqual(found?.offset, Offset(offset))
                let bytes = try fixture.read(from: offset, maxBytes: 1)?.bytes
                expectEqual(bytes, fixture.bytes(from: offset, to: offset + 1))
            }
            let isNoticed = fixture.log.segments[0].files.isIndexDamaged
            expectTrue(isNoticed || content?.count == whole.count)
            if isNoticed, content?.count == whole.count { noticed += 1 }
        }
        #expect(noticed > 0)
    }

    @Test func `a read error behind a very long batch is not taken for a wrong length`() throws {
        let disk = SimulatedFileSystem(Simulation(seed: 1))
        let fixture = try LogFixture(files: disk)
        fixture.append(count: 1, valueBytes: SegmentReader.longestBatch)
        fixture.append()
        try fixture.flush()
        var reader = try SegmentReader(fixture.log.segments[0], from: 0, epochs: fixture.log.epochs)
        _ = try reader.peek()
        disk.failure = { operation, _ in operation == .read ? .inputOutput : nil }
        let damage = #expect(throws: SegmentDamage.self) { try reader.next() }
        expectEqual(damage?.isReadError, true)
    }

    @Test func `a damaged segment never stops the program`() throws {
        let fixture = try flushed(20)
        let name = LogFixture.name(0)
        let whole = try LogFixture.realFiles.readAll(fixture.path(name), limit: 1 << 20)
        var generator = SeededGenerator(seed: 3)
        for _ in 0..<150 {
            try fixture.damage(name) {
                $0 = whole.array
                for _ in 0...generator.below(8) {
                    $0[generator.below($0.count)] = UInt8(truncatingIfNeeded: generator.next())
                }
            }
            try fixture.reopen()
            for offset in [0, 3, 10] as [Int64] {
                _ = try? fixture.read(from: offset, maxBytes: 500)
            }
            try? fixture.log.replay.forEachBatch { _ in }
            _ = try? fixture.log.lookUp(timestamp: 5_000).perform()
        }
    }
}
