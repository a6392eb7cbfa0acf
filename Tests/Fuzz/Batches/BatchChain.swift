import Bytes
import FuzzDriver
import KafkaClient
import KafkaMessages
import KafkaProtocol

/// Batches one behind the other, as a fetch response or a segment has them.
enum BatchChain {
    static func check(_ bytes: ByteSlice) {
        consume(bytes)
        var rest = bytes
        while !rest.isEmpty {
            guard let batch = try? RecordBatch.framed(rest) else { return }
            require(
                batch.bytes.count >= RecordBatch.headerBytes && batch.bytes.count <= rest.count,
                "a batch of \(batch.bytes.count) of \(rest.count) bytes"
            )
            let next = rest.dropFirst(batch.bytes.count)
            look(at: batch)
            rest = next
        }
    }

    /// As a client reads them, for whom the transactions of producer 0 are aborted.
    private static func consume(_ bytes: ByteSlice) {
        var data = FetchResponse.PartitionData()
        (data.records, data.abortedTransactions) = (ByteRope(bytes), [.init()])
        let partition = TopicPartition(topic: "t", partition: 0)
        var fetched = FetchedRecords(data, of: partition, in: 0..<Int64.max)
        while (try? fetched.next()) != nil {}
        require(fetched.position >= 0, "the position went back to \(fetched.position)")
    }

    /// What is read of a batch that nobody checked but for its length.
    private static func look(at batch: RecordBatch) {
        _ = batch.isIntact
        _ = batch.lastOffset
        _ = batch.nextOffset
        _ = batch.lastSequence
        SentBatch.checkRecords(of: batch)
    }
}
