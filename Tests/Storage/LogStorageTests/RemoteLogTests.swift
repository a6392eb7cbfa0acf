import Bytes
import KafkaProtocol
import Platform
import TestSupport
import Testing

@testable import LogStorage

/// The replicated list of extents, against a model with one object per offset.
struct RemoteLogTests {
    private static let term = LeaderEpoch(3)
    private static let logEnd = Offset(300)

    private static func extent(_ offsets: Range<Int>, object: Int) -> RemoteExtent {
        RemoteExtent(
            offsets: Offset(Int64(offsets.lowerBound))..<Offset(Int64(offsets.upperBound)),
            maxTimestamp: Int64(object),
            uploaded: 5,
            content: RemoteExtent.Content(
                object: ObjectName(incarnation: 1, writer: 2, sequence: UInt64(object)),
                position: object,
                indexBytes: 36,
                indexChecksum: 7,
                batchBytes: offsets.count
            )
        )
    }

    private enum Command {
        case upload(Range<Int>, logStart: Int, term: LeaderEpoch)
        case delete(before: Int)
        case end

        func apply(to log: inout RemoteLog, at index: Int) {
            switch self {
            case .upload(let offsets, let start, let began):
                let command = UploadCommand(
                    term: began,
                    logStart: Offset(Int64(start)),
                    extents: [extent(offsets, object: index)]
                )
                log.apply(command, raftIndex: UInt64(index), term: term, logEnd: logEnd)
            case .delete(let offset):
                log.deleteRecords(before: Offset(Int64(offset)), raftIndex: UInt64(index))
            case .end: log.endTiering(raftIndex: UInt64(index))
            }
        }
    }

    private struct Model {
        var start: Int?
        /// Per offset from the start on.
        var objects: [Int: Int] = [:]

        var end: Int { objects.keys.max().map { $0 + 1 } ?? start ?? 0 }

        mutating func apply(_ command: Command, at index: Int) {
            switch command {
            case .upload(let offsets, let logStart, let began):
                guard began == term, offsets.upperBound <= logEnd.rawValue,
                    offsets.lowerBound <= max(end, logStart)
                else { return }
                for offset in offsets { objects[offset] = index }
                start = max(start ?? 0, logStart)
            case .delete(let offset): start = start.map { max($0, offset) }
            case .end: start = nil
            }
            objects = objects.filter { $0.key >= start ?? .max }
        }

        /// Mostly near the end: continuing it, replacing, and sometimes leaving a gap.
        func draw(_ random: inout SeededGenerator) -> Command {
            if random.chance(1, in: 40) { return .end }
            let near = { (random: inout SeededGenerator) in
                min(300, max(0, end + 5 - random.below(40)))
            }
            if random.chance(1, in: 8) { return .delete(before: near(&random)) }
            let base = random.chance(1, in: 2) ? end : near(&random)
            return .upload(
                base..<base + 1 + random.below(25),
                logStart: random.chance(1, in: 6) ? near(&random) : start ?? 0,
                term: random.chance(1, in: 10) ? LeaderEpoch(2) : term
            )
        }
    }

    @Test(arguments: 0..<sized(12, full: 40) as Range<UInt64>)
    func `every offset is in the object of its last accepted upload`(seed: UInt64) throws {
        var random = SeededGenerator(seed: seed)
        var (log, model) = (RemoteLog(), Model())
        var commands: [Command] = []
        for index in 1...50 {
            let command = model.draw(&random)
            commands.append(command)
            command.apply(to: &log, at: index)
            model.apply(command, at: index)
            try #require(log.start.map { Int($0.rawValue) } == model.start)
            try #require(log.end.rawValue == model.end)

            for offset in (model.start ?? 0)..<model.end {
                let extent = try unwrap(log.extents(from: Offset(Int64(offset))).first)
                try #require(extent.offsets.contains(Offset(Int64(offset))))
                try #require(extent.content?.position == model.objects[offset])
            }
            if let bytes = log.encoded() { try #require(try RemoteLog(decoding: bytes) == log) }
        }
        // A checkpoint may hold it as of a later entry than the one that a restart replays from.
        var replayed = log
        for index in 1...Int(max(1, log.raftIndex)) {
            commands[index - 1].apply(to: &replayed, at: index)
        }
        expectEqual(replayed, log)
    }

    @Test func `changed bytes are refused or give a list without gaps`() throws {
        var log = RemoteLog()
        for index in 1...4 {
            Command.upload(10 * index - 10..<10 * index, logStart: 3, term: Self.term)
                .apply(to: &log, at: index)
        }
        let bytes = try unwrap(log.encoded()).array
        var random = SeededGenerator(seed: 1)
        var refused = 0
        for _ in 0..<2_000 {
            var changed = bytes
            changed[random.below(bytes.count)] = UInt8(truncatingIfNeeded: random.next())
            if random.chance(1, in: 5) { changed.removeLast(random.below(bytes.count)) }
            guard let found = try? RemoteLog(decoding: ByteSlice(changed)) else {
                refused += 1
                continue
            }
            let ends = found.extents.map(\.offsets.upperBound)
            expectEqual(found.extents.dropFirst().map(\.offsets.lowerBound), ends.dropLast())
            expectEqual(found.extents.first?.offsets.contains(try unwrap(found.start)), true)
        }
        #expect(refused > 500)
    }

    @Test func `a clamped extent keeps its content`() {
        let extent = Self.extent(10..<20, object: 1)
        expectNil(extent.clamped(to: Offset(20)..<Offset(30)))
        let part = extent.clamped(to: Offset(15)..<Offset(30))
        expectEqual(part?.offsets, Offset(15)..<Offset(20))
        expectEqual(part?.content, extent.content)
    }

    @Test func `only a key that a node writes is an object's name`() {
        let name = ObjectName(incarnation: 2, writer: 0xab, sequence: 7)
        expectEqual(ObjectName(key: name.key), name)
        for key in ["data/2/AB/7", "data/02/ab/7", "data/2/ab/7/", "xata/2/ab/7", "data/2/ab", ""] {
            expectNil(ObjectName(key: key))
        }
    }
}
