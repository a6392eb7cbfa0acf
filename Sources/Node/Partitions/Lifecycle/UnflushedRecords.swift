import Bytes
import KafkaProtocol
import LogStorage
import Platform
import RaftRuntime
import WriteAheadLog

/// The batches that a stale replica has only in the WAL, where its tombstone will invalidate them.
///
/// After a crash a replica does not know which of them were acknowledged, so all are saved. They
/// are written to `<base offset>.unflushed`, in segment format, and go to the quarantine with the
/// replica's directory.
package struct UnflushedRecords: Sendable {
    private static let fileBytes = 4 << 20

    /// A ``Partition/directory``.
    let id: TopicPartition
    let payloads: [DetachedPayload]
    /// The segments are known to have the records below this offset.
    let flushed: Offset

    package init(id: TopicPartition, payloads: [DetachedPayload], flushed: Offset) {
        self.id = id
        self.payloads = payloads
        self.flushed = flushed
    }

    package func save(in localNode: LocalNode, dataDisk: DataDisk) async {
        guard !payloads.isEmpty else { return }
        await dataDisk.segmentWriter.run { () -> Void in
            do {
                try write(to: dataDisk.directory(of: id), from: dataDisk.wal)
            } catch {
                localNode.log.error(
                    "the unflushed records of a stale replica could not all be saved for the quarantine",
                    ["partition": "\(id)", "error": "\(error)"]
                )
            }
        }
    }

    private func write(to directory: PartitionDirectory, from wal: GroupCommitWAL) throws {
        var rest = payloads[...]
        while !rest.isEmpty {
            var writer = ByteWriter(capacity: 4096)
            var base: Offset?
            while writer.count < Self.fileBytes, let payload = try rest.popFirst()?.read(from: wal)
            {
                guard payload.isRecordBatchEntry, let batch = RecordBatch(entry: payload),
                    batch.baseOffset >= flushed
                else { continue }
                base = base ?? batch.baseOffset
                writer.write(payload)
            }
            guard let base else { return }
            try directory.files.createDirectory(directory.path)
            try directory.files.replaceAtomically(
                "\(directory.path)/\(base.rawValue).unflushed",
                with: writer.finishContiguous()
            )
        }
    }
}
