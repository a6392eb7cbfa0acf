import Bytes
import KafkaProtocol
import SchemaRegistry

/// This node's copy of the registry, and how far in the log it is.
final class RegistryReplica: @unchecked Sendable {
    // Unchecked: used on the replica's worker only.

    /// A log that is larger than what may be registered is still served, up to this multiple.
    private static let tolerance = 4

    private(set) var core: RegistryCore
    /// `nil` while there is no log.
    private(set) var position: SchemaLog.Position?
    private let memoryBytes: Int
    private let table: SchemaTable

    init(memoryBytes: Int, table: SchemaTable) {
        (self.memoryBytes, self.table) = (memoryBytes, table)
        core = RegistryCore(memoryBytes: memoryBytes)
    }

    func startOver(at position: SchemaLog.Position?) {
        (core, self.position) = (RegistryCore(memoryBytes: memoryBytes), position)
        table.removeAll()
    }

    /// Replays the batches of a read.
    func apply(_ response: SchemaLog.Response) throws(RegistryError) {
        // A log without any record left still has an end offset.
        if response.batches.isEmpty { position?.offset = response.end }
        var rest = response.batches
        while !rest.isEmpty, let offset = position?.offset {
            guard core.byteCount / Self.tolerance <= memoryBytes else {
                throw RegistryError(
                    .store,
                    "The schemas take more than \(Self.tolerance) times the registry's "
                        + "\(memoryBytes) bytes; raise memory.bytes."
                )
            }
            let batch: RecordBatch
            let records: [Record]
            do {
                batch = try RecordBatch.framed(rest)
                records = batch.isControl ? [] : try batch.records()
            } catch {
                // A read may end within a batch.
                guard rest.count == response.batches.count else { return }
                throw RegistryError(.store, "_schemas is unreadable at offset \(offset): \(error)")
            }
            rest = rest.dropFirst(batch.bytes.count)
            // After an error the same range is read again.
            guard batch.nextOffset > offset else { continue }
            for record in records where record.offset >= offset {
                core.apply(
                    RegistryRecord(key: record.key?.array ?? [], value: record.value?.array),
                    at: record.offset.rawValue,
                    timestamp: record.timestamp < 0 ? nil : record.timestamp
                )
            }
            position?.offset = batch.nextOffset
            position?.epoch = batch.partitionLeaderEpoch
        }
    }

    func publish() -> RegistryCore.Statistics {
        table.apply(core.takeAdmissionChanges(), aliases: core.aliases)
        return core.statistics
    }
}
