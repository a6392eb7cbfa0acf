import ClusterMetadata
import KafkaMessages
import KafkaProtocol
import TestSupport
import Testing

@testable import Broker
@testable import ControlPlane

extension NodeCluster {
    /// Sends DeleteRecords for the first partitions of a topic, each with its offset.
    @discardableResult
    func truncate(
        _ name: String,
        before offsets: Int64...,
        on machine: Machine? = nil
    ) throws -> [DeleteRecordsResponse.DeleteRecordsPartitionResult] {
        var topic = DeleteRecordsRequest.DeleteRecordsTopic()
        topic.name = name
        topic.partitions = offsets.enumerated().map { index, offset in
            var partition = DeleteRecordsRequest.DeleteRecordsPartition()
            (partition.partitionIndex, partition.offset) = (Int32(index), offset)
            return partition
        }
        var request = DeleteRecordsRequest()
        (request.topics, request.timeoutMs) = ([topic], 10_000)
        return try ask(request, version: 2, of: machine).topics.flatMap(\.partitions)
    }

    /// The acts that have moved a log's start, oldest first.
    func hidingActs() throws -> [Int64] {
        let metadata = try unwrap(up.first?.node).admin.metadata
        return try perform { _ in
            try await metadata.linearizableImage().undo.all.filter(\.movesStart).map(\.id)
        }
    }

    /// Returns once the undo has ended, so that every leader shows the records again.
    func undoHiding(_ act: Int64) throws {
        try decide(.begin(act: act, name: nil))
        try eventually("act \(act) is undone") { up.allSatisfy { $0.image.undo[act] == nil } }
    }

    /// Makes the acts that hide records final, as their expiry would.
    func finalizeHiding() throws {
        for act in try hidingActs() { try decide(.yield(act: act)) }
    }

    private func decide(_ command: UndoCommand) throws {
        let metadata = try unwrap(up.first?.node).admin.metadata
        try perform { _ in try await metadata.write(MetadataCommand(.undo(command))).requireDone() }
    }
}
