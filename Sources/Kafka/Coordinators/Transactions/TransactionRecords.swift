import Bytes
import KafkaMessages
import KafkaProtocol
import Platform

/// The records of `__transaction_state`, in Kafka's formats: a version, then the message.
enum TransactionRecords {
    private static let keyVersion: Int16 = 0
    private static let valueVersion: Int16 = 1

    /// The header with ``TransactionMetadata/previousEpoch``, an i16.
    ///
    /// Kafka keeps it in memory only, so a retry that spans a change of coordinator is fenced there.
    private static let previousEpochHeader = "previous.epoch"

    /// Without metadata, the tombstone of `id`.
    static func record(_ id: String, _ metadata: TransactionMetadata?) -> CoordinatorRecord {
        var key = TransactionLogKey()
        key.transactionalId = id
        var headers: [Record.Header] = []
        if let epoch = metadata?.previousEpoch {
            var writer = ByteWriter(capacity: 2)
            writer.write(epoch)
            headers = [Record.Header(key: previousEpochHeader, value: writer.finishContiguous())]
        }
        return CoordinatorRecord(
            key: key.versionPrefixed(keyVersion),
            value: metadata.map { value(of: $0).versionPrefixed(valueVersion) },
            headers: headers
        )
    }

    private static func value(of metadata: TransactionMetadata) -> TransactionLogValue {
        var value = TransactionLogValue()
        value.producerId = metadata.producer.id
        value.producerEpoch = metadata.producer.epoch
        value.previousProducerId = metadata.previousProducerID ?? -1
        value.nextProducerId = metadata.nextProducerID ?? -1
        value.transactionTimeoutMs = metadata.timeoutMilliseconds
        value.transactionStatus = metadata.state.rawValue
        value.transactionPartitions = metadata.partitionsByTopic.map { topic, partitions in
            var entry = TransactionLogValue.PartitionsSchema()
            entry.topic = topic
            entry.partitionIds = partitions
            return entry
        }
        if metadata.state == .empty { value.transactionPartitions = nil }
        value.transactionLastUpdateTimestampMs = metadata.updateTimestamp.rawValue
        value.transactionStartTimestampMs = metadata.startTimestamp.rawValue
        value.clientTransactionVersion = metadata.transactionProtocol.rawValue
        return value
    }

    /// `nil` for a record that this release cannot read.
    static func decode(_ record: CoordinatorRecord) -> (id: String, metadata: TransactionMetadata?)?
    {
        var reader = ByteReader(record.key)
        guard (try? reader.readInt16()) == keyVersion,
            let key = try? TransactionLogKey(from: &reader, version: keyVersion)
        else { return nil }
        guard let bytes = record.value else { return (key.transactionalId, nil) }
        guard var metadata = decodeValue(bytes) else { return nil }
        if let epoch = record.headers.first(where: { $0.key == previousEpochHeader })?.value {
            var reader = ByteReader(epoch)
            metadata.previousEpoch = try? reader.readInt16()
        }
        return (key.transactionalId, metadata)
    }

    private static func decodeValue(_ bytes: ByteSlice) -> TransactionMetadata? {
        var reader = ByteReader(bytes)
        guard let version = try? reader.readInt16(),
            TransactionLogValue.validVersions.contains(version),
            let value = try? TransactionLogValue(from: &reader, version: version),
            let state = TransactionState(rawValue: value.transactionStatus)
        else { return nil }
        let partitions = (value.transactionPartitions ?? []).flatMap { entry in
            entry.partitionIds.map { TopicPartition(topic: entry.topic, partition: $0) }
        }
        return TransactionMetadata(
            producer: ProducerIdentity(id: value.producerId, epoch: value.producerEpoch),
            previousProducerID: value.previousProducerId < 0 ? nil : value.previousProducerId,
            nextProducerID: value.nextProducerId < 0 ? nil : value.nextProducerId,
            timeoutMilliseconds: value.transactionTimeoutMs,
            state: state,
            partitions: partitions.sorted(),
            startTimestamp: ClusterTime(value.transactionStartTimestampMs),
            updateTimestamp: ClusterTime(value.transactionLastUpdateTimestampMs),
            transactionProtocol: value.clientTransactionVersion >= 2
                ? .epochPerTransaction : .original
        )
    }
}
