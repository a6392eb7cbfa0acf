import Bytes
import KafkaProtocol
import Platform
import Simulator
import TestSupport
import Testing

@testable import LogStorage

/// One flushed segment on a simulated disk.
private final class SurveyedSegment {
    let simulation = Simulation(seed: 1)
    let disk: SimulatedFileSystem
    let fixture: LogFixture
    let segment: Segment
    /// Where each batch begins, and where the last one ends.
    let positions: [Int]

    init(_ batches: [RecordBatch], indexIntervalBytes: Int = 4096) throws {
        disk = SimulatedFileSystem(simulation)
        fixture = try LogFixture(
            configuration: LogConfiguration(indexIntervalBytes: indexIntervalBytes),
            files: disk
        )
        for (place, batch) in batches.enumerated() {
            fixture.append(batch, term: Int32(1 + place / 2))
        }
        try fixture.flush()
        segment = try unwrap(fixture.log.segments.first)
        for path in [segment.files.indexPath, segment.files.timeIndexPath] {
            try disk.open(path, .readWrite).sync()
        }
        positions = batches.reduce(into: [0]) { $0.append($0[$0.count - 1] + $1.bytes.count) }
    }

    convenience init(count: Int, valueBytes: Int = 10, indexIntervalBytes: Int = 4096) throws {
        try self.init(
            (0..<count).map {
                LogFixture.batch(
                    records: 1 + $0 % 3,
                    valueBytes: valueBytes,
                    timestamp: 1_000 + 10 * Int64($0)
                )
            },
            indexIntervalBytes: indexIntervalBytes
        )
    }

    var path: String { segment.files.logPath }

    func batch(at position: Int) -> Int { positions.count { $0 <= position } - 1 }

    func survey() -> SegmentSurvey { SegmentSurvey(segment, epochs: fixture.log.epochs) }

    /// Runs `body` on a changed file, and restores the file.
    func with(_ path: String, _ change: (inout [UInt8]) -> Void, _ body: () throws -> Void) throws {
        let original = disk.contents(path)
        disk.damage(path, change)
        try body()
        disk.damage(path) { $0 = original }
    }

    /// Exactly these runs of batches are damaged, and every other batch is found as it was written.
    func expectDamaged(
        _ runs: [Range<Int>],
        _ comment: Comment? = nil,
        at location: SourceLocation = #_sourceLocation
    ) throws {
        let survey = survey()
        var (intact, damaged): ([RecordBatch], [DamagedRange]) = ([], [])
        while let finding = try survey.next() {
            switch finding {
            case .batch(let batch): intact.append(batch)
            case .damaged(let range): damaged.append(range)
            }
        }
        let batches = fixture.batches
        let others = batches.indices.filter { place in !runs.contains { $0.contains(place) } }
        let bytes = runs.map { positions[$0.lowerBound]..<positions[$0.upperBound] }
        let offsets = runs.map {
            batches[$0.lowerBound].baseOffset..<batches[$0.upperBound - 1].nextOffset
        }
        let isRight =
            intact == others.map { batches[$0] } && damaged.map(\.bytes) == bytes
            && damaged.map(\.offsets) == offsets
        #expect(isRight, "\(comment?.rawValue ?? ""): \(damaged)", sourceLocation: location)
    }

    func areIndexesIntact(from offset: Offset? = nil) throws -> Bool {
        let survey = survey()
        if let offset { try survey.skip(towards: offset) }
        var check = try SegmentIndexCheck(segment, from: survey.cursor.offset)
        while case .batch(let batch) = try survey.next() {
            check.add(batch, at: survey.cursor.position - batch.bytes.count)
        }
        return check.finish()
    }
}

struct SegmentSurveyTests {
    @Test func `an intact segment has its batches and nothing else`() throws {
        try SurveyedSegment(count: 5).expectDamaged([])
    }

    @Test(arguments: [0x01, 0x10, 0x80] as [UInt8])
    func `a flipped bit anywhere costs exactly its batch`(bit: UInt8) throws {
        let small = try SurveyedSegment(count: 5)
        for position in 0..<small.segment.size {
            let batch = small.batch(at: position)
            try small.with(small.path, { $0[position] ^= bit }) {
                try small.expectDamaged([batch..<batch + 1], "byte \(position)")
            }
        }
    }

    @Test func `a cut anywhere costs the batches from there on`() throws {
        let small = try SurveyedSegment(count: 5, indexIntervalBytes: 1)
        for size in 0..<small.segment.size {
            try small.with(small.path, { $0.removeSubrange(size...) }) {
                try small.expectDamaged([small.batch(at: size)..<5], "\(size) bytes")
            }
        }
    }

    @Test func `a missing file is one damaged range`() throws {
        let small = try SurveyedSegment(count: 5)
        try small.disk.remove(small.path)
        try small.expectDamaged([0..<5])
    }

    @Test func `adjacent damaged batches are one range, and others their own`() throws {
        let small = try SurveyedSegment(count: 7)
        small.disk.damage(small.path) { bytes in
            for batch in [1, 2, 5] { bytes[small.positions[batch] + 70] ^= 1 }
        }
        try small.expectDamaged([1..<3, 5..<6])
    }

