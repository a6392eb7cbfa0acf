import Bytes
import KafkaProtocol
import Platform

extension CheckpointSections {
    /// The ``restoreEpoch`` between a restore's first entry and its last.
    package static let restoreInProgress: LeaderEpoch = -1

    /// The epoch of the last restore that the partition has completed.
    package var restoreEpoch: LeaderEpoch? {
        get {
            self[.restored].flatMap { $0.count == 4 ? LeaderEpoch($0.loadBigEndian(at: 0)) : nil }
        }
        set {
            self[.restored] = newValue.map { epoch in
                var writer = ByteWriter(capacity: 4)
                writer.write(epoch.rawValue)
                return writer.finishContiguous()
            }
        }
    }
}
