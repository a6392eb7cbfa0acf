import Bytes
import FuzzDriver
import KafkaProtocol
import Platform

@testable import ShareDelivery

/// Any stored batch: its first offset gets a sound dead letter, or is a letter already.
enum LetteredBatch {
    static func check(_ input: inout FuzzInput) {
        let maxBytes: UInt16 = input.integer()
        let bytes = input.rest().copied()
        guard bytes.count >= RecordBatch.headerBytes else { return }
        let batch = RecordBatch(committed: bytes)
        guard batch.lastOffsetDelta >= 0 else { return }
        batch.assign(baseOffset: Offset(0), leaderEpoch: LeaderEpoch(0))
        let owed = 0..<min(batch.nextOffset, 16)
        let round = DeadLetterRound.batches(
            for: [ShareUpdate(owed, .archiving(deliveries: 1, .rejected))],
            from: [DataBatch(batch)],
            .init(
                source: TopicPartition(topic: "jobs", partition: 0),
                group: "g",
                target: "dlq",
                maxBytes: Int(maxBytes),
                copiesRecords: true,
                copiesExpiredJobs: true,
                timestamp: 0
            ),
            decoder: RecordDecoder(limit: 1 << 20)
        )
        require(round.first?.settled.first?.offsets.lowerBound == 0, "a round has settled nothing")
        for written in round {
            let settled = written.settled.filter { $0.outcome == .deadLettered }
            let letters = try? written.batch.map { try RecordBatch.validated($0.bytes).records() }
            require(
                letters?.count ?? 0 == settled.reduce(0) { $0 + $1.offsets.count },
                "a record is settled without its letter"
            )
        }
    }
}
