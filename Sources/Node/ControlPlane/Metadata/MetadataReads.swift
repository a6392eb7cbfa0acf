import Bytes
import ClusterMetadata
import KafkaProtocol
import NodeCore
import Partitions
import Platform
import RaftRuntime

/// Linearizable reads of the metadata on any node: the leader supplies the position to wait for.
extension MetadataService {
    /// The settings by which this node decides while it leads.
    package var controllerSettings: MetadataController.Settings { pipeline.settings }

    package func linearizableImage() async throws(MetadataError) -> MetadataImage {
        let deadline = clock.system.monotonic + Self.timeout
        if let network, !pipeline.isLeading, let leader, leader != nodeID {
            var attempt: MetadataAttempt?
            do {
                let call = MetadataCallHandler.positionCall
                attempt = try await network.send(call, (), to: leader, within: .seconds(5))
            } catch {
                if case .failed(let cause) = error {
                    throw .init(.requestTimedOut, "the metadata's leader cannot be asked: \(cause)")
                }
            }
            guard case .responded(_, let position)? = attempt
            else {
                throw .init(.notController, "node \(leader) does not lead the metadata")
            }
            guard await waitForPosition(position, until: deadline) else {
                throw .init(.requestTimedOut, "this node lags behind the metadata's leader")
            }
            return pipeline.committed
        }
        try await confirmLeading()
        return pipeline.committed
    }

    /// Returns once everything committed before the call is applied here; false if that cannot be
    /// confirmed.
    package func isCurrent() async -> Bool { (try? await linearizableImage()) != nil }

    /// Waits until a majority has confirmed that this node leads.
    package func confirmLeading() async throws(MetadataError) {
        guard let partition, pipeline.isLeading else {
            throw .init(.notController, "this node does not lead the metadata")
        }
        guard await partition.confirmsLead() else {
            throw .init(.notController, "no majority confirms that this node leads the metadata")
        }
        notifyApplied()
    }
}
