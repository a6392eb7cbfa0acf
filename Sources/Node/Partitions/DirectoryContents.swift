import Bytes
import KafkaProtocol
import LogStorage
import NodeCore

extension DirectoryLayout {
    package static func partition(ofDirectory name: String) -> TopicPartition? {
        TopicPartition(directory: name)
    }

    /// The change that a Raft entry other than a batch makes to a partition's checkpoint.
    package static func change(madeBy payload: ByteSlice) -> LogChange? {
        switch PartitionCommand(decoding: payload) {
        case .deleteRecords(let before): .deleteRecords(before: before)
        case .hiding(let command): .hiding(command)
        case .uploaded(let command): .uploaded(command)
        case .endTiering(let logStart): .endTiering(logStart: logStart)
        case .restore(let manifest): .restore(manifest)
        case .feature(let entry): .feature(entry.copied())
        case .restored(let epoch): .restored(epoch: epoch)
        // A leader proposes these again.
        case .compact, .evictProducers, nil: nil
        }
    }
}
