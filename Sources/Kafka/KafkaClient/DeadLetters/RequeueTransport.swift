import Compression
import KafkaProtocol

/// The requests of a ``Requeue``, sent with the rights of whoever asked for it.
package protocol RequeueTransport {
    typealias Commit = (offset: Int64, metadata: String)

    /// Ends a survey or a run early; what was sent until then is committed.
    var shouldStop: Bool { get }

    /// From the start to the last stable offset, for every partition.
    func bounds(of partitions: [TopicPartition]) async throws -> [TopicPartition: Range<Int64>]

    /// Without the partitions that have no committed offset.
    func commits(
        of group: String,
        in partitions: [TopicPartition]
    ) async throws -> [TopicPartition: Commit]

    func commit(_ commit: Commit, of partition: TopicPartition, in group: String) async throws

    /// The first records of `range` under `read_committed`, and the later offset to go on from.
    func read(
        _ range: Range<Int64>,
        of partition: TopicPartition
    ) async throws -> (records: [Record], next: Int64)

    /// `nil` if there is no such topic; it must not be created, and an internal one throws.
    func partitionCount(of topic: String) async throws -> Int32?

    /// Appends the messages in their order with `acks=all`: all of them, unless there is an error.
    ///
    /// If they are too large, that is a ``ClientError`` with the code `messageTooLarge`.
    func produce(
        _ messages: [TopicProducer.Message],
        to partition: TopicPartition,
        compressedBy compressor: Compressor
    ) async -> (acknowledged: Int, error: (any Error)?)
}
