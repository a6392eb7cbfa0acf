import KafkaMessages
import KafkaProtocol
import KafkaWire
import Platform
import TestSupport
import Testing

@testable import Coordinators

struct OffsetRewindTests {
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

    /// The records that are written for a log that ends at 10, and is stored under `name`.
    private func records(
        after batches: [RecordBatch],
        name: String = "t"
    ) throws -> [GroupRecords.Decoded] {
        let log = TopicPartition(topic: name, partition: 0)
        var rewind = OffsetRewind(to: [log: (topicID: Self.topicID, end: 10)])
        for (place, batch) in batches.enumerated() {
            batch.assign(baseOffset: Offset(Int64(place)), leaderEpoch: LeaderEpoch(1))
            rewind.replay(batch)
        }
        return try rewind.records { SavedDelivery(start: min($0.start, $1), progress: nil) }
            .map(GroupRecords.decode)
    }

    /// `nil` removes the group's offset.
    private func rewound(_ batches: RecordBatch..., name: String = "t") throws -> [Offset?] {
        try records(after: batches, name: name).map {
            guard case .offset(_, _, _, let offset) = $0 else { return -1 }
            return offset?.offset
        }
    }

    private func change(_ action: KeptOffsetChange.Action) -> RecordBatch {
        batch(KeptOffsetChange(group: "g", topicID: Self.topicID, action: action).record)
    }

    @Test func `a deleted topic's offsets go back, whether they were moved aside or not`() throws {
        try expectEqual(rewound(commit(12), name: "deleted"), [10])
        func kept(_ batches: RecordBatch...) throws -> [Offset?] {
            try records(after: batches, name: "deleted").map {
                guard case .kept(let change) = $0, case .offset(0, let entry, 5) = change.action
                else { return nil }
                return entry.offset.offset
            }
        }
        let keep = { change(.keep(name: "t", act: 5)) }
        try expectEqual(kept(commit(12), keep()), [10])
        try expectEqual(kept(commit(9), keep()), [])
        try expectEqual(kept(commit(4), commit(12, inTransaction: true), keep()), [4])
        try expectEqual(kept(commit(12, inTransaction: true), keep()), [-1])
        try expectEqual(kept(commit(12), keep(), change(.status(.init(act: 5, stage: .ended)))), [])
    }

    @Test func `the positions that an act has saved go back`() throws {
        let key = PositionAct.PartitionKey(topic: "t", id: .init(topic: Self.topicID, index: 0))
        func act(_ position: PositionAct.Position) -> RecordBatch {
            var act = PositionAct(
                group: "g",
                number: 1,
                kind: .reset,
                isOfShareGroup: false,
                principal: nil,
                time: 0
            )
            act.positions = [key: position]
            return batch(act.records[0])
        }
        func saved(_ batches: RecordBatch...) throws -> [Offset?] {
            try records(after: batches).map {
                guard case .act("g", 1, let act) = $0 else { return nil }
                return switch act?.positions[key] {
                case .offset(let offset): offset.offset
                case .delivery(let state): state.start
                default: nil
                }
            }
        }
        try expectEqual(saved(commit(12), act(.current), commit(0)), [10])
        try expectEqual(saved(commit(9), act(.current), commit(0)), [])
        try expectEqual(saved(act(.delivery(SavedDelivery(start: 12, progress: nil)))), [10])
        let ended = batch(PositionAct.tombstone(1, of: "g"))
        try expectEqual(saved(commit(12), act(.current), commit(0), ended), [])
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
        let found = try rewound(
            commit(12),
            commit(1, topicID: KafkaUUID(high: 0, low: 2)),
            change(.restore(name: "t")),
            commit(12, originalPosition: 0)
        )
        expectEqual(found, [10])
    }
}
