import Bytes
import KafkaMessages
import KafkaProtocol

/// The records that an application sees of one partition in a fetch response.
///
/// Markers and aborted transactions are left out, and so is a last batch that the size limit cut.
package struct FetchedRecords {
    /// The offset to fetch next, as far as the batches are read.
    package private(set) var position: Int64
    private let end: Int64
    private let partition: TopicPartition
    private var rest: ByteSlice
    /// The aborted transactions that begin after the batches read so far, in reverse order.
    private var upcomingAborts: [FetchResponse.AbortedTransaction] = []
    private var abortedProducers: Set<Int64> = []

    package init(
        _ data: FetchResponse.PartitionData,
        of partition: TopicPartition,
        in range: Range<Int64>
    ) {
        self.init(data.records ?? ByteRope(), of: partition, in: range)
        upcomingAborts = (data.abortedTransactions ?? []).sorted { $0.firstOffset > $1.firstOffset }
    }

    /// For a share fetch, whose leader has dealt with aborted transactions.
    package init(_ batches: ByteRope, of partition: TopicPartition, in range: Range<Int64>) {
        (position, end) = (range.lowerBound, range.upperBound)
        self.partition = partition
        rest = batches.joined() ?? ByteSlice()
    }

    /// The records of the next batch, which may be none; `nil` after the last batch.
    package mutating func next() throws(ClientError) -> [Record]? {
        let wanted = position..<max(position, end)
        guard let (batch, isVisible) = try nextBatch() else { return nil }
        do {
            return try isVisible
                ? batch.records().filter { wanted.contains($0.offset.rawValue) } : []
        } catch {
            position = wanted.lowerBound
            throw malformed(error)
        }
    }

    /// The next batch, whose CRC is checked, and whether an application sees its records.
    package mutating func nextBatch() throws(ClientError) -> (RecordBatch, isVisible: Bool)? {
        guard position < end, rest.count >= RecordBatch.lengthPrefixBytes,
            Int(rest.loadBigEndian(at: 8) as Int32) <= rest.count - RecordBatch.lengthPrefixBytes
        else { return nil }
        do throws(InvalidBatch) {
            let batch = try RecordBatch.framed(rest)
            guard batch.isIntact else { throw .payload("its CRC is wrong") }
            rest = rest.dropFirst(batch.bytes.count)
            position = max(position, batch.nextOffset.rawValue)
            return (batch, isVisible(batch))
        } catch {
            throw malformed(error)
        }
    }

    private func malformed(_ error: InvalidBatch) -> ClientError {
        .malformedResponse("the batch at offset \(position) of \(partition): \(error)")
    }

    /// A transaction is aborted from its first offset to its producer's next abort marker (KIP-98).
    private mutating func isVisible(_ batch: RecordBatch) -> Bool {
        while let first = upcomingAborts.last, first.firstOffset <= batch.lastOffset.rawValue {
            abortedProducers.insert(upcomingAborts.removeLast().producerId)
        }
        guard !batch.isControl else {
            if TransactionMarker(batch)?.outcome == .abort {
                abortedProducers.remove(batch.producerID)
            }
            return false
        }
        return batch.recordCount > 0
            && !(batch.isTransactional && abortedProducers.contains(batch.producerID))
    }
}
