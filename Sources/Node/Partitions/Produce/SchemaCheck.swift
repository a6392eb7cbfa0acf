import Bytes
import ClusterMetadata
import KafkaProtocol
import LogStorage
import NodeCore
import Platform

/// What this node knows of the schema registry; called on loops and on codec workers.
package protocol SchemaValidating: AnyObject, Sendable {
    /// The records that name no schema of their subject; `records` are well-formed and uncompressed.
    func violation(
        of validation: SchemaValidation,
        in records: UnsafeRawBufferPointer,
        count: Int32,
        topic: String
    ) -> InvalidBatch?

    /// True once it knows every schema that was registered before the call, as `validation` needs it.
    func catchUp(for validation: SchemaValidation?) async -> Bool
}

/// The check of a topic whose records must name registered schemas.
struct SchemaCheck: Sendable {
    /// What a schema that this node does not know says about a waiting batch.
    enum Freshness {
        /// It may have been registered just now.
        case unconfirmed
        /// The node has caught up since the batch came.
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
    /// - Returns: `nil` if it ends elsewhere.
    package func appendSchemas(
        _ batch: RecordBatch,
        to partition: Partition,
        at end: Int64,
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
