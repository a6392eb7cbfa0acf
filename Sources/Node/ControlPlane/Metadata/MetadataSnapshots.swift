import ClusterMetadata
import KafkaProtocol
import NodeCore
import Partitions
import Platform

/// Writes a metadata snapshot as one decision, whose records hold the whole image.
///
/// A replica that starts, or that is sent the log, builds the image from the snapshot and the
/// records after it. A follower that is up to date already has the image and skips the snapshot.
enum MetadataSnapshots {
    /// - Returns: The snapshot's offset, once it is committed.
    static func write(in metadata: isolated MetadataService) async -> Offset? {
        let began = metadata.clock.system.monotonic
        var start: Offset = -1
        let attempt = await metadata.decide(
            { controller in
                let position = MetadataSnapshot.Position(
                    offset: UInt64(metadata.appliedEnd.rawValue),
                    term: UInt64(max(0, metadata.partition?.leaderEpoch ?? 0).rawValue)
                )
                return Decision(
                    records: MetadataRecord.snapshot(of: controller.decided, at: position),
                    result: .outcomes([])
                )
            },
            onCommitted: { start = $0 }
        )
        guard case .responded = attempt, start > 0 else { return nil }
        metadata.log.info(
            "the metadata log now begins with a snapshot",
            [
                "offset": "\(start)",
                "milliseconds": "\((metadata.clock.system.monotonic - began).inMilliseconds)",
            ]
        )
        return start
    }
}
