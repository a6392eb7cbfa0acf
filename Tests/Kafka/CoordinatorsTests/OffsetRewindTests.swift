import KafkaMessages
import KafkaProtocol
import KafkaWire
import Platform
import TestSupport
import Testing

@testable import Coordinators

@Suite struct OffsetRewindTests {
    private static let topicID = KafkaUUID(high: 0, low: 1)
    private static let producer = ProducerIdentity(id: 7, epoch: 0)

    private func commit(
        _ offset: Offset,
        inTransaction: Bool = false,
        topicID: KafkaUUID = topicID,
        originalPosition: Offset? = nil
    ) -> RecordBatch {
        let value = CommittedOffset(
            offset: offset,
            leaderEpoch: 3,
            metadata: "",
            commitTimestamp: 1,
            topicID: topicID
        )
        let record = GroupRecords.offset(group: "g", topic: "t", partition: 0, value)
        return batch(originalPosition.map(record.keeping) ?? record, inTransaction: inTransaction)
    }

    private func batch(_ record: CoordinatorRecord, inTransaction: Bool = false) -> RecordBatch {
        var builder = RecordBatchBuilder(baseTimestamp: 0)
        if inTransaction {
            builder.kind = .transactional
            (builder.producerID, builder.producerEpoch) = (Self.producer.id, Self.producer.epoch)
        }
        builder.append(
            key: record.key,
            value: record.value,
            headers: record.headers.map { ($0.key, $0.value) }
        )
        return builder.finish()
    }

    /// The offsets that are written for a log that ends at 10; `nil` removes the group's.
    private func rewound(_ batches: RecordBatch...) throws -> [Offset?] {
        var rewind = OffsetRewind()
        for (place, batch) in batches.enumerated() {
            batch.assign(baseOffset: Offset(Int64(place)), leaderEpoch: LeaderEpoch(1))
            rewind.replay(batch)
        }
        let ends = [
            TopicPartition(topic: "t", partition: 0): (topicID: Self.topicID, end: Offset(10))
        ]
        return try rewind.records(for: ends).map {
            guard case .offset(_, _, _, let offset) = try GroupRecords.decode($0) else { return -1 }
            return offset?.offset
        }
    }

    @Test func `only the last commit counts, and only one of the same topic`() throws {
        try expectEqual(rewound(commit(4), commit(12)), [10])
        try expectEqual(rewound(commit(12), commit(10)), [])
        try expectEqual(rewound(commit(12, topicID: KafkaUUID(high: 0, low: 2))), [])
    }

    @Test func `an open transaction's offset beyond the end yields to the committed one`() throws {
        try expectEqual(rewound(commit(4), commit(12, inTransaction: true)), [4])
        try expectEqual(rewound(commit(12, inTransaction: true)), [nil])
    }

    @Test(arguments: [true, false])
    func `an ended transaction counts by its outcome`(isCommitted: Bool) throws {
        let marker = TransactionMarker(
            producer: Self.producer,
            outcome: isCommitted ? .commit : .abort,
            coordinatorEpoch: 0
        )
        let found = try rewound(
            commit(4),
            commit(12, inTransaction: true),
            marker.batch(timestamp: 0)
        )
        expectEqual(found, (isCommitted ? [10] : []))
    }

    @Test func `a snapshot does not override a transaction that was open during it`() throws {
        let marker = TransactionMarker(
            producer: Self.producer,
            outcome: .commit,
            coordinatorEpoch: 0
        )
        let found = try rewound(
            commit(4),
            commit(12, inTransaction: true),
            commit(4, originalPosition: 0),
            marker.batch(timestamp: 0)
        )
        expectEqual(found, [10])
    }

    @Test func `the offset of a topic that returns replaces that of its successor`() throws {
        let undo = KeptOffsetChange(group: "g", topicID: Self.topicID, action: .restore(name: "t"))
        let found = try rewound(
            commit(12),
            commit(1, topicID: KafkaUUID(high: 0, low: 2)),
            batch(undo.record),
            commit(12, originalPosition: 0)
        )
        expectEqual(found, [10])
    }
}
