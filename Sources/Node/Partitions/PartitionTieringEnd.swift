import ClusterMetadata
import KafkaProtocol
import LogStorage

extension Partition {
    /// The log start that the end of tiering gives; `nil` unless the log's tiering is ending.
    ///
    /// Every replica needs the records from there on before the remote log may be forgotten.
    package var startAfterTiering: Offset? {
        configuration.tieringEnd.flatMap {
            log.startAfterTiering(bytes: $0.bytes, milliseconds: $0.milliseconds)
        }
    }
}
