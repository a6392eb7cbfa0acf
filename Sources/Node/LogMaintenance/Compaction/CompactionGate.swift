import KafkaProtocol
import KafkaWire
import Partitions

/// Consulted on the partition's loop before a leader decides to compact a topic that has copies.
package protocol CompactionGate: AnyObject, Sendable {
    /// The offset below which all copies are known to have committed the partition's records.
    ///
    /// It does not wait: the copies are brought up to `wanted` in the background.
    func copiedEnd(of partition: Partition, in copies: [KafkaUUID], wanted: Offset) -> Offset
}
