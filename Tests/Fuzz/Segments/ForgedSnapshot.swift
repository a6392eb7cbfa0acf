import Bytes
import FuzzDriver
import KafkaProtocol

@testable import LogStorage

/// Any content of a snapshot, in any chunks: it is refused, or becomes a log that reads to its end.
enum ForgedSnapshot {
    /// The Raft index of the snapshots that are taken in.
    static let raftIndex = 12

    static func check(_ input: inout FuzzInput) {
        let follower = SampleLog(batches: Int(input.byte()) % raftIndex)
        let chunkBytes = 1 + input.below(4_096)
        let content = input.rest().copied()
        if content.count >= SnapshotLayout.prefixBytes,
            let (_, count) = SnapshotLayout.decode(prefix: content), count <= content.count
        {
            correctChecksum(ofCheckpoint: content[SnapshotLayout.prefixBytes..<count])
        }
        let intake = LogSnapshotIntake(
            directory: follower.directory,
            raftIndex: UInt64(raftIndex),
            membership: ByteSlice(),
            configuration: SampleLog.configuration,
            own: follower.log.prefix
        )
        do {
            while intake.next < content.count {
                try intake.write(content.dropFirst(Int(intake.next)).prefix(chunkBytes))
            }
            _ = try intake.install()
        } catch {
            return
        }
        follower.reopen()
        require(follower.log.damage.isEmpty, "an installed snapshot lacks files")
        // A forged epoch may disagree with the kept segments; what has arrived was checked.
        let isAnyKept = !follower.batches.isEmpty
        do {
            try follower.log.replay.forEachBatch { _ in }
        } catch {
            require(isAnyKept, "an installed snapshot cannot be read: \(error)")
        }
    }
}
