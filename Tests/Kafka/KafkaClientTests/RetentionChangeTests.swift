import KafkaClient
import KafkaProtocol
import TestSupport
import Testing

struct RetentionChangeTests {
    private let old = [
        "retention.ms": "604800000", "retention.bytes": "-1", "cleanup.policy": "delete",
    ]

    @Test func `a value is spoken with its unit`() {
        expectEqual(
            ConfigUnits.change(of: "retention.ms", from: "604800000", to: "7"),
            "retention.ms becomes 7 milliseconds, was 7 days"
        )
        expectEqual(ConfigUnits.spoken("5400000", of: "retention.ms"), "1 hour 30 minutes")
        expectEqual(ConfigUnits.spoken("-1", of: "retention.bytes"), "unlimited")
        expectEqual(ConfigUnits.spoken("1024", of: "retention.bytes"), "1KiB")
        expectEqual(ConfigUnits.spoken("7", of: "retention.bytes"), "7 bytes")
        expectEqual(ConfigUnits.spoken("7", of: "min.insync.replicas"), "7")
    }

    @Test func `only a lower limit that applies deletes more`() {
        expectNil(RetentionChange(from: old, applying: ["retention.ms": "-1"]))
        let compacted = old.merging(["cleanup.policy": "compact"]) { $1 }
        expectNil(RetentionChange(from: compacted, applying: ["retention.ms": "7"]))
        let both = RetentionChange(from: compacted, applying: ["cleanup.policy": "compact, delete"])
        expectEqual(both?.maxAge, 604_800_000)
        expectEqual(both?.startsCompaction, false)
    }

    @Test func `the stricter limit decides, and an unknown partition is not counted as empty`()
        throws
    {
        let values = ["retention.ms": "7", "retention.bytes": "250"]
        let change = try unwrap(RetentionChange(from: old, applying: values))
        var loss = RecordLoss()
        loss.add(OffsetBounds(start: 0, end: 100, atTime: 10), bytes: 1000, under: change)
        loss.add(OffsetBounds(start: 5, end: 10), bytes: 10, under: change)
        loss.add(OffsetBounds(start: 0, end: 9), bytes: nil, under: change)
        expectEqual(
            loss.sentences,
            [
                "About 80 records would go.", "The records of 1 partition could not be counted.",
            ]
        )
    }
}
