import Bytes
import KafkaProtocol
import TestSupport
import Testing

@testable import chronik

struct LinkRecordTests {
    /// Each side is a word per offset: `key=value`, `key=` for a tombstone, or `-` for no record.
    private func compare(
        here: String,
        source: String,
        isCompacted: Bool,
        lost: [ClosedRange<Int64>] = []
    ) throws -> RecordComparison {
        func record(_ word: Substring, at offset: Int) throws -> Record? {
            guard word != "-" else { return nil }
            let parts = word.split(separator: "=").map { ByteSlice(String($0)) }
            var builder = RecordBatchBuilder(baseTimestamp: 1)
            builder.append(key: parts[0], value: parts.dropFirst().first)
            var record = try builder.finish().records()[0]
            record.offset = Offset(Int64(offset))
            return record
        }
        var comparison = RecordComparison(isCompacted: isCompacted, lostAtSource: lost)
        for (offset, words) in zip(here.split(separator: " "), source.split(separator: " "))
            .enumerated()
        {
            comparison.add(
                here: try record(words.0, at: offset),
                source: try record(words.1, at: offset)
            )
        }
        comparison.requireLatestValues()
        return comparison
    }

    @Test func `only the records that the source has lost may be extra`() throws {
        let found = try compare(
            here: "a=1 b=2 c=3",
            source: "a=1 - -",
            isCompacted: false,
            lost: [1...1]
        )
        expectEqual(found.extra, 1)
        expectEqual(found.difference, "offset 2 is only here")
    }

    @Test(arguments: [
        ("a=1 b=2", "a=1 b=3", "the records at offset 1 differ"),
        ("a=1 -", "a=1 b=2", "offset 1 is only on the source"),
        ("a=1 a=2", "- a=2", "offset 0 is only here"),
    ])
    func `a changed, missing or extra record is a difference`(
        here: String,
        source: String,
        difference: String
    ) throws {
        try expectEqual(
            compare(here: here, source: source, isCompacted: false).difference,
            difference
        )
    }

    @Test func `either cluster may have compacted further`() throws {
        let comparison = try compare(
            here: "- b=1 a=2 b=2 - -",
            source: "a=1 - a=2 b=2 c=1 c=",
            isCompacted: true
        )
        expectNil(comparison.difference)
        #expect((comparison.equal, comparison.compacted) == (2, 4))
    }

    @Test func `compaction does not explain the loss of a key's last value`() throws {
        let comparison = try compare(here: "a=1 - b=1", source: "a=1 a=2 b=1", isCompacted: true)
        expectEqual(comparison.difference, "offset 1, the last of its key, is only on the source")
    }

    @Test func `a position becomes that of the next record that was copied back`() {
        var translation = PositionTranslation([3, 10, 11, 12, 15, 17], sameUpTo: 10)
        // Offsets 12 and 13 are aborted, and 14 and 16 are markers.
        for (copy, offset) in zip(Int64(10)..., [10, 11, 15] as [Int64]) {
            translation.note(offset, isAt: copy)
        }
        expectEqual(translation.finish(at: 13), [3: 3, 10: 10, 11: 11, 12: 12, 15: 12, 17: 13])
    }
}