    @Test func `after a wiped header only the index says where to go on`() throws {
        let small = try SurveyedSegment(count: 7, indexIntervalBytes: 1)
        small.disk.damage(small.path) { bytes in
            for place in small.positions[2] - 5..<small.positions[3] + 30 { bytes[place] = 0xAA }
            // An indexed batch with a flipped base offset is no place to go on from.
            bytes[small.positions[4] + 7] ^= 1
        }
        try small.expectDamaged([1..<5])
        try small.disk.remove(small.segment.files.indexPath)
        try small.expectDamaged([1..<7])
    }

    @Test(arguments: [1, 4096])
    func `a batch inside a value is never taken for the next one`(indexInterval: Int) throws {
        let forged = LogFixture.batch(valueBytes: 3)
        forged.assign(baseOffset: Offset(2), leaderEpoch: LeaderEpoch(2))
        var builder = RecordBatchBuilder(baseTimestamp: 1_000)
        builder.append(key: nil, value: forged.bytes)
        let carrier = builder.finish()
        let small = try SurveyedSegment(
            [LogFixture.batch(), carrier, LogFixture.batch(), LogFixture.batch()],
            indexIntervalBytes: indexInterval
        )
        let start = small.positions[1]
        // The record ends with its count of headers.
        let embedded = carrier.bytes.count - 1 - forged.bytes.count
        try #require(carrier.bytes[embedded..<embedded + forged.bytes.count] == forged.bytes)
        try small.with(small.path, { $0[start + 11] = UInt8(embedded - 12) }) {
            try small.expectDamaged([1..<2], "the length points at the value")
        }
        try small.with(small.path, { for n in 0..<61 { $0[start + n] = 0 } }) {
            try small.expectDamaged([1..<(indexInterval == 1 ? 2 : 4)], "no header")
        }
    }

    @Test func `a read does not follow a flipped length into a value`() throws {
        let forged = LogFixture.batch(valueBytes: 3)
        forged.assign(baseOffset: Offset(2), leaderEpoch: LeaderEpoch(2))
        var builder = RecordBatchBuilder(baseTimestamp: 1_000)
        builder.append(key: nil, value: forged.bytes)
        let carrier = builder.finish()
        let small = try SurveyedSegment(
            [LogFixture.batch(), carrier, LogFixture.batch(), LogFixture.batch()]
        )
        let embedded = carrier.bytes.count - 1 - forged.bytes.count
        small.disk.damage(small.path) { $0[small.positions[1] + 11] = UInt8(embedded - 12) }
        let log = small.fixture.log
        func read() throws -> RecordBatch? {
            var reader = try SegmentReader(small.segment, from: Offset(2), epochs: log.epochs)
            return try reader.next()
        }
        #expect(throws: SegmentDamage.self) { try read() }
        let survey = small.survey()
        while let finding = try survey.next() {
            if case .damaged(let range) = finding { log.setSurveyed([range], of: small.segment) }
        }
        try expectEqual(read(), small.fixture.batches[2])
    }

    @Test func `a device error is damage, and a lack of descriptors is not`() throws {
        let small = try SurveyedSegment(count: 5)
        small.disk.failure = { operation, _ in operation == .read ? .inputOutput : nil }
        try small.expectDamaged([0..<5])
        small.disk.failure = { operation, _ in operation == .open ? .other(errno: 24) : nil }
        #expect(throws: FileError.self) { try small.survey().next() }
    }

    @Test func `a step stops at its limit, also inside a large damaged range`() throws {
        let large = try SurveyedSegment(count: 120, valueBytes: 20_000)
        large.disk.damage(large.path) { $0 = [UInt8](repeating: 0, count: $0.count) }
        let survey = large.survey()
        var (steps, findings) = (0, 0)
        while !survey.isDone {
            let before = survey.bytesRead
            while try survey.next(readingUpTo: before + 1) != nil { findings += 1 }
            #expect(survey.bytesRead - before < 3 << 19)
            steps += 1
        }
        expectTrue(steps >= 4)
        expectTrue(findings == 1)
    }

    @Test func `a flipped bit anywhere in an index, a cut and a missing index are noticed`() throws
    {
        let small = try SurveyedSegment(count: 6, indexIntervalBytes: 150)
        try #require(small.segment.indexEntries > 1 && small.segment.timeIndexEntries > 1)
        expectTrue(try small.areIndexesIntact())
        expectTrue(try small.areIndexesIntact(from: small.segment.nextOffset - 1))
        for path in [small.segment.files.indexPath, small.segment.files.timeIndexPath] {
            for position in small.disk.contents(path).indices {
                try small.with(path, { $0[position] ^= 1 }) {
                    let areIntact = try small.areIndexesIntact()
                    expectTrue(!areIntact, "byte \(position) of \(path)")
                }
                try small.with(path, { $0.removeSubrange(position...) }) {
                    let areIntact = try small.areIndexesIntact()
                    expectTrue(!areIntact, "\(position) bytes of \(path)")
                }
            }
        }
        try small.disk.remove(small.segment.files.timeIndexPath)
        expectTrue(try !small.areIndexesIntact())
    }
}
