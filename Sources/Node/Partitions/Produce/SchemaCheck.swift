import Bytes
import ClusterMetadata
import KafkaProtocol
import LogStorage
import NodeCore
import Platform

/// This node's view of the schema registry; called on loops and on codec workers.
package protocol SchemaValidating: AnyObject, Sendable {
    /// Finds records that reference no schema of their subject; `records` must be well-formed and
    /// uncompressed.
    func violation(
        of validation: SchemaValidation,
        in records: UnsafeRawBufferPointer,
        count: Int32,
        topic: String
    ) -> InvalidBatch?

    /// Returns true once this node has every schema that `validation` needs and that was registered
    /// before the call.
    func catchUp(for validation: SchemaValidation?) async -> Bool
}

/// The check of a topic whose records must name registered schemas.
struct SchemaCheck: Sendable {
    /// Whether this node's registry is current enough to reject a waiting batch for an unknown
    /// schema.
    enum Freshness {
        /// The schema may have been registered very recently.
        case unconfirmed
        /// The node has caught up with the registry since the batch arrived.
        case confirmed
        case registryUnavailable
    }

    let validator: any SchemaValidating
    let validation: SchemaValidation
    let topic: String

    func violation(in checked: RecordRules.Checked) -> InvalidBatch? {
        let count = checked.batch.recordCount
        return checked.records.withUnsafeBytes {
            validator.violation(of: validation, in: $0, count: count, topic: topic)
        }
    }
}

extension PartitionShard {
    /// Appends the registry's own batch if the log ends at `end`, uncommitted records included.
    ///
    /// - Returns: `nil` if the log ends elsewhere.
    package func appendSchemas(
        _ batch: RecordBatch,
        to partition: Partition,
        at end: Offset,
        timeoutMilliseconds: Int32
    ) async -> AppendResult? {
        var item = AppendItem(partition: partition.id, groupID: partition.groupID, batch: batch)
        item.isFromRegistry = true
        item.expectedEnd = end
        #if CHRONIK_PLANT
        if PlantedMistake.inForce == .schemaIDRace {
            guard partition.nextOffset == end else { return nil }
            item.expectedEnd = nil
        }
        #endif
        let result = await append([item], timeoutMilliseconds: timeoutMilliseconds)[0]
        return result.error == .offsetOutOfRange ? nil : result
    }
}
