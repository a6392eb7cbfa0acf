import Bytes
import KafkaProtocol
import LogStorage
import NodeCore
import Platform
import Raft
import RaftRuntime

/// Checks the batches that a partition's references in the WAL name, before its replica starts.
///
/// A reference is written only after its bytes are durable, so bytes that fail their check are damage.
struct ReferenceRecovery: Sendable {
    /// The first entry whose batch is damaged or missing; no later entry counts either.
    struct Loss {
        let index: LogIndex
        let finding: String
    }

    struct Outcome {
        /// The batches of the intact references, in the order of their entries.
        var payloads: [ByteSlice] = []
        var loss: Loss?
    }

    let opener: PartitionOpener
    let log: PartitionLog
    /// Its recovery is finished, so it has only the entries after the checkpoint.
    let storage: WALRaftStorage

    /// Returns the intact batches to the log, which removes their files from its leftovers.
    ///
    /// - Parameter cutsRest: Whether bytes without a reference were certainly never acknowledged.
    /// - Returns: The intact batches, and the first lost entry.
    /// - Throws: `FileError` if a later attempt may succeed.
    func run(cutsRest: Bool) async throws -> Outcome {
        let entries = storage.storedEntries
        let mayHaveRest = cutsRest && log.hadTrailingBytes && !opener.isInternal
        guard !entries.isEmpty || mayHaveRest else { return Outcome() }
        let scan = log.beginScan(
            of: try entries.map { (try BatchLocation(decoding: $0.locator), LeaderEpoch($0.term)) },
            cutsRest: cutsRest,
            now: opener.localNode.clusterClock.now
        )
        guard !entries.isEmpty else {
            // No acknowledged record depends on this scan, and repair handles an unreadable
            // segment.
            _ = try? await perform(scan)
            return Outcome()
        }
        var found = try await perform(scan)
        for _ in 0..<PartitionOpener.readRetries where found.isReadError {
            await opener.loop.sleep(for: .seconds(1))
            found = try await perform(scan)
        }
        log.finishScan(found)
        if found.intactCount > 0 { CoverageMark.referenceRecovered.hit(storage.group) }
        guard let damage = found.damage else { return Outcome(payloads: found.payloads) }
        CoverageMark.referenceLost.hit(storage.group)
        let index = entries[found.intactCount].index
        let loss = Loss(
            index: index,
            finding: "the only copy of entry \(index) is in a segment, and is damaged: \(damage)"
        )
        return Outcome(payloads: found.payloads, loss: loss)
    }

    private func perform(_ scan: WrittenAheadScan) async throws -> RecoveredWrittenAhead {
        try await opener.onWriter { try scan.perform() }
    }
}
